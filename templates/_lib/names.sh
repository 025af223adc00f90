#!/bin/sh
# Written by sdtd; it is overwritten by the next deploy. Keeps the last known address of each host of the cluster in
# /etc/hosts, since a name such as pi1.local is answered by the host itself (mDNS), and so dies with it.
#   names.sh          looks the names up once, and updates /etc/hosts
#   names.sh watch    does so every ten seconds
#   names.sh load     the same, and takes the address of a name without an answer from the file `given`
#   names.sh delete   takes the cluster's lines out of /etc/hosts
#
# The files beside this script:
#   settings     by sdtd: cluster, names, own_name, floating_address, units, readers
#   given        by sdtd: lines `NAME ADDRESS`; deleted once they are in effect
#   addresses    lines `NAME ADDRESS`: the last known addresses
#   macs         lines `NAME MAC`: the machine behind each .local name
#   own-address  the last address of own_name that was on an interface of this host
# shellcheck disable=SC2154 # the variables of `settings`
set -f
export LC_ALL=C
cd "${0%/*}" || exit 1
# shellcheck source=/dev/null
. ./settings || exit 1
hosts_file=$(readlink -f "${hosts_file:-/etc/hosts}")
mark='# kept by sdtd for'

# Prints the answers for a name, other than those from sdtd's own lines of /etc/hosts.
look_up() { # name
  awk -v name="$1" -v mark="$mark" '!index($0, mark) {
    sub(/#.*/, "")
    for (i = 2; i <= NF; i++) if (tolower($i) == tolower(name)) print $1
  }' "$hosts_file" | keep_usable && return
  [ -z "$sources" ] || { timeout 3 getent -s "hosts:$sources" ahostsv4 "$1" | cut -d ' ' -f 1 | keep_usable && return; }
  [ -n "$has_resolved" ] || return
  timeout 3 resolvectl query -4 --legend=no --synthesize=no "$1" 2>/dev/null | grep -oE '[0-9]+(\.[0-9]+){3}( |$)' |
    tr -d ' ' | keep_usable
}

# Prints lines `NAME ADDRESS`. A peer is never at an address of this host, such as that of Docker's bridge.
print_answers() { # name
  for found in $(look_up "$1"); do
    if [ "$1" = "$own_name" ] || { ! is_local "$found" && is_known_machine "$1" "$found"; }; then echo "$1 $found"; fi
  done
}

# Any machine can answer for the .local name of a host that is off, such as a board of the same name in a classroom.
# So a name is followed to a new address only if the same network adapter is there. Otherwise that takes a deploy.
is_known_machine() { # name address
  mac=$(address_in "$macs" "$1") || return 0
  grep -qsxF "$1 $2" addresses || [ "$(find_mac "$2")" = "$mac" ]
}

# Prints the MAC address at an address of this link. A datagram makes the kernel ask for it.
find_mac() { # address
  # shellcheck disable=SC2016 # Perl's variable
  perl -MSocket -e 'socket S, AF_INET, SOCK_DGRAM, 0; send S, "", 0, pack_sockaddr_in 9, inet_aton $ARGV[0]' "$1" && sleep 0.3
  awk -v address="$1" '$1 == address && $3 != "0x0" { print $4; exit }' "${arp_file:-/proc/net/arp}"
}

# Prints the lines of `macs`. A machine is learnt when its name first answers, and again when a deploy has given its address.
learn_macs() {
  for name in $names; do
    case $name in "$own_name") continue ;; *.local) ;; *) continue ;; esac
    address=$(address_in "$addresses" "$name") mac=$(address_in "$macs" "$name")
    if has_line "$given" "$name $address" || { [ -z "$mac" ] && has_line "$answers" "$name $address"; }; then
      { found=$(find_mac "$address") && [ -n "${found:-$mac}" ] && echo "$name ${found:-$mac}"; } &
    elif [ -n "$mac" ]; then echo "$name $mac"; fi
  done
  wait
}

# Filters IPv4 addresses: no other host reaches this one by loopback, and the floating address moves on.
keep_usable() {
  grep -axE '[0-9]{1,3}(\.[0-9]{1,3}){3}' | grep -vE '^(127|0)\.' | grep -vxF "${floating_address:-none}"
}

