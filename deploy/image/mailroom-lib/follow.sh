# SPDX-License-Identifier: Apache-2.0
# Decides about each setting in `conf`. One that is followed is taken out; the others are refused or ignored.
# shellcheck shell=bash disable=SC2034,SC2154

user="" password="" definitions="" vhost=/ queue_type=""
export -n user password definitions
rabbitmq_loads=""      # set if RabbitMQ's settings name the definitions
rights=()              # of the login: its tags, and its permission as JSON. Empty: all rights
more_users=()          # five items for each: name, password, tags, permission as JSON, pattern of virtual hosts
declare -A port=()     # the address of amqp, amqps, http and https. Empty: closed; unset: not named
declare -A confined=() # for users: true if they log in only from a loopback address

# VARIABLE gets the value of the last KEY that is set.
take() { # VARIABLE KEY...
    local name
    for name in "${@:2}"; do
        [[ ${conf[$name]:-} != encrypted:* ]] || fail "$name: expected a value that is not encrypted"
        [ -z "${conf[$name]+set}" ] || printf -v "$1" %s "${conf[$name]}"
        unset 'conf[$name]'
    done
}

keys_below() { printf '%s\n' "${!conf[@]}" | grep "^$1\\." | sort || true; }

set_default() { # VARIABLE VALUE
    [ -n "${!1:-}" ] || export "$1=$2"
}

