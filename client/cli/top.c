// SPDX-License-Identifier: Apache-2.0
/*
 * A live view of the cluster. One thread sends the requests, so that keys work while servers do not
 * reply. The main thread draws the latest result.
 */
#include <curses.h>
#include <langinfo.h>
#include <locale.h>
#include <math.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/check.h"
#include "base/units.h"
#include "base/xalloc.h"
#include "client/cli/cli.h"
#include "client/cli/explain.h"
#include "client/json/json.h"
#include "client/json/tally.h"
#include "client/lib/admin/admin.h"
#include "model/status/states.h"

enum {
    TOP_EVERY_MS_DEFAULT = 2000,
    TOP_EVERY_MS_MIN = 500,
    TOP_ANSWER_MS = 2000, /* after that time, the screen reports that there is no reply */
    TOP_KEY_MS = 100,
    TOP_LINE_BYTES = 4096, /* two names with an escape for each byte, and the rest */
    TOP_PIPE_COLUMNS = 512,
    TOP_NODE_LINES = 6,
    KEY_ESCAPE = 27
};

struct picture {
    const mr_cluster_info *cluster;
    const struct status_list *stats;
    struct tally tally;
    bool has_readers; /* or messages that readers have skipped */
    int64_t at_ms;
    int name_width, trouble_width,
        vhost_width; /* of the longest ones; 0: all are in the default virtual host, or in --vhost */
};

struct top {
    struct cli *cli;
    int64_t every_ms;
    int sort; /* index in `orders` */
    pthread_t thread;
    atomic_bool over, hurry; /* hurry: ask now */
    pthread_mutex_t lock;
    struct picture newest; /* from the thread, not shown yet; stats NULL: none */
    mr_error error;        /* of the last request */
    char explained[MR_NAME_BYTES_MAX + 1]; /* the mailbox whose explanation is open; "": none */
    char *explanation;                     /* its text, from the thread; NULL: none yet */
    struct picture shown;
    char chosen[MR_NAME_BYTES_MAX + 1]; /* the mailbox under the cursor; "": the first */
    int skipped;                        /* lines of the explanation above the screen */
    bool help;                          /* the last line names the orders */
    size_t first, page; /* first visible row; number of visible rows */
};

static void picture_free(struct picture *p) {
    mr_info_free(p->cluster);
    mr_info_free(p->stats);
    tally_free(&p->tally);
    *p = (struct picture){0};
}

/* ---- order ---- */

/* The words of tally_sort, and the key for each. */
static const char *const orders[] = {"attention",       "ready",           "name", "oldest",
                                     "published_per_s", "delivered_per_s", NULL};
static const char *const order_names[] = {"trouble", "ready", "name", "oldest", "published", "delivered"};
static const char order_keys[] = "trnopd";

static void sort(struct top *t) {
    tally_sort(&t->shown.tally, orders[t->sort], NULL);
}

/* ---- text ---- */

static const char *rate_text(double per_s, char out[32]) {
    snprintf(out, 32, isnan(per_s) ? "-" : per_s < 10 && per_s > 0 ? "%.1f" : "%.0f", per_s);
    return out;
}

/* A narrow screen leaves out the columns with the highest ranks. A negative width aligns to the left. */
static const struct column {
    const char *heading;
    int width, rank;
} table[] = {{"MAILBOX", -24, 0}, {"READY", 10, 1},     {"UNACKED", 9, 2},
             {"DELAYED", 8, 7},   {"PUB/s", 9, 5},      {"ACK/s", 9, 4},
             {"OLDEST", 7, 3},    {"CONSUMERS", 10, 6}, {"LAG", 9, 8},
             {"SKIPPED", 8, 9},   {" TROUBLE", 0, 0}};
enum { TABLE_COLUMNS = sizeof table / sizeof *table, TABLE_RANK_USUAL = 7, TABLE_RANK_MAX = 9 };
enum { CELL_BYTES = 32, TROUBLE_WIDTH_MIN = 14 };

struct layout {
    int rank, name, vhost; /* widths; vhost 0: no such column */
};

static int table_width(int rank) {
    int width = -1;
    for (size_t i = 0; i < TABLE_COLUMNS; i++)
        width += table[i].rank <= rank ? abs(table[i].width) + 1 : 0;
    return width;
}

static int within(int value, int least, int most) {
    return value > most ? (most > least ? most : least) : value > least ? value : least;
}