# Sets `sources` to the services of nsswitch.conf that do not read /etc/hosts. systemd-resolved reads it, also for DNS.
find_sources() {
  has_resolved='' local_sources='files|myhostname|mymachines|resolve'
  if [ -S "${resolved_socket:-/run/systemd/resolve/io.systemd.Resolve}" ]; then
    has_resolved=yes local_sources="$local_sources|dns"
  fi
  sources=$(sed -nE "s/#.*//; /^hosts:/ { s/^hosts://; s/[[:space:]]($local_sources)( *\[[^]]*\])?//g; s/^[[:space:]]+//; p; }" \
    "${nsswitch_file:-/etc/nsswitch.conf}" 2>/dev/null || echo dns)
}

address_in() { # lines name
  while read -r listed_name listed_address; do
    if [ "$listed_name" = "$2" ]; then echo "$listed_address" && return; fi
  done <<END
$1
END
  return 1
}

has_line() { case "$newline$1$newline" in *"$newline$2$newline"*) ;; *) return 1 ;; esac } # lines line
newline='
'

is_local() { case " $local_addresses " in *" ${1:-none} "*) ;; *) return 1 ;; esac } # address

source_address_to() { # address
  ip -4 route get "$1" 2>/dev/null | sed -n 's/.* src \([0-9.]*\).*/\1/p' | keep_usable
}

# Prints a name's address. Of several answers, the known one is kept, so that the address does not flap.
choose_address() { # name
  last=$(address_in "$known" "$1")
  if has_line "$answers" "$1 $last"; then echo "$last" && return; fi
  address_in "$answers" "$1" || address_in "$given" "$1" || echo "$last"
}

# Prints this host's own address. Avahi answers for its own host with the address of any interface, such as Docker's,
# so the route to a live peer is the better source.
choose_own_address() {
  answer=$(address_in "$answers" "$own_name")
  case $answer:$own_name in
    :* | *.local) ;;
    *) choose_address "$own_name" && return ;;
  esac
  # Behind NAT, the name's address was never on an interface, and no route shows it.
  [ -n "$answer$own_address" ] || { choose_address "$own_name" && return; }

  peer=$(printf '%s\n' "$answers" | awk -v own="$own_name" '$1 != own { print $2; exit }')
  routed=$([ -z "$peer" ] || source_address_to "$peer")
  # With a cable and Wi-Fi, the route changes between two addresses of one network, and both work.
  if is_local "$own_address" && { [ -z "$routed" ] || [ "${routed%.*.*}" = "${own_address%.*.*}" ]; }; then
    echo "$own_address" && return
  fi
  if [ -n "$routed" ]; then echo "$routed" && return; fi
  # Without a route the link is down, and the address may come back.
  if [ -n "$own_address" ]; then source_address_to "$own_address" || echo "$own_address"; return; fi
  choose_address "$own_name"
}

# Any user can lock a directory. sdtd's scripts hold a lock for a moment, so they go on without one that is held longer.
wait_for_lock() { flock -w 5 "$1"; } # descriptor

# Replaces a file atomically, unless it has this text already. Fails if nothing has changed.
save() { # file text
  [ "$2" != "$(cat "$1" 2>/dev/null)" ] || return 1
  printf '%s\n' "$2" >"$1.new" && sync "$1.new" && mv "$1.new" "$1" && sync .
}

