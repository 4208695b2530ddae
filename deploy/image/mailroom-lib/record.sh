# SPDX-License-Identifier: Apache-2.0
# What the data folder remembers of the settings for default users. Each line of the file has a value and its key:
#
#   new first-start     no start with this folder has got as far as serving clients
#   founder first-start the same, and this node has seen its cluster before there was any user
#   ignored login       the definitions have taken the place of RabbitMQ's default login
#   untouched login     the same, but other nodes were there first and may use that login, so its password stays
#   DIGEST KIND NAME    the setting of this kind for this user, as it was followed last
#   FLAG loopback NAME  whether the image has last confined this user to loopback addresses
#
# A folder of release 0.6.0 has no such file. The file container-definitions is the record of `definitions apply`.
# shellcheck shell=bash disable=SC2154

declare -A recorded=()
declare -A digests=() # of the settings that `differs` has seen

read_record() {
    local value key
    recorded=()
    [ -e "$data_folder/container-defaults" ] || return 0
    while read -r value key; do
        [ -z "$key" ] || recorded[$key]=$value
    done <"$data_folder/container-defaults"
}

# A full disk does not stop the start, because only a running node can free space.
store() { # NAME; the text is on standard input
    local file=$data_folder/$1
    (umask 077 && cat >"$file.new" && sync "$file.new" && mv "$file.new" "$file" && sync "$data_folder") ||
        warn "cannot write $file, so the next start may set users again"
}

random_salt() { od -An -N16 -tx1 /dev/urandom | tr -d ' '; }

write_record() {
    local key
    for key in "${!recorded[@]}"; do
        printf '%s %s\n' "${recorded[$key]}" "$key"
    done | store container-defaults
}

# Call it before the node first runs.
begin_record() {
    [ ! -e "$data_folder/shards" ] || return 0
    rm -f "$data_folder/container-definitions"
    recorded=([first-start]=new)
    write_record
}

end_first_start() {
    [ -e "$data_folder/container-definitions" ] || random_salt | store container-definitions
    read_record
    [ -n "${recorded[first-start]:-}" ] || return 0
    unset 'recorded[first-start]'
    write_record
}

# Prints the digest of standard input, with the salt of the earlier digest if there is one. The method is yescrypt with
# 64 MiB, as much memory as a guess against the user's key takes.
slow_digest() { # EARLIER
    local setting=$1
    [[ $setting = \$y\$* ]] || setting=\$y\$jBT\$$(random_salt)
    sha256sum | LC_ALL=C perl -e 'print crypt(<STDIN>, $ARGV[0])' "$setting" | grep '^[$]y'
}

# True if the setting is new or has changed. Apply it then, and call `remember`.
differs() { # KIND NAME VALUE...
    local key="$1 $2" digest
    if [ "$1" = password ]; then
        digest=$(printf %s "$3" | slow_digest "${recorded[$key]:-}") || fail "cannot hash the password of $2"
    else
        digest=$(printf '%s\0' "${@:3}" | sha256sum | cut -c -64)
    fi
    digests[$key]=$digest
    [ "$digest" != "${recorded[$key]:-}" ]
}

remember() { # NAME
    local key news=""
    for key in "${!digests[@]}"; do
        [[ ${key#* } = "$1" && ${digests[$key]} != "${recorded[$key]:-}" ]] || continue
        recorded[$key]=${digests[$key]} news=yes
    done
    [ -z "$news" ] || write_record
}

is_remembered() { # NAME
    local key="password $1"
    [ -n "${recorded[$key]:-}" ]
}

forget_user() { # NAME
    local key
    for key in {password,tags,permission,local}" $1"; do unset 'recorded[$key]'; done
    write_record
}
