# SPDX-License-Identifier: Apache-2.0
# Reads RabbitMQ's files and variables into `conf`, under the keys of rabbitmq.conf. A later source wins, as there.
# shellcheck shell=bash disable=SC2034,SC2154

declare -A conf=()
plugins=(rabbitmq_management)
own_login="" # set if a variable MAILROOM_DEFAULT_* has a part of the login

is_readable() { # FILE; false if it is missing
    [ -f "$1" ] || return 1
    [ -r "$1" ] || { refuse "$1" "user $EUID cannot read it" && return 1; }
    check_text "$1" "$1"
}

text_of() { # FILE
    case $(od -An -N4 -tx1 "$1" | tr -d ' ') in
    fffe0000 | 0000feff) iconv -f UTF-32 -t UTF-8 "$1" ;;
    fffe* | feff*) iconv -f UTF-16 -t UTF-8 "$1" ;;
    *) cat "$1" ;;
    esac | LC_ALL=C sed '1s/^\xef\xbb\xbf//; s/\r$//; s/\r/\n/g'
}

check_text() { # NAME FILE
    local zeros
    zeros=$(text_of "$2" | tr -dc '\0' | wc -c) || zeros=unknown
    [ "$zeros" = 0 ] || fail "$1: expected UTF-8, or UTF-16 with a byte order mark"
}

forget() { # KEY, with those below it
    local key
    for key in "${!conf[@]}"; do
        [[ $key. != "$1".* ]] || unset 'conf[$key]'
    done
}

# ---- rabbitmq.conf ----