/* Names get the room that the numbers leave. */
static struct layout layout_of(const struct picture *p, int screen) {
    struct layout l = {p->has_readers ? TABLE_RANK_MAX : TABLE_RANK_USUAL};
    l.vhost = p->vhost_width ? within(p->vhost_width, (int)strlen("VHOST"), screen / 8) : 0;
    screen -= (l.vhost ? l.vhost + 1 : 0) + within(p->trouble_width, TROUBLE_WIDTH_MIN, CELL_BYTES);
    while (l.rank && table_width(l.rank) > screen)
        l.rank--;
    l.name = within(p->name_width, -table[0].width, screen - table_width(l.rank) - table[0].width);
    return l;
}

/* Like printable_cell, but a cut is marked. */
static char *marked_cell(const char *text, int width) {
    if (!width || printable_width(text) <= width)
        return printable_cell(text, width);
    char *cell = printable_cell(text, width - 1);
    size_t size = strlen(cell);
    cell = xrealloc(cell, size + sizeof "…");
    memcpy(cell + size, "…", sizeof "…");
    return cell;
}

/* A state that is no trouble stands in parentheses, and the usual ones are left out. Returns the width. */
static int trouble_text(const struct mailbox_status *m, char out[CELL_BYTES]) {
    const mr_verdict *v = m->verdict;
    bool usual = state_is(v->state, STATE_EMPTY) || state_is(v->state, STATE_MOVING);
    if (usual && (m->exhausted || m->emptied))
        return snprintf(out, CELL_BYTES, " (%s)", m->exhausted ? FINDING_EXHAUSTED : FINDING_EMPTIED);
    return snprintf(out, CELL_BYTES, usual || v->level == MR_LEVEL_ATTENTION ? " %s" : " (%s)",
                    usual ? "" : v->state);
}

/* cells: NULL for the headings. The first one is not used. */
static void table_line(struct layout l, const char *name, const char *vhost, char (*cells)[CELL_BYTES],
                       char out[TOP_LINE_BYTES]) {
    char *first = marked_cell(name, l.name), *second = marked_cell(vhost, l.vhost);
    int size = snprintf(out, TOP_LINE_BYTES, "%s%s%s", first, l.vhost ? " " : "", second);
    for (size_t i = 1; i < TABLE_COLUMNS; i++)
        if (table[i].rank <= l.rank)
            size += snprintf(out + size, TOP_LINE_BYTES - (size_t)size, " %*s",
                             table[i].width, cells ? cells[i] : table[i].heading);
    free(first);
    free(second);
}

static void headings_text(struct layout l, char out[TOP_LINE_BYTES]) {
    table_line(l, table[0].heading, "VHOST", NULL, out);
}

static void row_text(const struct tally_mailbox *m, struct layout l, char out[TOP_LINE_BYTES]) {
    char cells[TABLE_COLUMNS][CELL_BYTES], (*cell)[CELL_BYTES] = cells + 1, age[32] = "-",
                                           vhost[ROUTE_NAME_BYTES];
    unsigned long long leased = 0, delayed = m->stats->scheduled;
    const struct traffic_status *traffic = &m->stats->traffic;
    for (size_t i = 0; i < m->stats->subscriptions_count; i++) {
        leased += m->stats->subscriptions[i]->leased;
        delayed += m->stats->subscriptions[i]->delayed;
    }
    if (m->oldest_us)
        age_text(m->oldest_us, age);
    snprintf(*cell++, CELL_BYTES, "%llu", (unsigned long long)m->ready);
    snprintf(*cell++, CELL_BYTES, "%llu", leased);
    snprintf(*cell++, CELL_BYTES, "%llu", delayed);
    rate_text(m->published_per_s, *cell++);
    rate_text(m->acked_per_s, *cell++);
    snprintf(*cell++, CELL_BYTES, "%s", age);
    snprintf(*cell++, CELL_BYTES, "%llu", (unsigned long long)m->consumers);
    snprintf(*cell++, CELL_BYTES, traffic->known ? "%llu" : "-", (unsigned long long)traffic->lag);
    snprintf(*cell++, CELL_BYTES, traffic->known ? "%llu" : "-", (unsigned long long)traffic->skipped);
    trouble_text(m->stats, *cell);
    route_vhost(m->stats->name, vhost);
    table_line(l, route_queue_declared(m->stats->name, m->stats->declared_name), vhost, cells, out);
}