# Gives /etc/hosts a line for each of these addresses. Debian maps a host's own name to 127.0.1.1, which would win over
# such a line. So the name is taken off that line, whose comment keeps the original. Names that a user adds to any line stay.
write_hosts_file() { # lines
  wait_for_lock 9
  staged=$hosts_file.sdtd-names
  old=$(cat "$hosts_file") || return 1
  # A failed write in place has left the file empty.
  text=${old:-$(cat "$staged" 2>/dev/null)}
  new=$(printf '%s\n' "$text" | addresses=$1 awk -v mark="$mark $cluster" '
    # Returns the names of this line that are not keys of `left_out`, each after a space.
    function names_but(left_out,   i, result) {
      for (i = 2; i <= NF && $i !~ /^#/; i++) if (!(tolower($i) in left_out)) result = result " " $i
      return result
    }
    BEGIN {
      count = split(ENVIRON["addresses"], lines, "\n")
      for (i = 1; i <= count; i++) { split(lines[i], pair, " "); address[tolower(pair[1])] = pair[2] }
      was = mark ", was: "; split("", none); if (!count) split("", address)
    }
    { line = $0; sub(/\r$/, "", line); at = index(line, was) }
    substr(line, length(line) - length(mark) + 1) == mark {
      name = tolower($2); split("", own); own[name]; aliases = names_but(own)
      if (name in address) { print address[name] "\t" $2 aliases "\t" mark; is_written[name] = 1 }
      else if (aliases != "") print $1 aliases
      next
    }
    at && at == index($0, "#") {
      original = substr($0, at + length(was))
      split("", had); for (i = split(tolower(original), words, " "); i > 0; i--) had[words[i]]
      added = at > 1 ? names_but(had) : ""
      $0 = original
      if (added != "" && !sub(/[ \t]*#/, added " #")) $0 = $0 added
      at = 0
    }
    # Another cluster has rewritten this line since. It restores what is left in its comment.
    at && !count { $0 = substr($0, 1, index($0, ", was: ") + 6) substr($0, at + length(was)) }
    $1 ~ /^127\./ && (others = names_but(address)) != names_but(none) {
      $0 = (others == "" ? "" : $1 others "\t") was $0
    }
    { print }
    END {
      for (i = 1; i <= count; i++) {
        split(lines[i], pair, " ")
        if (!is_written[tolower(pair[1])]) print pair[2] "\t" pair[1] "\t" mark
      }
    }') || return 1
  [ "$new" != "$old" ] || return 0

  [ -z "$old" ] || cp -p "$hosts_file" "$staged" || { rm -f "$staged"; return 1; }
  (umask 022 && printf '%s\n' "$new" >"$staged") && sync "$staged" || return 1
  # A rename can't replace a mount point, such as a container's /etc/hosts.
  mv -f "$staged" "$hosts_file" 2>/dev/null || { cat "$staged" >"$hosts_file" && rm -f "$staged"; }
} 9<"${hosts_file%/*}"

refresh() {
  find_sources
  local_addresses=$(hostname -I 2>/dev/null) macs=$(cat macs 2>/dev/null)
  answers=$(for name in $names; do print_answers "$name" & done; wait)

  wait_for_lock 8
  known=$(cat addresses 2>/dev/null) own_address=$(cat own-address 2>/dev/null)
  addresses=$(for name in $names; do
    if [ "$name" = "$own_name" ]; then choose_own_address; else choose_address "$name"; fi | keep_usable | sed "s/^/$name /"
  done)
  write_hosts_file "$addresses" || return 1
  save macs "$(learn_macs | sort)"
  save addresses "$addresses" || return 0
  echo "the addresses are now: $(echo "$addresses" | paste -s -d , -)"

  # These programs resolve names only when they read their configuration.
  # shellcheck disable=SC2086 # here and below: lists of words
  [ -z "$readers" ] || systemctl try-reload-or-restart --no-block $readers 2>/dev/null
  address=$(address_in "$addresses" "$own_name")
  is_local "$address" && save own-address "$address" || return 0
  # The sockets of running instances are bound to the old address.
  if [ -n "$own_address" ] && [ -n "$units" ]; then
    # shellcheck disable=SC2086
    systemctl try-restart --no-block $units 2>/dev/null
  fi
  return 0
} 8<.

given=''
case ${1:-${SDTD_NAMES:-refresh}} in
  refresh) refresh ;;
  # A new process each time, which has the present settings and script.
  watch) while sleep 10; do "$0" refresh; done ;;
  load)
    given=$(cat given 2>/dev/null)
    refresh || exit 1
    if [ -n "$given" ] && ! grep -qvxFf addresses given; then rm given; fi
    ;;
  delete) write_hosts_file '' ;;
esac