read_value() { # KEY TEXT
    local text=$2 value="" quoted="^'([^']*)'" variable='^(.*)\$\(([[:alpha:]_][[:alnum:]_]*)\)(.*)$'
    if [[ $text =~ $quoted ]]; then
        text=${BASH_REMATCH[1]}
    else
        text=${text%%#*}
        text=${text%"${text##*[![:space:]]}"}
        [[ $1 != default_@(user|pass|vhost|users.*.password) || $text != @(\"*\"|'“'*'”'|*$'\xc2\xa0'*) ]] ||
            fail "$1 has double quotes or a no-break space. Remove them, or put '...' around a value that needs them"
    fi
    while [[ $text =~ $variable ]]; do
        text=${BASH_REMATCH[1]} value=$(printenv "${BASH_REMATCH[2]}" || true)${BASH_REMATCH[3]}$value
    done
    [[ $text != *"\$("* ]] || refuse "$1" "expected a variable's name in \$()"
    [[ $1 = *_user || $1 = *pass* || ! ${text,,} =~ ^(true|false|none|verify_peer)$ ]] || text=${text,,}
    conf[$1]=$text$value
}

read_conf() { # FILE [DEPTH]
    local line file number=0 setting='^\s*([[:alnum:]_.@\\-]+)\s*=\s*(.*)$' include='^\s*include\s+(\S+)' empty='^\s*(#|$)'
    is_readable "$1" || return 0
    while IFS= read -r line; do
        number=$((number + 1))
        if [[ $line =~ $setting ]]; then
            read_value "${BASH_REMATCH[1]//\\/}" "${BASH_REMATCH[2]}"
        elif [[ $line =~ $include && ${2:-0} -lt 4 ]]; then
            line=${BASH_REMATCH[1]}
            [[ $line = /* ]] || line=${1%/*}/$line
            for file in $line; do read_conf "$file" $((${2:-0} + 1)); done
        elif [[ ! $line =~ $empty ]]; then
            refuse "$1" "line $number: expected KEY = VALUE"
        fi
    done <<<"$(text_of "$1")"
}

# ---- advanced.config, rabbitmq.config and the arguments of Erlang ----

terms() { LC_ALL=C awk "$@" -f "$lib/terms.awk"; }

read_terms() { # NAME [OPTION OF AWK]...; the text is on standard input
    local lines key value permissions=(configure write read more)
    local -A count=()
    lines=$(terms "${@:2}") || { refuse "$1" "expected Erlang terms" && return; }
    while read -r key value; do
        key=${key#.} key=${key#rabbit.} key=${key#rabbitmq_}
        key=${key/#tcp_listeners/listeners.tcp} key=${key/#ssl_listeners/listeners.ssl} key=${key/_config./.}
        [[ $key != *.encrypted ]] || key=${key%.*} value=encrypted:
        [ -n "$key" ] || continue
        [ -n "${count[$key]:-}" ] || forget "$key"
        count[$key]=$((${count[$key]:-0} + 1))
        case $key:$value in
        default_user_tags:*) conf[$key.administrator]=${conf[$key.administrator]:-false} ;;&
        *:none) conf[$key]=none ;;
        loopback_users:* | default_user_tags:*) conf[$key.$value]=true ;;
        default_permissions:*) conf[$key.${permissions[(${count[$key]} - 1) % 4]}]=$value ;;
        listeners.* | auth_backends:* | auth_mechanisms:* | *.versions:*) conf[$key.${count[$key]}]=$value ;;
        *) conf[${key/#management.ssl.ssl_opts/management.ssl}]=$value ;;
        esac
    done <<<"$lines"
}

read_file() { # FILE
    if [[ $1 != *.config ]]; then
        read_conf "$1"
    elif is_readable "$1"; then
        read_terms "$1" <<<"$(text_of "$1")"
    fi
}

# ---- variables ----

# That file is a shell script. Its variables need no prefix, and those of the environment win.
read_env_file() { # FILE
    local line name lines
    is_readable "$1" || return 0
    # shellcheck disable=SC2016
    lines=$(text_of "$1" | "${unprivileged[@]}" sh -ac 'eval "$(cat)" >&2; env') ||
        refuse "$1" "it fails as a shell script"
    while IFS= read -r line; do
        name=${line%%=*}
        [[ $name =~ ^[A-Z][A-Z0-9_]*$ && ! -v $name ]] || continue
        name=RABBITMQ_${name#RABBITMQ_}
        [ -n "${!name:-}" ] || export "$name=${line#*=}"
    done <<<"$lines"
}

# Gives KEY the value of the variable NAME, or the text of the file that NAME_FILE names.
read_variable() { # KEY NAME
    local name=$2 file=$2_FILE text=${!2:-}
    if [ -n "${!file:-}" ]; then
        [ -z "$text" ] || fail "$name and $file are both set, expected only one of them"
        [[ -f ${!file} && -r ${!file} ]] || fail "$file: user $EUID cannot read the file ${!file}"
        check_text "$file" "${!file}"
        text=$(text_of "${!file}")
    fi
    [ -z "$text" ] || conf[$1]=$text
    unset "$name" "$file"
}

read_variables() {
    local name
    for name in RABBITMQ_SERVER_{ERL,ADDITIONAL_ERL,START}_ARGS; do
        [ -n "${!name:-}" ] || continue
        [[ ! " ${!name}" =~ \ -(config|args_file)\  ]] || refuse "$name" "name the file in RABBITMQ_CONFIG_FILE"
        read_terms "$name" -v arguments=1 <<<"${!name//[\'\\]/}"
        unset "$name"
    done
    for name in MAILROOM_DEFAULT_{USER,PASS}{,_FILE}; do
        [ -z "${!name:-}" ] || own_login=yes
    done
    for name in RABBITMQ MAILROOM; do
        read_variable default_user ${name}_DEFAULT_USER
        read_variable default_pass ${name}_DEFAULT_PASS
    done
    read_variable default_vhost RABBITMQ_DEFAULT_VHOST
    if [[ -n ${RABBITMQ_NODE_PORT:-}${RABBITMQ_NODE_IP_ADDRESS:-} && " ${!conf[*]}" != *" listeners.tcp"* ]]; then
        conf[listeners.tcp.default]=${RABBITMQ_NODE_IP_ADDRESS:-}:${RABBITMQ_NODE_PORT:-5672}
    fi
    unset RABBITMQ_{NODE_{PORT,IP_ADDRESS},{CONF_ENV,CONFIG,ADVANCED_CONFIG}_FILE,CONFIG_FILES,ENABLED_PLUGINS{,_FILE}}
    for name in "${!RABBITMQ_@}"; do
        [ -z "${!name}" ] || conf[$name]=${!name}
    done
}

read_plugins() {
    local file=${RABBITMQ_ENABLED_PLUGINS_FILE:-/etc/rabbitmq/enabled_plugins} names=${RABBITMQ_ENABLED_PLUGINS:-}
    if [ -z "$names" ]; then
        is_readable "$file" || return 0
        names=$(text_of "$file" | terms) || { refuse "$file" "expected a list such as [rabbitmq_management]." && return; }
        names=${names#. none}
    fi
    read -ra plugins <<<"${names//[,$'\n']/ }"
}

read_settings() {
    local file main more advanced
    read_env_file "${RABBITMQ_CONF_ENV_FILE:-/etc/rabbitmq/rabbitmq-env.conf}"
    main=${RABBITMQ_CONFIG_FILE:-/etc/rabbitmq/rabbitmq} more=${RABBITMQ_CONFIG_FILES:-/etc/rabbitmq/conf.d}
    advanced=${RABBITMQ_ADVANCED_CONFIG_FILE:-/etc/rabbitmq/advanced}
    for file in "${main%/*}" "$more"; do
        [[ ! -d $file || (-r $file && -x $file) ]] || refuse "$file" "user $EUID cannot read it"
    done
    [ ! -d "$more" ] || more+='/[!.]*.conf'
    for file in "$main"{,.conf,.config} $more "${advanced%.config}.config"; do
        read_file "$file"
    done
    read_plugins
    read_variables
}
