# SPDX-License-Identifier: Apache-2.0
# The login and `default_users`. A start applies only the settings that differ from the record (record.sh), so that an
# operator's changes and deletions last. The file container-login names the login if this node has created that user.
# shellcheck shell=bash disable=SC2034,SC2154

ignored_user="" # the name of the login, if the definitions take its place
kept_user=""    # the user whose password the definitions do not replace
latecomer=""    # set if the folder is new, but users of its cluster have been changed or deleted
unrecorded=""   # set if users have been changed or deleted, and this folder does not know what was applied before
new_guest=""    # set if this start may create guest

has_user() { # NAME
    local reply
    reply=$(client --json user show -- "$1" 2>&1) && return
    [[ $reply = *NOT_FOUND* ]] || fail "cannot look up the user $1: $reply"
    return 1
}

apply_user() { # NAME JSON [OPTION]...
    printf '{"users": {%s: {%s}}}\n' "$(json_text "$1")" "$2" | client definitions apply --at-start "${@:3}" - ||
        fail "cannot set up the user $1"
}

# In RabbitMQ's format. An existing user keeps its password, and with an empty JSON-OF-USER also its tags.
import_user() { # NAME JSON-OF-USER JSON-OF-PERMISSION [VHOST]...
    local name host entry="" permissions=""
    name=$(json_text "$1")
    [ -z "$2" ] || entry="{\"name\": $name, $2}"
    for host in "${@:4}"; do permissions+=",{\"user\": $name, $3, \"vhost\": $(json_text "$host")}"; done
    printf '{"users": [%s], "permissions": [%s]}' "$entry" "${permissions#,}" |
        client definitions apply --keep-password "$1" - || fail "cannot set up the user $1"
}

json_password() { printf '"password": %s' "$(json_text "$1")"; }

json_user() { # PASSWORD TAGS
    printf '%s, "tags": %s' "$(json_password "$1")" "$(json_text "$2")"
}

# ---- before the definitions ----

login_works() {
    [ "$(apply_user "$user" "$(json_password "$password")" --dry-run 2>/dev/null)" = "nothing to change" ]
}

# A founder stays one if its first start is interrupted, because its own definitions may have edited users by then.
meet_cluster() {
    local list
    [[ -n $members && ${recorded[first-start]:-} = new ]] || return 0
    list=$(client --json user list) || fail "cannot list the users"
    if [[ $list != *'"edited":false'* ]]; then
        latecomer=yes
    elif [[ $list != *'"name"'* ]]; then
        recorded[first-start]=founder
        write_record
    fi
}

# A dry run counts the users even if it fails, as it may for a file that builds on another one.
definitions_have_users() { # FILE...
    local file reply count='"users_in_file":([0-9]+)'
    for file; do
        reply=$(client --json definitions apply --at-start --dry-run "$file" 2>&1) || true
        [[ $reply =~ $count ]] || fail "cannot load the definitions $file: $reply"
        [ "${BASH_REMATCH[1]}" = 0 ] || return 0
    done
    return 1
}

# The first start decides for the life of the folder whether RabbitMQ's default login is ignored.
decide_on_login() { # FILE OF DEFINITIONS...
    [[ -n ${recorded[first-start]:-} && -z ${recorded[login]:-} && -n $rabbitmq_loads ]] || return 0
    definitions_have_users "$@" || return 0
    if [[ -z $members || ${recorded[first-start]} = founder ]]; then
        recorded[login]=ignored
    else
        recorded[login]=untouched
    fi
    write_record
}

choose_login() {
    kept_user=$user
    [[ -n ${recorded[login]:-} && -z $own_login ]] || return 0
    warn "default_user and default_pass (RABBITMQ_DEFAULT_USER and _PASS) are ignored, as in RabbitMQ, because this" \
        "data folder began with users from definitions. For a login, set MAILROOM_DEFAULT_USER and MAILROOM_DEFAULT_PASS"
    if [ "${recorded[login]}" = ignored ]; then
        kept_user=""
    else
        warn "this node changes no password of $user while these settings name that user: other nodes may follow them"
    fi
    ignored_user=$user user=""
}