# If the node could not read the file or folder, or would refuse the mode of a key, VARIABLE then names a copy.
make_usable() { # VARIABLE
    local copy=$state/$1-${!1##*/} open=""
    [ "$1" != keyfile ] || open=$(find -L "${!1}" -perm /037)
    [[ -n $open || -n $("${unprivileged[@]}" env -C / find -L "$(realpath "${!1}")" ! -readable 2>&1) ]] || return 0
    (umask 077 && cp -rL "${!1}" "$copy")
    printf -v "$1" %s "$copy"
}

# ---- access ----

follow_login() {
    local file key usual=/etc/rabbitmq/definitions.json
    for file in /etc/mailroom/definitions.{json,yaml}; do
        [ ! -e "$file" ] || definitions=$file
    done
    for key in management.load_definitions load_definitions definitions.local{.,_}path; do
        [[ -z ${conf[$key]:-} || -n ${MAILROOM_DEFINITIONS:-} ]] || rabbitmq_loads=yes
        take definitions "$key"
    done
    definitions=${MAILROOM_DEFINITIONS:-$definitions}
    [[ ! -e $usual || $usual -ef $definitions || ${usual%/*} -ef $definitions ]] ||
        warn "$usual is not loaded, because no setting names it. To load it, set MAILROOM_DEFINITIONS=$usual"
    take user default_user
    take password default_pass
    take vhost default_vhost
    [[ -z $user || -n $password ]] ||
        fail "the login has no password: set RABBITMQ_DEFAULT_PASS or MAILROOM_DEFAULT_PASS"
    [ -z "$password" ] || user=${user:-guest}
    [[ $user$password != *[[:cntrl:]]* ]] || fail "the login's name or password contains a control character"
    [[ -z $definitions || -r $definitions ]] || fail "user $EUID cannot read the definitions $definitions"
    [[ -z $definitions || $EUID != 0 ]] || make_usable definitions
}

follow_rights() {
    local key keys tags="" configure='.*' write='.*' read='.*'
    keys=$(keys_below default_user_tags)
    [ -n "$keys" ] || tags=,administrator
    for key in $keys; do
        [ "${conf[$key]}" != true ] || tags+=,${key#*.}
    done
    forget default_user_tags
    for key in configure write read; do take $key default_permissions.$key; done
    [[ $tags, = *,administrator,* && "$configure $write $read" = '.* .* .*' ]] ||
        rights=("${tags#,}" "$(json_permission "$configure" "$write" "$read")")
    for key in $(keys_below loopback_users); do
        if [[ ! ${conf[$key]} =~ ^(true|false)$ ]]; then
            refuse "$key" "expected true or false"
        elif [[ $security = own || ($security = given && -n ${MAILROOM_CREDENTIALS:-}) ]]; then
            confined[${key#*.}]=${conf[$key]}
        elif [ "${conf[$key]}" = true ]; then
            refuse "$key" "it needs a login, or with MAILROOMD_TLS_FOLDER, MAILROOM_CREDENTIALS"
        fi
    done
    forget loopback_users
}

follow_default_users() {
    local key name secret tags hosts configure write read
    [[ $security = own || -n ${MAILROOM_CREDENTIALS:-} ]] || return 0
    for key in $(keys_below default_users); do
        [[ $key = *.password ]] || continue
        key=${key%.*} tags=management hosts='.*' configure='.*' write='.*' read='.*'
        take secret "$key.password"
        take hosts "$key.vhost_pattern"
        for name in tags configure write read; do take $name "$key.$name"; done
        more_users+=("${key#*.}" "$secret" "$tags" "$(json_permission "$configure" "$write" "$read")" "$hosts")
    done
}

# Doing without a further way to log in lets nobody in. But mailroom's way must be among them.
follow_choice() { # KEY PATTERN REASON
    local key keys found=""
    keys=$(keys_below "$1")
    for key in $keys; do
        [[ $key != "$1".*.* && $key != *.rabbit_* && ${conf[$key]} =~ $2 ]] || continue
        found=yes
        unset 'conf[$key]'
    done
    [[ -z $keys || -n $found ]] || { refuse "$1" "$3" && forget "$1"; }
}

# ---- ports and TLS ----

# The node has one address for each kind of port. A second one is no loss if it is the same in another family.
add_port() { # KIND KEY [HOST:]PORT
    local host="" number=${3##*:} old=${port[$1]:-} loopback='^(127\.0\.0\.1|\[::1\]):'
    [[ $3 != *:* ]] || host=${3%:*} host=${host//[][]/}
    case $host in
    "" | 0.0.0.0 | auto) host=$any ;;
    localhost) host=127.0.0.1 ;;
    *:*) host=[$host] ;;
    esac
    if [[ ! $number =~ ^[1-9][0-9]{0,4}$ || $number -gt 65535 ]]; then
        refuse "$2" "expected a port, or ADDRESS:PORT"
    elif [[ -z $old || ($old = *:$number && $host = '[::]') || "$old $host" = "[::1]:$number 127.0.0.1" ]]; then
        port[$1]=$host:$number
    elif [[ $old = *:$number && $old =~ $loopback && $host: =~ $loopback ]]; then
        return
    elif [[ $old != "$host:$number" && $old != "[::]:$number" ]]; then
        refuse "$2" "mailroom has only one such port, which is at $old"
    fi
}

follow_listeners() { # KIND KEY
    local key
    if [ "${conf[$2]:-}" = none ]; then
        port[$1]=""
    else
        for key in ${conf[$2]:+"$2"} $(keys_below "$2"); do add_port "$1" "$key" "${conf[$key]}"; done
    fi
    forget "$2"
}

follow_management() {
    local key kind=tcp ip="" number=""
    [ "${conf[management.listener.ssl]:-}" != true ] || kind=ssl
    for key in $(keys_below management.listener.ssl_opts) management.listener.{ip,port}; do
        [ -z "${conf[$key]:-}" ] || conf[management.$kind.${key#management.listener.*(ssl_opts.)}]=${conf[$key]}
    done
    forget management.listener
    if [[ ! ${plugins[*]} =~ (_management|_top|_tracing|ALL)( |$) ]]; then
        warn "the dashboard's port stays closed, because rabbitmq_management is not among the enabled plugins"
        port[http]=""
        return
    fi
    take ip management.tcp.ip
    take number management.tcp.port
    [ -z "$ip$number" ] || add_port http management.tcp.port "$ip:${number:-15672}"
    [[ $kind = ssl || -n $(keys_below management.ssl) ]] || return 0
    ip="" number=15671 port[http]=${port[http]:-}
    take ip management.ssl.ip
    take number management.ssl.port
    add_port https management.ssl.port "$ip:$number"
}

# False: the port cannot be opened.
follow_certificate() { # KEY OF THE OPTIONS
    local certfile="" keyfile="" verify="" demanded=true versions="" key first=${MAILROOMD_TLS_CLIENTS_CERTIFICATE:-}
    take certfile "$1.certfile"
    take keyfile "$1.keyfile"
    take verify "$1.verify"
    take demanded "$1.fail_if_no_peer_cert"
    keyfile=${keyfile:-$certfile}
    for key in $(keys_below "$1.versions"); do versions+=${conf[$key]}; done
    forget "$1.versions"
    [ "$versions" != tlsv1.3 ] || oldest_tls=1.3
    [[ $verify != verify_peer || $demanded = false ]] ||
        refuse "$1.fail_if_no_peer_cert" "mailroom asks clients for a password, but for no certificate"
    if [ "$security" = none ]; then
        refuse "$1" "TLS needs a login in place of MAILROOMD_INSECURE"
    elif [[ -z $certfile || -z $keyfile ]]; then
        refuse "$1.certfile" "a TLS port needs both $1.certfile and $1.keyfile, and one is missing"
    elif [[ ! -f $certfile || ! -r $certfile || ! -f $keyfile || ! -r $keyfile ]]; then
        refuse "$1.certfile" "user $EUID cannot read the certificate '$certfile' or the key '$keyfile'"
    elif grep -q ENCRYPTED "$keyfile"; then
        refuse "$1.password" "expected a key that is not encrypted"
    elif [ -n "$first" ]; then
        cmp -s "$first" "$certfile" || refuse "$1.certfile" "all ports show the same certificate, $first"
        return 0
    else
        make_usable certfile
        make_usable keyfile
        export MAILROOMD_TLS_CLIENTS_CERTIFICATE=$certfile MAILROOMD_TLS_CLIENTS_KEY=$keyfile
        set_default MAILROOMD_TLS_CLIENTS_ALWAYS true
        return 0
    fi
    return 1
}

follow_ports() {
    local oldest_tls=1.2
    follow_listeners amqp listeners.tcp
    follow_listeners amqps listeners.ssl
    follow_management
    [ -z "${port[amqps]:-}" ] || follow_certificate ssl_options || unset 'port[amqps]'
    [ -z "${port[https]:-}" ] || follow_certificate management.ssl || unset 'port[https]'
    [ -z "${port[amqps]:-}${port[https]:-}" ] || set_default MAILROOMD_TLS_MIN_VERSION $oldest_tls
}

# ---- all others ----

follow_number() { # KEY VARIABLE UNIT LARGEST
    local number=""
    take number "$1"
    [[ ! $number =~ ^(undefined|infinity|false)$ ]] || number=$4
    if [[ $number =~ ^(0|[1-9][0-9]{0,17})$ ]]; then
        [ "$number" -le "$4" ] || { warn "$1 is lowered to $4" && number=$4; }
        set_default "$2" "$number$3"
    elif [ -n "$number" ]; then
        refuse "$1" "expected a number"
    fi
}

judge() { # KEY
    local shape=$1=${conf[$1]}
    case $shape in
    definitions.import_backend=*local_filesystem | cluster_formation.*=*classic_config | cluster_nodes=none*) ;;
    cluster_formation.classic_config.nodes.*="rabbit@"@("$HOSTNAME"|localhost)) ;;
    *=none | *=false | distribution.* | stream.replication.* | *.advertised_* | auth_*) warn "$1 is ignored" ;;
    @(mqtt|stomp|stream|web_*|prometheus).*@(listener*|port=*) | tcp_listen_options.port=*)
        refuse "$1" "mailroom has no such port"
        ;;
    RABBITMQ_?(MANAGEMENT_)SSL_*) refuse "$1" "use listeners.ssl and ssl_options in rabbitmq.conf" ;;
    proxy_protocol=*) refuse "$1" "mailroom does not speak the proxy protocol" ;;
    definitions.?(https.)url=*) refuse "$1" "mount the definitions as a file" ;;
    management.disable_basic_auth=* | management.restrictions.operator_policy* | credential_validator.* | trust_store.*)
        refuse "$1" "mailroom has no such restriction"
        ;;
    cluster_formation.peer_discovery_backend=* | cluster_formation.classic_config.* | cluster_nodes*)
        [ -n "$members" ] || refuse "$1" "each node would keep its messages alone: set MAILROOMD_CLUSTER_INITIAL"
        ;;
    *) warn "$1 is ignored" ;;
    esac
}

follow_settings() {
    local key
    follow_rights
    follow_default_users
    follow_choice auth_backends '^(rabbit_auth_backend_)?internal$' "mailroom knows only its own users and rights"
    follow_choice auth_mechanisms '^(AMQ)?PLAIN$' "mailroom accepts passwords"
    follow_ports
    follow_number consumer_timeout MAILROOMD_AMQP_CONSUMER_TIMEOUT ms $((365 * 86400 * 1000))
    follow_number heartbeat MAILROOMD_AMQP_HEARTBEAT s 65535
    [[ ${conf[max_message_size]:-} =~ ^[1-9][0-9]*$ && ${conf[max_message_size]} -gt $((16 << 20)) ]] ||
        follow_number max_message_size MAILROOMD_LIMITS_MESSAGE B $((16 << 20))
    take queue_type default_queue_type
    queue_type=${queue_type#rabbit_} queue_type=${queue_type%_queue} queue_type=${queue_type#classic}
    if [[ -n $queue_type && ($queue_type != quorum || $security${MAILROOM_CREDENTIALS:-} = given) ]]; then
        refuse default_queue_type "expected classic or quorum, and with MAILROOMD_TLS_FOLDER, MAILROOM_CREDENTIALS"
        queue_type=""
    fi
    for key in "${plugins[@]}"; do judge_plugin "$key"; done
    for key in "${!conf[@]}"; do judge "$key"; done
    end_if_refused
}