static void cluster_text(const struct picture *p, char out[TOP_LINE_BYTES]) {
    const mr_cluster_info *c = p->cluster;
    snprintf(out, TOP_LINE_BYTES,
             "cluster %s  controller %s  mailboxes %zu  partitions %llu: %llu without leader, %llu "
             "under-replicated, %llu quarantined%s",
             c->cluster, c->controller[0] ? c->controller : "none", p->stats->count,
             (unsigned long long)c->partitions, (unsigned long long)c->without_leader,
             (unsigned long long)c->under_replicated, (unsigned long long)c->quarantined,
             p->stats->complete ? "" : "  (incomplete: a leader does not reply)");
}

static void node_text(const mr_node_info *n, char out[TOP_LINE_BYTES]) {
    char usage[NODE_USAGE_BYTES], backlog[NODE_USAGE_BYTES];
    node_usage_text(n, usage);
    snprintf(out, TOP_LINE_BYTES, "%s %s, leads %u%s%s%s  ", n->name, n->state, n->leaders,
             usage[0] ? ", " : "", usage, node_backlog_text(n, backlog));
}

/* ---- requests ---- */

static int fetch(const struct cli *cli, struct picture *out, mr_error *error) {
    int64_t patience = cli->timeout_ms < TOP_ANSWER_MS ? cli->timeout_ms : TOP_ANSWER_MS;
    *out = (struct picture){0};
    if (mr_cluster_status(cli->client, patience, &out->cluster, error) != MR_OK ||
        internal_status(cli->client, patience, &out->stats, error) != MR_OK)
        picture_free(out);
    out->at_ms = now_ms();
    return error->code;
}

static void fetch_explanation(struct top *t) {
    char mailbox[sizeof t->explained], *text;
    struct declared_names names = {t->cli->client, TOP_ANSWER_MS};
    const mr_explanation *e;
    mr_error error;
    size_t size;
    pthread_mutex_lock(&t->lock);
    memcpy(mailbox, t->explained, sizeof mailbox);
    pthread_mutex_unlock(&t->lock);
    if (!mailbox[0])
        return;
    FILE *to = open_memstream(&text, &size);
    CHECK(to);
    if (mr_mailbox_explain(t->cli->client, mailbox, TOP_ANSWER_MS, &e, &error) == MR_OK)
        explanation_print(to, e, &names);
    else
        print_line(to, "%s: %s", mailbox, error.text);
    CHECK(fclose(to) == 0);
    declared_names_free(&names);
    mr_info_free(e);
    pthread_mutex_lock(&t->lock);
    if (strcmp(mailbox, t->explained) == 0) {
        free(t->explanation);
        t->explanation = xstrdup(text);
    }
    pthread_mutex_unlock(&t->lock);
    free(text);
}

static void *fetch_main(void *arg) {
    struct top *t = arg;
    while (!t->over) {
        struct picture p;
        mr_error error;
        int64_t began = now_ms();
        t->hurry = false;
        fetch_explanation(t);
        int code = fetch(t->cli, &p, &error);
        pthread_mutex_lock(&t->lock);
        t->error = error;
        if (code == MR_OK) {
            picture_free(&t->newest);
            t->newest = p;
        }
        pthread_mutex_unlock(&t->lock);
        while (!t->over && !t->hurry && now_ms() < began + t->every_ms)
            napms(TOP_KEY_MS / 2);
    }
    return NULL;
}

static void measure_names(struct picture *p, bool with_vhosts) {
    for (size_t i = 0; i < p->tally.count; i++) {
        const struct mailbox_status *m = p->tally.mailboxes[i].stats;
        char vhost[ROUTE_NAME_BYTES] = "", trouble[CELL_BYTES];
        p->trouble_width = within(trouble_text(m, trouble), p->trouble_width, CELL_BYTES);
        if (with_vhosts && route_prefix_size(m->name))
            route_vhost(m->name, vhost);
        p->name_width = within(printable_width(route_queue_declared(m->name, m->declared_name)),
                               p->name_width, INT32_MAX);
        p->vhost_width = within(printable_width(vhost), p->vhost_width, INT32_MAX);
    }
}

/* Show p; the rates are computed from the difference to the previous picture. */
static void show(struct top *t, struct picture p) {
    double seconds = (double)(p.at_ms - t->shown.at_ms) / 1000;
    struct tally_marks *before = tally_mark(t->shown.stats);
    p.tally = tally_of(p.stats, before, seconds);
    free(before);
    tally_keep(&p.tally, t->cli->vhost);
    measure_names(&p, !t->cli->vhost);
    for (size_t i = 0; i < p.tally.count; i++) {
        const struct mailbox_status *m = p.tally.mailboxes[i].stats;
        p.has_readers |= m->reader_count || m->traffic.skipped;
    }
    picture_free(&t->shown);
    t->shown = p;
    sort(t);
}

