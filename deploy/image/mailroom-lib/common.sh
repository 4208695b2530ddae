# SPDX-License-Identifier: Apache-2.0
# Functions that the image's commands share.
# shellcheck shell=bash disable=SC2034

state=/dev/shm/mailroom # writable also with a read-only root
owner=10001
unprivileged=() # goes before a command that must not run as root
[ $EUID != 0 ] || unprivileged=(setpriv "--reuid=$owner" "--regid=$owner" --clear-groups --no-new-privs --pdeathsig=keep
    env HOME=/var/lib/mailroom)
built_in=(rabbitmq_{management,management_agent,web_dispatch,amqp1_0,delayed_message_exchange})
refused=""

warn() { printf 'mailroom: warning: %s\n' "$*" >&2; }

fail() {
    printf 'mailroom: %s\n' "$*" >&2
    exit 2
}

# For a setting without which data would be lost, access be wider, or a port stay closed.
refuse() { # NAME REASON
    local ignored=,${MAILROOM_IGNORE_SETTINGS:-},
    if [[ ${ignored// /,} = *,"$1",* || $ignored = ,all, ]]; then
        warn "$1 is ignored: $2"
    else
        printf 'mailroom: cannot follow %s: %s\n' "$1" "$2" >&2
        refused+=,$1
    fi
}

end_if_refused() {
    local names=${MAILROOM_IGNORE_SETTINGS:-}$refused
    [ -z "$refused" ] || fail "remove these settings, or do without them: MAILROOM_IGNORE_SETTINGS=${names#,}"
}

judge_plugin() { # NAME
    case ${1#rabbitmq_} in
    mqtt | stomp | stream | stream_management | web_mqtt* | web_stomp* | web_amqp)
        refuse "$1" "mailroom does not speak this protocol, so its port would stay closed"
        ;;
    prometheus) warn "$1 is ignored: mailroom's metrics are at /metrics of the dashboard's port" ;;
    *) [[ " ${built_in[*]} " = *" $1 "* ]] || warn "$1 is ignored: mailroom has no such plugin" ;;
    esac
}

json_text() {
    local text=${1//\\/\\\\}
    printf '"%s"' "${text//\"/\\\"}"
}

json_permission() { # CONFIGURE WRITE READ
    printf '"configure": %s, "write": %s, "read": %s' "$(json_text "$1")" "$(json_text "$2")" "$(json_text "$3")"
}
