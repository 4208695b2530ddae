// SPDX-License-Identifier: Apache-2.0
/*
 * Delays packets: returns them to their tun device later, in order, like a long, unsteady or slow
 * connection. If its queue is full, it drops packets like a router. On SIGTERM, it sends the queued packets
 * at once and ends.
 *
 * usage: delay DELAY_US JITTER_US BYTES_PER_S SIZE_MAX <>TUN   (0: no limit; larger packets are dropped)
 *
 * support/network.py compiles and runs this program.
 */
#include <poll.h>
#include <signal.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

enum { TUN = STDIN_FILENO, PACKET_BYTES_MAX = 1 << 16, QUEUE_PACKETS = 1 << 16 };

struct packet {
    int64_t due_us;
    size_t size;
    uint8_t *bytes;
};

static struct packet queue[QUEUE_PACKETS];
static size_t head, count;
static int64_t delay_us, jitter_us, bytes_per_s, last_due_us, line_free_us;
static int64_t size_max;

static int64_t now_us(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec * 1000000LL + t.tv_nsec / 1000;
}

/* The time at which a packet of that size, received now, reaches the other end. */
static int64_t due(size_t size) {
    int64_t start = now_us();
    if (bytes_per_s) {
        start = line_free_us > start ? line_free_us : start;
        line_free_us = start += (int64_t)size * 1000000 / bytes_per_s;
    }
    int64_t at = start + delay_us + (jitter_us ? random() % jitter_us : 0);
    last_due_us = at > last_due_us ? at : last_due_us;
    return last_due_us;
}

static void receive_packet(void) {
    static uint8_t buffer[PACKET_BYTES_MAX];
    ssize_t n = read(TUN, buffer, sizeof buffer);
    if (n <= 0 || (size_max && n > size_max) || count == QUEUE_PACKETS)
        return;
    struct packet *p = &queue[(head + count++) % QUEUE_PACKETS];
    *p = (struct packet){due((size_t)n), (size_t)n, malloc((size_t)n)};
    memcpy(p->bytes, buffer, (size_t)n);
}

static void send_due(bool all) {
    int64_t now = now_us();
    while (count > 0 && (all || queue[head].due_us <= now)) {
        struct packet *p = &queue[head];
        (void)!write(TUN, p->bytes, p->size); /* an error counts as a lost packet */
        free(p->bytes);
        head = (head + 1) % QUEUE_PACKETS;
        count--;
    }
}

static void arm(int timer) {
    struct itimerspec t = {0};
    if (count > 0) {
        t.it_value.tv_sec = queue[head].due_us / 1000000;
        t.it_value.tv_nsec = queue[head].due_us % 1000000 * 1000 + 1;
    }
    timerfd_settime(timer, TFD_TIMER_ABSTIME, &t, NULL);
}

int main(int argc, char **argv) {
    if (argc != 5)
        return 2;
    delay_us = atoll(argv[1]);
    jitter_us = atoll(argv[2]);
    bytes_per_s = atoll(argv[3]);
    size_max = atoll(argv[4]);
    sigset_t term;
    sigemptyset(&term);
    sigaddset(&term, SIGTERM);
    sigprocmask(SIG_BLOCK, &term, NULL);
    int timer = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC);
    struct pollfd p[] = {
        {TUN, POLLIN, 0}, {timer, POLLIN, 0}, {signalfd(-1, &term, SFD_CLOEXEC), POLLIN, 0}};
    if (write(STDOUT_FILENO, "ready\n", 6) != 6)
        return 1;
    while (!p[2].revents) {
        arm(timer);
        poll(p, 3, -1);
        if (p[0].revents)
            receive_packet();
        send_due(false);
    }
    send_due(true);
    return 0;
}