/* ---- the screen ---- */

static void put(int y, int attributes, const char *text) {
    if (y >= LINES)
        return;
    char *line = marked_cell(text, COLS);
    attrset(attributes);
    mvaddstr(y, 0, line);
    free(line);
    attrset(A_NORMAL);
}

/* As many per line as fit; returns the next line. */
static int draw_nodes(const mr_cluster_info *c, int y) {
    char text[TOP_LINE_BYTES];
    int x = 0, last = y + TOP_NODE_LINES - 1;
    for (size_t i = 0; i < c->nodes_count; i++) {
        node_text(c->nodes[i], text);
        if (x && x + (int)strlen(text) > COLS) {
            if (y == last)
                break;
            y++;
            x = 0;
        }
        if (y >= LINES)
            return y;
        attrset(state_is(c->nodes[i]->state, STATE_ALIVE) ? A_NORMAL : A_BOLD | COLOR_PAIR(1));
        mvaddnstr(y, x, text, COLS - x);
        x += (int)strlen(text);
    }
    attrset(A_NORMAL);
    return y + 1;
}

/* The cursor stays with its mailbox while the order changes. */
static size_t chosen_row(const struct top *t) {
    for (size_t i = 0; t->chosen[0] && i < t->shown.tally.count; i++)
        if (strcmp(t->shown.tally.mailboxes[i].stats->name, t->chosen) == 0)
            return i;
    return 0;
}

static void choose(struct top *t, size_t row) {
    size_t count = t->shown.tally.count;
    if (count)
        snprintf(t->chosen, sizeof t->chosen, "%s",
                 t->shown.tally.mailboxes[row < count ? row : count - 1].stats->name);
}

static void draw_rows(struct top *t, int y) {
    char text[TOP_LINE_BYTES];
    size_t count = t->shown.tally.count, room = y + 1 < LINES ? (size_t)(LINES - y - 1) : 0;
    size_t row = chosen_row(t);
    t->page = room;
    if (row < t->first || row >= t->first + room)
        t->first = row < t->first ? row : row + 1 - room;
    if (t->first + room > count)
        t->first = count > room ? count - room : 0;
    for (size_t i = t->first; i < count && room; i++, room--) {
        const struct tally_mailbox *m = &t->shown.tally.mailboxes[i];
        int look = m->stats->verdict->level == MR_LEVEL_ATTENTION ? A_BOLD | COLOR_PAIR(1) : A_NORMAL;
        row_text(m, layout_of(&t->shown, COLS), text);
        put(y++, look | (i == row ? (int)A_REVERSE : 0), text);
    }
}

/* Long lines are broken at spaces, and keep their indentation. */
static void draw_explanation(struct top *t, int y) {
    char text[TOP_LINE_BYTES];
    int lines = 0, room = LINES - y - 1;
    pthread_mutex_lock(&t->lock);
    for (const char *at = t->explanation ? t->explanation : "looking ...\n"; *at; at++) {
        int indent = (int)strspn(at, " "), width = within(COLS - indent, 1, TOP_LINE_BYTES / 2);
        for (at += indent; *at != '\n'; at += *at == ' ', lines++) {
            int size = (int)strcspn(at, "\n");
            const char *space = size > width ? memrchr(at, ' ', (size_t)width + 1) : NULL;
            size = space ? (int)(space - at) : size < width ? size : width;
            snprintf(text, sizeof text, "%*s%.*s", indent, "", size, at);
            if (lines >= t->skipped && lines < t->skipped + room)
                put(y++, indent ? A_NORMAL : A_BOLD, text);
            at += size;
        }
    }
    pthread_mutex_unlock(&t->lock);
    t->skipped = within(t->skipped, 0, lines - room);
}

