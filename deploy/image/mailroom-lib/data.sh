# SPDX-License-Identifier: Apache-2.0
# The data folder. In a volume that was meant for RabbitMQ, it is the folder "mailroom", and all else is left alone.
# shellcheck shell=bash disable=SC2154

is_in_volume() { # PATH, which need not exist
    local path=$1
    until [ "$path" = / ] || mountpoint -q "$path"; do path=$(dirname "$path"); done
    [ "$path" != / ]
}

# Prints where RabbitMQ would keep its data, if that outlasts the container. The best place is first.
rabbitmq_folders() {
    local key folder
    for key in "$@"; do
        [ -n "${conf[$key]:-}" ] || continue
        folder=$(realpath -ms "${conf[$key]}")
        # in the usual volume, the name may change with the container's host name
        [[ $folder = /var/lib/rabbitmq/* ]] || ! is_in_volume "$folder" || echo "$folder"
    done
    awk '$5 ~ "^/var/lib/rabbitmq(/|$)" { print $5 }' /proc/self/mountinfo | sort | while read -r folder; do
        for key in "" "$@"; do
            [[ -d $folder && ($folder =~ ^/var/lib/rabbitmq(/mnesia(/.*)?)?$ || ${conf[${key:-.}]:-}/ = "$folder"/*) ]] ||
                continue
            echo "$folder" && break
        done
    done
}

choose_data() {
    local key folder file folders others=() keys=(RABBITMQ_{MNESIA_BASE,MNESIA_DIR,QUORUM_DIR} mnesia.dir {raft,ra}.data_dir)
    export MAILROOMD_DATA=${MAILROOMD_DATA:-/var/lib/mailroom}
    [ "$MAILROOMD_DATA" = /var/lib/mailroom ] || return 0
    mapfile -t folders < <(rabbitmq_folders "${keys[@]}")
    [ ${#folders[@]} != 0 ] || return 0
    for key in "${keys[@]}"; do forget "$key"; done
    for folder in "${folders[@]}" "${folders[0]}"; do
        [ ! -e "$folder/mailroom/shards" ] || break
    done
    if [ -e "$MAILROOMD_DATA/shards" ]; then
        warn "the volume at $folder is not used, because $MAILROOMD_DATA has data already"
        return
    fi
    MAILROOMD_DATA=$folder/mailroom
    for file in "$folder"/*; do
        # a new volume gets the image's empty folder mnesia
        [[ $file = "$MAILROOMD_DATA" || $file = */lost+found || -n $(find "$file" -prune -type d -empty 2>/dev/null) ]] ||
            others+=("${file##*/}")
    done
    [ ${#others[@]} = 0 ] || warn "$folder has files of RabbitMQ (${others[*]}). They are left alone:" \
        "its queues, messages and users are not taken over. See the manual's page \"Coming from RabbitMQ\""
}

# Root goes down one folder at a time, so that no symbolic link can lead it elsewhere.
enter_folder() { # PATH
    local part parts expected=""
    IFS=/ read -ra parts <<<"${1#/}"
    cd /
    for part in "${parts[@]}"; do
        expected+=/$part
        [[ -e $part || -L $part ]] || mkdir -m 755 -- "$part" || fail "cannot create the data folder $1"
        if [ -L "$part" ] || ! cd -P "./$part" || [ "$PWD" != "$expected" ]; then
            fail "$expected is a symbolic link or a file, expected a folder for the data"
        fi
    done
}

take_over() { # PATH
    local before=$PWD
    enter_folder "$1"
    if [ -z "$(find . -mindepth 1 -maxdepth 1 ! -name lost+found)" ]; then
        chmod 750 .
    elif [[ $1 != */mailroom && (! -e shards || -e mnesia) ]]; then
        "${unprivileged[@]}" test -w . || fail "$1 has files of others: let MAILROOMD_DATA name a folder of its own"
        cd "$before" && return
    fi
    # a file with a second name may be someone else's
    PATH=/usr/bin:/bin find . -xdev ! -user "$owner" \( -type d -o -links 1 \) -execdir chown -h "$owner:$owner" {} + ||
        "${unprivileged[@]}" test -w . || fail "cannot give the data folder $1 to user $owner"
    if "${unprivileged[@]}" test -x "$1"; then
        cd "$before" || exit
    else
        MAILROOMD_DATA=/proc/self/cwd # the volume is closed to other users, and stays so
    fi
}

make_data_folder() {
    local volume=${MAILROOMD_DATA%/*}
    if [[ $MAILROOMD_DATA = *[\$~]* ]]; then
        return # only the node can expand it
    elif [ $EUID = 0 ]; then
        take_over "$(realpath -ms "$MAILROOMD_DATA")"
    elif ! (umask 027 && mkdir -p "$MAILROOMD_DATA" 2>/dev/null); then
        fail "user $EUID cannot write to the volume at $volume: use the image's target 'rabbitmq'," \
            "give the volume to that user with chown, or run the container as the volume's owner"
    fi
}

find_data_folder() {
    data_folder=$MAILROOMD_DATA
    [[ $data_folder = *[\$~]* ]] || return 0
    data_folder=$(mailroomd --check-config /dev/null) # only the node can expand the path
    data_folder=${data_folder#*, data in }
    (umask 027 && mkdir -p "$data_folder") || fail "cannot create the data folder $data_folder"
}

# Only the image of the last release reads this file, and then goes on behaving like RabbitMQ after a rollback.
# A new folder needs it too, because its node may join a cluster that can still roll back.
record_for_rollback() {
    [[ ${MAILROOM_IMAGE_TARGET:-} = rabbitmq && ! -e $data_folder/shards ]] || return 0
    (umask 027 && touch "$data_folder/container-rabbitmq-compatible") || fail "cannot write to the data folder $data_folder"
}
