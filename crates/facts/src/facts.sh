# Collects a host's facts in one round trip. The request is in the variables above; each list has one item per line.
# Each fact is a line of tab-separated fields. Nothing that a service controls may begin a line: the lines of a file's
# content are prefixed with `|`, and a symlink's target ends at a NUL, the one byte that it can't contain. A tool's
# unparsed output is framed by the lines `raw`, which also lists the tool's arguments, and `end-raw`.
# On a small board every fork costs milliseconds, also a pipeline's subshell. So each tool is called once for all items,
# and its output is parsed on the operator's machine wherever possible.
# shellcheck shell=sh disable=SC2154 # the request's variables are set above
export LC_ALL=C
set -f
nl='
'
IFS=$nl
say() {
  for field; do case $field in *"$nl"*) return 0 ;; esac; done
  printf '%s' "$1"; shift; [ $# -eq 0 ] || printf '\t%s' "$@"; printf '\n'
}

say begin 1
read -r name </proc/sys/kernel/hostname; say hostname "$name"
[ -r /etc/machine-id ] && read -r id </etc/machine-id && say machine "$id"
# The dynamic loader identifies the userland's architecture. With several loaders or none, ask dpkg or getconf.
userland='' bits=''
for l in amd64=/lib64/ld-linux-x86-64.so.2 arm64=/lib/ld-linux-aarch64.so.1 armhf=/lib/ld-linux-armhf.so.3; do
  if [ -e "${l#*=}" ]; then userland=$userland${l%%=*}; fi
done
case $userland in
  amd64|arm64|armhf) ;;
  *) if command -v dpkg >/dev/null; then userland=$(dpkg --print-architecture)
    else bits=$(getconf LONG_BIT 2>/dev/null); userland=''; fi ;;
esac
arch=''
if [ -r /proc/sys/kernel/arch ]; then read -r arch </proc/sys/kernel/arch; fi
say kernel "${arch:-$(uname -m)}" "$bits" "$userland"
os='' release='' ubuntu=''
if [ -r /etc/os-release ]; then
  while IFS='=' read -r k v; do
    v=${v#[\"\']}; v=${v%[\"\']}
    case $k in PRETTY_NAME) os=$v ;; VERSION_CODENAME) release=$v ;; UBUNTU_CODENAME) ubuntu=$v ;; esac
  done </etc/os-release