static void draw(struct top *t, const mr_error *error) {
    char text[TOP_LINE_BYTES], age[32];
    int y = 0;
    erase();
    if (t->shown.stats) {
        cluster_text(&t->shown, text);
        put(y++, A_NORMAL, text);
        y = draw_nodes(t->shown.cluster, y);
        if (t->shown.cluster->warnings_count)
            put(y++, A_BOLD | COLOR_PAIR(1), t->shown.cluster->warnings[0]->text);
    }
    if (error->code) {
        if (t->shown.stats)
            snprintf(text, sizeof text, "no reply for %s, still trying: %s",
                     duration_about((now_ms() - t->shown.at_ms) * USEC_MS, age), error->text);
        else
            snprintf(text, sizeof text, "no reply yet, still trying: %s", error->text);
        put(y++, A_BOLD | COLOR_PAIR(1), text);
    } else if (!t->shown.stats) {
        put(y++, A_NORMAL, "connecting ...");
    }
    if (t->explained[0]) {
        draw_explanation(t, y + 1);
    } else if (t->shown.stats) {
        headings_text(layout_of(&t->shown, COLS), text);
        put(y++, A_REVERSE, text);
        draw_rows(t, y);
    }
    snprintf(text, sizeof text, "q quit | Enter explain | by %s: t r n o p d | ? keys", order_names[t->sort]);
    put(LINES - 1, A_REVERSE,
        t->explained[0] ? "q quit | Enter back | arrows scroll"
        : t->help       ? "sort: t trouble, r ready, n name, o oldest, p published, d delivered | q quit"
                        : text);
    refresh();
}

static bool is_enter(int key) {
    return key == '\n' || key == '\r' || key == KEY_ENTER;
}

/* mailbox: "" to return to the table */
static void ask_explanation(struct top *t, const char *mailbox) {
    pthread_mutex_lock(&t->lock);
    snprintf(t->explained, sizeof t->explained, "%s", mailbox);
    free(t->explanation);
    t->explanation = NULL;
    pthread_mutex_unlock(&t->lock);
    t->skipped = 0;
    t->hurry = mailbox[0] != 0;
}

static void on_explanation_key(struct top *t, int key) {
    if (is_enter(key) || key == KEY_ESCAPE)
        ask_explanation(t, "");
    else if (key == KEY_DOWN || key == 'j')
        t->skipped++;
    else if ((key == KEY_UP || key == 'k') && t->skipped)
        t->skipped--;
}

/* False: quit. */
static bool on_key(struct top *t, int key) {
    if (key == ERR || key == 'q' || key == 'Q')
        return key == ERR;
    if (t->explained[0]) {
        on_explanation_key(t, key);
        return true;
    }
    size_t page = t->page ? t->page : 1, row = chosen_row(t);
    t->help = key == '?' && !t->help;
    for (int i = 0; orders[i]; i++)
        if (order_keys[i] == key) {
            t->sort = i;
            t->chosen[0] = 0;
            sort(t);
        }
    if (key == KEY_DOWN || key == 'j')
        choose(t, row + 1);
    else if (key == KEY_UP || key == 'k')
        choose(t, row ? row - 1 : 0);
    else if (key == KEY_NPAGE || key == ' ')
        choose(t, row + page);
    else if (key == KEY_PPAGE)
        choose(t, row > page ? row - page : 0);
    else if (key == KEY_HOME)
        t->chosen[0] = 0;
    else if (key == KEY_END)
        choose(t, SIZE_MAX);
    else if (is_enter(key) && t->shown.tally.count) {
        choose(t, row);
        ask_explanation(t, t->chosen);
    }
    return key != KEY_ESCAPE;
}

static void run_screen(struct top *t) {
    mr_error error;
    int64_t drawn = 0;
    for (int key = ERR; on_key(t, key); key = getch()) {
        pthread_mutex_lock(&t->lock);
        struct picture p = t->newest;
        t->newest = (struct picture){0};
        error = t->error;
        pthread_mutex_unlock(&t->lock);
        if (p.stats)
            show(t, p);
        if (!p.stats && key == ERR && now_ms() < drawn + 1000)
            continue;
        draw(t, &error);
        drawn = now_ms();
    }
}

static int live(struct top *t) {
    const char *terminal = getenv("TERM");
    if (!isatty(STDIN_FILENO) || !isatty(STDOUT_FILENO))
        return args_wrong(t->cli, "standard output",
                          "not a terminal; 'mailroom top --once' prints the table once");
    setlocale(LC_ALL, "");
    if (strcmp(nl_langinfo(CODESET), "UTF-8") != 0) /* names are UTF-8, as in all other output */
        setlocale(LC_CTYPE, "C.UTF-8");
    SCREEN *screen = newterm(NULL, stdout, stdin);
    if (!screen)
        return args_wrong(t->cli, "TERM", "terminal '%s' is not known; 'mailroom top --once' needs none",
                          terminal ? terminal : "");
    start_color();
    use_default_colors();
    init_pair(1, COLOR_RED, -1);
    cbreak();
    noecho();
    curs_set(0);
    keypad(stdscr, TRUE);
    set_escdelay(TOP_KEY_MS);
    timeout(TOP_KEY_MS);
    bool asking = pthread_create(&t->thread, NULL, fetch_main, t) == 0;
    if (asking)
        run_screen(t);
    t->over = true;
    endwin();
    delscreen(screen);
    if (asking)
        pthread_join(t->thread, NULL);
    return asking ? EXIT_DONE : EXIT_FAILED;
}