# A user that the variables have created goes when they no longer name it.
drop_previous_login() {
    local key name file=$data_folder/container-login
    for key in "${!recorded[@]}"; do
        [[ $key != "local "* || $key = "local $user" ]] || forget_user "${key#* }" # only a login has this kind
    done
    [[ -s $file && $(<"$file") != "$user" ]] || return 0
    name=$(<"$file")
    if has_user "$name"; then
        warn "deleting the user $name: the settings have created this login, and no longer name it"
        # another node may delete the user at this moment
        client user delete -- "$name" || ! has_user "$name" || fail "cannot delete the previous login"
    fi
    rm "$file"
    forget_user "$user" # release 0.6.0 may have deleted this user for the previous one
}

prepare_users() { # FILE OF DEFINITIONS...
    read_record
    meet_cluster
    unrecorded=$latecomer
    if [[ -z ${recorded[first-start]:-} && ! -e $data_folder/container-definitions ]]; then
        [[ $(client --json user list) = *'"edited":false'* ]] || unrecorded=yes
        [ -z "$definitions" ] || recorded[loopback guest]=false # release 0.7.0 has opened that user
        write_record
    fi
    if [ -n "$user" ]; then
        decide_on_login "$@"
        choose_login
    fi
    drop_previous_login
    [[ -z ${recorded[first-start]:-} ]] && has_user guest || new_guest=yes
}

# ---- the definitions ----