fi
# An Ubuntu derivative has its own codename, but uses Ubuntu's packages.
say release "${ubuntu:-$release}"
say os "${os:-$(uname -sr)}"
while IFS=' ' read -r k v _; do [ "$k" = MemTotal: ] && say memory "$v" && break; done </proc/meminfo
while IFS=' ' read -r k v _; do [ "$k" = KernelPageSize: ] && say page "$v" && break; done 2>/dev/null </proc/self/smaps
cpus=0
if IFS= read -r online 2>/dev/null </sys/devices/system/cpu/online; then # as in 0-3,6
  while [ -n "$online" ]; do
    r=${online%%,*}; cpus=$((cpus + ${r#*-} - ${r%-*} + 1))
    case $online in *,*) online=${online#*,} ;; *) online='' ;; esac
  done
else cpus=$(getconf _NPROCESSORS_ONLN 2>/dev/null || echo 1); fi
say cpus "$cpus"
while IFS="	 " read -r k _ v _; do [ "$k" = Uid: ] && break; done </proc/self/status
uid=$v
if [ "$uid" = 0 ]; then say user root; else say user "$(id -un)"; fi
if [ -d /run/systemd/system ] && [ -z "$pidfiles" ]; then
  systemd=yes
  say systemd yes
fi

# shellcheck disable=SC2086 # here and below: lists are split at newlines
if [ -n "$disks" ]; then
  existing=''
  for d in $disks; do
    while [ ! -e "$d" ] && [ "$d" != / ]; do d=${d%/*}; [ -n "$d" ] || d=/; done
    existing=$existing$d$nl
  done
  say raw disks $disks
  df -Pk $existing 2>/dev/null
  say end-raw
fi

for d in $sizes; do
  kib=$(timeout 10 du -sk "$d/" 2>/dev/null | cut -f 1)
  if [ -n "$kib" ]; then say size "$d" "$kib"; fi
done

# shellcheck disable=SC2086
if [ -n "$users" ]; then say raw users; getent passwd $users 2>/dev/null; say end-raw; fi

# One call resolves all host names. If a name fails, each is resolved separately and concurrently. The host's own name
# is included, because sudo resolves it on every call; unlike sudo, these lookups time out after 3 s.
# shellcheck disable=SC2086
if command -v getent >/dev/null; then
  say looks-up yes
  names=$name$nl$names
  say raw names $names
  timeout 3 getent ahostsv4 $names 2>/dev/null
  lookup_status=$?
  say end-raw
  if [ "$lookup_status" != 0 ]; then
    for n in $names; do
      { a=$(timeout 3 getent ahostsv4 "$n" 2>/dev/null) && printf 'resolves\t%s\t%s\n' "$n" "${a%%[!0-9.]*}"; } &
    done
    wait
  fi
fi
# Succeeds if root must read a path through `enter`, because a service may control one of the path's ancestors. The test
# is conservative, and starts no process.
needs_guarded_read() {
  above=${1%/*}
  while [ "$uid" = 0 ] && [ -n "$above" ]; do
    # shellcheck disable=SC3067 # all our shells know -O
    if [ ! -O "$above" ] || [ -L "$above" ]; then return 0; fi
    above=${above%/*}
  done
  return 1
}

# The mtime of /proc/self/ is the start of the process that reads it, so `stat` also reports the current time.
existing=/proc/self/$nl texts='' folders='' guarded_files=''
for p in $paths; do
  [ -L "$p" ] || [ -e "$p" ] || continue
  existing=$existing$p$nl
  if [ -L "$p" ]; then continue; fi
  if [ -d "$p" ]; then folders=$folders$p$nl; fi
  if [ -f "$p" ] && [ -s "$p" ] && [ -r "$p" ]; then
    if needs_guarded_read "$p"; then guarded_files=$guarded_files$p$nl; else texts=$texts$p$nl; fi
  fi
done
linked=''
for p in $shared_files; do
  [ -f "$p" ] || continue
  if [ -L "$p" ]; then linked=$linked$p$nl; else existing=$existing$p$nl; fi
  if [ -s "$p" ] && [ -r "$p" ]; then texts=$texts$p$nl; fi
done
# The records and ledgers of all clusters that are on this host.
set +f
for p in "${state%/*}"/*/record.json "${state%/*}"/*/ledger; do
  if [ -f "$p" ] && [ -r "$p" ]; then existing=$existing$p$nl texts=$texts$p$nl; fi
done
set -f
# awk reads swappiness: a numeric sysctl must be read with a single read(2), and the shell's `read` goes byte by byte.
if [ -r /proc/sys/vm/swappiness ]; then texts=/proc/sys/vm/swappiness$nl/proc/swaps$nl$texts; fi
if [ -r /proc/net/fib_trie ]; then texts=/proc/net/fib_trie$nl/proc/net/arp$nl$texts; fi
# shellcheck disable=SC2086
QUOTING_STYLE=literal stat --printf 'path\t%n\t%f\t%U\t%s\t%Y\t%N\0\n' $existing 2>/dev/null
# shellcheck disable=SC2086
if [ -n "$linked" ]; then stat -L --printf 'path\t%n\t%f\t%U\t%s\t%Y\t%N\0\n' $linked 2>/dev/null; fi

set +f
is_empty() { # directory; lost+found is ignored, because a new file system has it
  for f in "$1"/* "$1"/.[!.]* "$1"/..?*; do
    if [ "${f##*/}" = lost+found ]; then continue; fi
    if [ -e "$f" ] || [ -L "$f" ]; then return 1; fi
  done
}
for d in $folders; do
  if is_empty "$d"; then say empty "$d"; fi
done
for d in "$store"/*; do [ -d "$d" ] && say store "${d##*/}"; done
# Collect the unit files and control scripts of other clusters. awk searches them for the packages that they use.
others=''
for f in "${state%/*}"/*/units/*/ctl; do
  case $f in "$state"/*) ;; *) if [ -r "$f" ]; then others=$others$f$nl; fi ;; esac
done
if [ -n "$systemd" ]; then
  for f in /etc/systemd/system/*.service; do
    unit_file=${f##*/}
    case $nl$units$nl in *"$nl${unit_file%.service}$nl"*) continue ;; esac
    if [ -f "$f" ]; then others=$others$f$nl; fi
  done