/* ---- once ---- */

static int print(const struct top *t) {
    const struct picture *p = &t->shown;
    char text[TOP_LINE_BYTES];
    cluster_text(p, text);
    printf("%s\n", text);
    for (size_t i = 0; i < p->cluster->nodes_count; i++) {
        node_text(p->cluster->nodes[i], text);
        printf("%s\n", text);
    }
    for (size_t i = 0; i < p->cluster->warnings_count; i++)
        print_line(stdout, "warning: %s", p->cluster->warnings[i]->text);
    struct winsize window;
    int screen =
        ioctl(STDOUT_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_col ? window.ws_col : TOP_PIPE_COLUMNS;
    headings_text(layout_of(p, screen), text);
    printf("%s\n", text);
    for (size_t i = 0; i < p->tally.count; i++) {
        row_text(&p->tally.mailboxes[i], layout_of(p, screen), text);
        printf("%s\n", text);
    }
    return EXIT_DONE;
}

/* Two requests, because rates need a time in between. */
static int once(struct top *t) {
    for (int i = 0; i < 2; i++) {
        struct picture p;
        mr_error error;
        if (i)
            napms((int)t->every_ms);
        if (fetch(t->cli, &p, &error) != MR_OK)
            return cli_fail(t->cli, &error);
        show(t, p);
    }
    if (!t->cli->json)
        return print(t);
    struct tally_query all = {.sort = orders[t->sort], .limit = SIZE_MAX};
    json_t *text = tally_text(&t->shown.tally, &all);
    json_t *json = json_loads(json_string_value(text), JSON_ALLOW_NUL, NULL);
    json_decref(text);
    json_object_set_new(json, "cluster", json_cluster(t->shown.cluster));
    return json_print(json);
}

static int run(struct cli *cli, char **argv) {
    struct top t = {.cli = cli, .every_ms = TOP_EVERY_MS_DEFAULT, .lock = PTHREAD_MUTEX_INITIALIZER};
    bool only_once = false;
    const struct arg args[] = {
        {"--once", ARG_FLAG, &only_once},
        {"--every", ARG_DURATION, &t.every_ms},
        {"--sort", ARG_CHOICE, &t.sort,
         .expected = "attention, ready, name, oldest, published_per_s or delivered_per_s", .words = orders},
        {.kind = ARG_END}};
    struct positionals p;
    int code = args_names(cli, args, argv, &p, "");
    if (code == EXIT_DONE && t.every_ms < TOP_EVERY_MS_MIN)
        code = args_wrong(cli, "--every", "expected at least %d ms", TOP_EVERY_MS_MIN);
    if (code == EXIT_DONE)
        code = cli_open(cli, 0, &cli->client); /* not cli_client, which would print notices to the screen */
    if (code != EXIT_DONE)
        return code;
    code = only_once || cli->json ? once(&t) : live(&t);
    free(t.explanation);
    picture_free(&t.newest);
    picture_free(&t.shown);
    return code;
}

const struct command command_top = {
    "top",
    "[--sort attention|ready|name|oldest|published_per_s|delivered_per_s] [--every DUR]\n         [--once]",
    "watch the nodes and mailboxes of the cluster\n"
    "  --sort KEY    the order at the start (default attention: those in trouble first)\n"
    "  --every DUR   update interval (default 2s, at least 500ms)\n"
    "  --once        measure once, for --every, and print the result as text, or with --json as JSON\n"
    "READY messages wait for a consumer, UNACKED ones are held by a consumer. PUB and ACK\n"
    "count messages per second. DELAYED counts scheduled messages and those that wait for a retry.\n"
    "Readers count as CONSUMERS, and their messages under ACK. With readers, LAG shows how many\n"
    "messages the slowest is behind, and SKIPPED how many they have lost to retention.\n"
    "TROUBLE is the state that 'mailroom explain' names; one in parentheses needs no attention.\n"
    "Arrows choose a row, and Enter explains it. A narrow terminal shows fewer columns.\n"
    "Queues have the names that their clients declared. With --vhost, only its queues are listed.\n",
    run};