# Each file is compared with the record of the last start, and leaves its own in $state.
apply_definitions() { # FILE...
    local file apply count=0 record=$data_folder/container-definitions
    if [ -e "$record" ]; then cp "$record" "$state/last"; else random_salt >"$state/last"; fi
    [ -z "$unrecorded" ] || echo all >>"$state/last"
    # a deleted login that gets another password returns with the rights of the definitions
    if [ -n "$user" ] && ! has_user "$user" && [ -z "$latecomer" ] && differs password "$user" "$password"; then
        name=$user awk 'substr($0, 34) != ENVIRON["name"]' "$state/last" >"$state/rest"
        mv "$state/rest" "$state/last"
    fi
    for file; do
        cp "$state/last" "$state/applied.$((++count))"
        apply=(client definitions apply --at-start --record "$state/applied.$count")
        apply+=(${kept_user:+--keep-password "$kept_user"} "$file")
        # the other nodes of a cluster may create the same things at this moment
        "${apply[@]}" || { [ -n "$members" ] && "${apply[@]}"; } || fail "cannot load the definitions $file"
    done
    [[ -z $unrecorded || $# = 0 ]] || warn "the definitions' users are taken as applied, because the cluster's" \
        "users have been edited. To compare them, run: mailroom definitions apply FILE --dry-run"
    [ $# = 0 ] || awk '!seen[$0]++' "$state"/applied.* | store container-definitions
}

# ---- after the definitions ----

# Sets `changed` to the kinds of the settings that differ from the record.
compare() { # NAME PASSWORD TAGS PERMISSION HOSTS
    changed=""
    ! differs password "$1" "$2" || changed+=" password"
    ! differs tags "$1" "$3" || changed+=" tags"
    ! differs permission "$1" "$4" "$5" || changed+=" permission"
}

update_rights() { # NAME PASSWORD TAGS PERMISSION VHOST...
    local entry="" hosts=()
    [[ $changed != *tags* ]] || entry=$(json_user "$2" "$3")
    [[ $changed != *permission* ]] || hosts=("${@:5}")
    [ -z "$entry${hosts[*]}" ] || import_user "$1" "$entry" "$4" "${hosts[@]}"
}

leave_user() { # NAME
    warn "the settings for the user $1 are not applied: this folder is new, but the cluster's users have been edited"
}

report_deleted() { # NAME
    warn "the user $1 stays deleted; give it another password in the settings to create it again"
}

restore_all_rights() {
    import_user "$user" "$(json_user "$password" administrator)" "$(json_permission '.*' '.*' '.*')" "$vhost"
    apply_user "$user" '"imported": false'
}

apply_login() {
    local fields=""
    if ! has_user "$user"; then
        if [[ $changed != *password* ]]; then
            rm -f "$data_folder/container-login" # a later user of this name is the operator's
            report_deleted "$user"
            return
        fi
        changed="password tags permission local"
        [ ${#rights[@]} != 0 ] || fields=', "admin": true'
        printf '%s\n' "$user" >"$data_folder/container-login"
    elif [[ ${#rights[@]} = 0 && $changed = *tags* && -s $data_folder/container-login ]] && is_remembered "$user"; then
        restore_all_rights
    fi
    if [[ $changed = *permission* && $vhost != / ]]; then
        client vhost show -- "$vhost" &>/dev/null || client vhost create -- "$vhost" >/dev/null ||
            warn "the virtual host $vhost is not listed before its first use"
    fi
    [[ ${#rights[@]} = 0 || ! -s $data_folder/container-login ]] || update_rights "$user" "$password" "${rights[@]}" "$vhost"
    [[ $changed != *password* ]] || fields+=", $(json_password "$password")"
    [[ $changed != *local* ]] || fields+=", \"local\": ${confined[$user]:-false}"
    [ -z "$fields" ] || apply_user "$user" "${fields#,}"
}

set_up_login() {
    local changed
    compare "$user" "$password" "${rights[0]-all rights}" "${rights[1]:-}" "$vhost"
    ! differs local "$user" "${confined[$user]:-false}" || changed+=" local"
    if [ -n "$latecomer" ]; then
        login_works || leave_user "$user"
    else
        apply_login
    fi
    remember "$user"
}

set_up_default_user() { # NAME PASSWORD TAGS PERMISSION PATTERN
    local changed hosts
    compare "$@"
    mapfile -t hosts < <(vhosts | grep -P -- "$5")
    if [ -n "$latecomer" ]; then
        has_user "$1" || leave_user "$1"
    elif has_user "$1"; then
        is_remembered "$1" || changed="" # the user is older than its settings
        update_rights "${@:1:4}" "${hosts[@]}"
        [[ $changed != *password* ]] || apply_user "$1" "$(json_password "$2")"
    elif [[ $changed != *password* ]]; then
        report_deleted "$1"
    elif [ ${#hosts[@]} != 0 ]; then
        import_user "$1" "$(json_user "$2" "$3")" "$4" "${hosts[@]}"
    else
        return 0 # a later start may find a virtual host
    fi
    remember "$1"
}

# The definitions' guest may log in from other hosts only while it is the sole user.
choose_for_guest() {
    [[ $security = own && -n $definitions && ! -v confined[guest] ]] || return 0
    ! is_remembered guest && has_user guest || return 0
    if [ "$(client --json user list | grep -o '{"name":' | wc -l)" = 1 ]; then
        [ -z "$new_guest" ] || confined[guest]=false
    elif [ "${recorded[loopback guest]:-}" = false ]; then
        confined[guest]=true
        warn "guest can log in only locally, because there are other users; see loopback_users.guest"
    fi
}

confine_users() {
    local name
    [ -z "$new_guest" ] || unset 'recorded[loopback guest]'
    choose_for_guest
    for name in "${!confined[@]}"; do
        if has_user "$name"; then
            if [ "${confined[$name]}" = true ]; then
                client user update --local -- "$name" >/dev/null
            elif [[ ${recorded[loopback $name]:-} != false && -z $unrecorded ]]; then
                client user update --no-local -- "$name" >/dev/null
            fi
            recorded[loopback $name]=${confined[$name]}
            write_record
        elif [[ ${confined[$name]} = true && $name != guest && $name != "$ignored_user" ]] && ! is_remembered "$name"; then
            refuse "loopback_users.$name" "there is no such user yet, and a later one could log in from anywhere"
        fi
    done
    end_if_refused
}

set_up_users() {
    [ -z "$user" ] || set_up_login
    set -- "${more_users[@]}"
    while [ $# != 0 ]; do
        [ "$1" = "$user" ] || set_up_default_user "${@:1:5}"
        shift 5
    done
    confine_users
}