fi
set -f
# A file may have been removed with another cluster by now. awk's main loop would abort on it, so use getline.
# shellcheck disable=SC2086
[ -z "$texts$others" ] || store=$store/ awk -v limit="$max_file_bytes" 'BEGIN {
    for (i = 1; i < ARGC; i++) {
      file = ARGV[i]
      if (file == "others") { others = 1; continue }
      for (n = bytes = 0; (getline line <file) > 0; n++) {
        if (others) print_trees(line)
        else if (file == "/proc/sys/vm/swappiness") print "swappiness\t" line
        else if (file == "/proc/net/fib_trie") {
          # The line before this one has the address.
          if (line ~ /32 host LOCAL/) print "address\t" word[2]
          split(line, word, " ")
        }
        else if (file == "/proc/net/arp") { if (split(line, word, " ") == 6 && word[3] != "0x0") print "mac\t" word[1] "\t" word[4] }
        else if (file == "/proc/swaps") { if (n == 1) print "swap\tyes" }
        else if ((bytes += length(line) + 2) > limit) { print "oversized\t" file; break }
        else { if (n == 0) print "text\t" file; print "|" line }
      }
      close(file)
    }
  }
  function print_trees(line, at) {
    while (at = index(line, ENVIRON["store"])) {
      line = substr(line, at + length(ENVIRON["store"]))
      if (match(line, /^[^\/"\047 ]+/)) print "used\t" substr(line, 1, RLENGTH)
    }
  }' $texts others $others 2>/dev/null
for p in $guarded_files; do
  (enter "${p%/*}" && read_here "${p##*/}") 2>/dev/null |
    file=$p awk -v limit="$max_service_file_bytes" '
      (bytes += length($0) + 2) > limit { print "oversized\t" ENVIRON["file"]; exit }
      NR == 1 { print "text\t" ENVIRON["file"] } { print "|" $0 }'
done
for m in $markers; do
  # No package counts as installed until an interrupted installation is complete (steps.sh).
  case $m in /var/lib/dpkg/*) if [ -e "$state/installing" ]; then continue; fi ;; esac
  [ -e "$m" ] && say marker "$m"
done
for p in $keys; do
  if [ ! -f "$p" ] || [ ! -r "$p" ]; then continue; fi
  (enter "${p%/*}" && read_here "${p##*/}") 2>/dev/null | tr '\0' '?' |
    awk '/[?]/ { torn = 1 } /^-----BEGIN .*KEY/ { key = 1 } { last = $0 }
      END { exit torn || !key || last != "-----END CERTIFICATE-----" }' || say damaged "$p"
done

# Reports a process's uptime in seconds and its anonymous memory. The kernel's start time is in units of 10 ms.
# The process counts as frozen if a signal has stopped it or one of its children: the main process may be a supervisor.
report_process() { # pid
  { IFS= read -r stat <"/proc/$1/stat"; } 2>/dev/null || return 0
  IFS=' ' read -r up _ </proc/uptime
  IFS=' ' read -r _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ _ started _ <<END
${stat##*) }
END
  anon=0
  while IFS="	 " read -r k v _; do [ "$k" = RssAnon: ] && anon=$v && break; done <"/proc/$1/status" 2>/dev/null
  say process "$1" "$(( ${up%%.*} - started / 100 ))" "$anon"
  children=''
  { IFS= read -r children <"/proc/$1/task/$1/children"; } 2>/dev/null
  children="$1 $children"
  while [ -n "$children" ]; do
    { IFS= read -r stat <"/proc/${children%% *}/stat"; } 2>/dev/null && case ${stat##*) } in T*) say frozen "$1" ;; esac
    children=${children#* }
  done
}

has_stopped_unit=''
report_unit() { # name state pid restarts enabled
  running=''
  if [ "$3" = 0 ]; then has_stopped_unit=yes; fi
  { while IFS= read -r w; do running="$running$w "; done <"$state/units/$1/running"; } 2>/dev/null
  say unit "$@" "$running"
  if [ "$3" != 0 ]; then report_process "$3"; fi
}

# Reports the listening TCP ports, but only if a unit is not running: its port may be taken when it is to start.
report_listeners() {
  [ -n "$has_stopped_unit" ] || return 0
  if command -v ss >/dev/null 2>&1; then
    ss -Hltnp 2>/dev/null | while IFS=' ' read -r _ _ _ local _ who; do say listen "$local" "$who"; done
  else
    for f in /proc/net/tcp /proc/net/tcp6; do
      while IFS=' ' read -r _ local _ st _; do [ "$st" = 0A ] && say listen-hex "$local"; done <"$f" 2>/dev/null
    done
  fi
}

if [ -z "$units" ]; then :
elif [ -n "$systemd" ]; then
  names=''
  for u in $units; do names=$names$u.service$nl; done
  flush_unit() {
    if [ -z "$u" ]; then return 0; fi
    # systemd caches UnitFileState, and still reports `enabled` after the symlink in multi-user.target.wants is lost.
    if [ "${enabled:-}" = enabled ] && [ -f "/etc/systemd/system/$u.service" ] &&
      [ ! -L "/etc/systemd/system/multi-user.target.wants/$u.service" ]; then
      enabled=disabled
    fi
    report_unit "$u" "$active" "${pid:-0}" "${restarts:-0}" "${enabled:--}"
    u=''
  }
  # systemctl prints one block of properties per unit, with an empty line between blocks.
  # shellcheck disable=SC2086
  systemctl show -p Id,MainPID,ActiveState,UnitFileState,NRestarts $names 2>/dev/null | {
    u=''
    while IFS='=' read -r k v; do
      case $k in
        Id) u=${v%.service} ;;
        MainPID) pid=$v ;;
        ActiveState) active=$v ;;
        NRestarts) restarts=$v ;;
        UnitFileState) enabled=$v ;;
        '') flush_unit ;;
      esac
    done
    flush_unit
    report_listeners
  }
else
  for u in $units; do
    [ -x "$state/units/$u/ctl" ] || { has_stopped_unit=yes; continue; }
    pid=$("$state/units/$u/ctl" pid 2>/dev/null)
    if [ -n "$pid" ]; then report_unit "$u" active "$pid" 0 enabled; else report_unit "$u" inactive 0 0 enabled; fi
  done
  report_listeners
fi

say end
