# Injects a drill's fault on a host, and reverts it. $dir stores the active fault, and $id identifies its drill.
# $units is the directory of control scripts, or empty under systemd. $state is the cluster's state directory.
# shellcheck shell=sh disable=SC2154,SC2015 # the caller sets these; `a && b || c` is meant to run c if a or b fails
export LC_ALL=C
PATH=$PATH:/usr/sbin:/sbin
conf=sdtd-drill.conf
# The priority that identifies the drill's routing rules.
pref=29874

unit_pid() { # unit
  if [ -n "$units" ]; then "$units/$1/ctl" pid; return; fi
  p=$(systemctl show --value -p MainPID "$1.service") && [ "${p:-0}" != 0 ] && echo "$p"
}

process_state() { # pid; prints the process's state and start time
  s=$(cat "/proc/$1/stat" 2>/dev/null) || return 1
  s=${s##*) }
  # shellcheck disable=SC2086
  set -- $s
  echo "$1 ${20}"
}

report_processes() { # unit...
  for unit; do
    p=$(unit_pid "$unit") && s=$(process_state "$p") || { p=; s=; }
    echo "@process $unit $p $s"
  done
}

# arm_revert seconds: stores the script on stdin, which reverts the fault, and starts a timer that runs this script
# if the drill does not. Call it before injecting the fault.
arm_revert() {
  if [ -e "$dir" ]; then echo "the fault of another drill is still active: $dir"; return 1; fi
  mkdir -p "${dir%/*}" && mkdir -m 700 "$dir" && echo "$id" >"$dir/id" && cat >"$dir/end" || return 1
  if [ -z "$units" ] && command -v systemd-run >/dev/null; then
    systemd-run --quiet --collect --unit="sdtd-drill-$id" /bin/sh "$dir/end" "$1" 2>&1 || return 1
  else
    setsid /bin/sh "$dir/end" "$1" </dev/null >/dev/null 2>&1 &
  fi
  # Never inject a fault before its timer runs.
  n=0
  until [ -s "$dir/timer" ]; do
    [ $n -lt 100 ] || { echo "the timer that ends the fault does not start"; return 1; }
    sleep 0.1; n=$((n + 1))
  done
}

# claim_revert seconds: sleeps, if a time is given, and then claims the right to revert this drill's fault. Only one
# caller succeeds, because mkdir is atomic.
claim_revert() {
  if [ -n "$1" ]; then echo $$ >"$dir/timer"; sleep "$1"; fi
  [ "$(cat "$dir/id" 2>/dev/null)" = "$id" ] && mkdir "$dir/ending" 2>/dev/null
}

# Reverts the host's active fault, whichever drill has injected it.
revert_fault() {
  [ -e "$dir" ] || return 0
  n=0
  while [ -e "$dir/ending" ] && [ $n -lt 30 ]; do sleep 1; n=$((n + 1)); done
  [ -e "$dir" ] || return 0
  # If an earlier revert has not finished after 30 s, take over its claim.
  rmdir "$dir/ending" 2>/dev/null
  timer=$(cat "$dir/timer" 2>/dev/null)
  if [ -e "$dir/end" ] && ! /bin/sh "$dir/end" </dev/null 2>&1; then echo "@unended"; fi
  # Kill the timer's whole process group, which includes its `sleep`.
  if [ -n "$timer" ]; then kill -- "-$timer" 2>/dev/null; fi
  rm -rf "$dir"
  echo "@lifted"
}

unit_pids() { for unit; do unit_pid "$unit"; done; }

begin_kill() { # unit...; kills them simultaneously
  pids=$(unit_pids "$@")
  # shellcheck disable=SC2086
  [ -n "$pids" ] && kill -KILL $pids
}

end_kill() { # unit...; starts those that no supervisor has restarted
  for unit; do
    if [ -n "$units" ]; then "$units/$unit/ctl" start
    elif ! systemctl is-active --quiet "$unit.service"; then
      systemctl reset-failed "$unit.service" 2>/dev/null
      systemctl start --no-block "$unit.service"
    fi || return 1
  done
}

begin_stop() { # units
  for unit; do
    if [ -n "$units" ]; then "$units/$unit/ctl" stop; else systemctl stop "$unit.service"; fi || return 1
  done
}

end_stop() { end_kill "$@"; }

begin_pause() {
  pids=$(unit_pids "$@")
  # shellcheck disable=SC2086
  [ -n "$pids" ] && kill -STOP $pids
}

end_pause() {
  pids=$(unit_pids "$@")
  # shellcheck disable=SC2086
  if [ -n "$pids" ]; then kill -CONT $pids; fi
}

# Simulates a power cut: kills units, and keeps systemd from restarting them. A real reboot clears the drop-ins in /run.
begin_off() { # unit...
  if [ -z "$units" ]; then
    for unit; do
      d=/run/systemd/system/$unit.service.d
      mkdir -p "$d" && printf '[Service]\nRestart=no\n' >"$d/$conf" || return 1
    done
    systemctl daemon-reload || return 1
  fi
  begin_kill "$@"
}

end_off() {
  if [ -z "$units" ]; then
    for unit; do
      d=/run/systemd/system/$unit.service.d
      rm -f "$d/$conf"; rmdir "$d" 2>/dev/null
    done
    systemctl daemon-reload || return 1
  fi
  end_kill "$@"
}

# begin_cut own-ports peer-ports: drops the traffic of these comma-separated ports. Loopback and all other ports, above
# all SSH, keep working.
begin_cut() {
  if command -v nft >/dev/null && nft -f - 2>/dev/null <<RULES
table inet sdtd_drill {
  chain input {
    type filter hook input priority -300; policy accept;
    iifname "lo" accept
    tcp dport { $1 } counter drop
    tcp sport { $2 } counter drop
  }
  chain output {
    type filter hook output priority -300; policy accept;
    oifname "lo" accept
    tcp dport { $2 } counter drop
    tcp sport { $1 } counter drop
  }
}
RULES
  then return 0; fi
  # Without nftables, blackhole the services' outgoing packets, which breaks their connections in both directions.
  # TCP is given by its number, 6, because a minimal system has no /etc/protocols.
  for port in $(echo "$1" | tr , ' '); do change_ip_rules add ipproto 6 sport "$port" blackhole || return 1; done
  for port in $(echo "$2" | tr , ' '); do change_ip_rules add ipproto 6 dport "$port" blackhole || return 1; done
}

change_ip_rules() { # verb selector...; for both IPv6 and IPv4
  verb=$1; shift
  ip -6 rule "$verb" pref "$pref" "$@" 2>/dev/null
  ip rule "$verb" pref "$pref" "$@" 2>&1
}

end_cut() {
  if command -v nft >/dev/null; then nft delete table inet sdtd_drill 2>/dev/null; fi
  while ip -6 rule del pref "$pref" 2>/dev/null; do :; done
  while ip rule del pref "$pref" 2>/dev/null; do :; done
}

device_numbers() { for p; do stat -c %d "$p" 2>/dev/null; done; }

# find_dedicated_disk instance: prints the instance's first data directory on a disk that the system does not use.
find_dedicated_disk() {
  system_devices=" $(device_numbers / /boot /etc /usr /var /var/lib /var/log /var/tmp /tmp /run /home /root "$state" |
    tr '\n' ' ')"
  while read -r instance folder; do
    [ "$instance" = "$1" ] && d=$(device_numbers "$folder") && [ -n "$d" ] || continue
    case "$system_devices" in *" $d "*) continue ;; esac
    echo "$folder"
    return
  done <"$state/held"
  return 1
} 2>/dev/null

free_kib() { # directory
  # shellcheck disable=SC2046
  set -- $(df -Pk "$1" | tail -n 1)
  echo "$4"
}

report_free_space() {
  if [ -e "$dir/disk" ]; then echo "@left $(free_kib "$(cat "$dir/disk")")"; fi
}

# Allocates all free space, repeatedly, to an unlinked file. The space is released as soon as this process ends,
# even by a signal or a power cut.
keep_disk_full() { # directory
  # The name is random, because the service owns the directory and could plant a symlink at a predictable name.
  read -r name </proc/sys/kernel/random/uuid
  exec 9>>"$1/.sdtd-drill-$name" && rm "$1/.sdtd-drill-$name" || return 1
  echo $$ >"$dir/holder"
  while [ "$(cat "$dir/id" 2>/dev/null)" = "$id" ]; do
    kib=$(free_kib "$1")
    if [ "$kib" -gt 0 ]; then
      # fallocate is instant. If it fails, write zeros into the remaining space.
      fallocate -o "$(stat -L -c %s /proc/self/fd/9)" -l "${kib}k" /proc/self/fd/9 ||
        dd if=/dev/zero bs=4k count="$((kib / 4 + 1))" >&9
    fi
    sleep 0.2
  done
}

# begin_disk instance unit. Without fallocate, a large disk is refused: writing it full would be slow and wear it out.
begin_disk() {
  folder=$(find_dedicated_disk "$1") || { echo "the data of $1 are not on a separate disk"; return 1; }
  kib=$(free_kib "$folder")
  if [ "$kib" -gt 4194304 ] && ! command -v fallocate >/dev/null; then
    echo "$folder: fallocate is missing, and $kib KiB are too many to write without it"; return 1
  fi
  echo "$folder" >"$dir/disk"
  if [ -z "$units" ] && command -v systemd-run >/dev/null; then
    systemd-run --quiet --collect --unit="sdtd-drill-$id-disk" /bin/sh "$dir/end" hold "$folder" 2>&1 || return 1
  else
    setsid /bin/sh "$dir/end" hold "$folder" </dev/null >/dev/null 2>&1 &
  fi
  n=0
  until [ -s "$dir/holder" ] && [ "$(free_kib "$folder")" = 0 ]; do
    [ $n -lt 100 ] || { echo "$folder does not fill up"; return 1; }
    sleep 0.2; n=$((n + 1))
  done
}

end_disk() { # instance unit
  holder=$(cat "$dir/holder" 2>/dev/null)
  if [ -n "$holder" ]; then kill -KILL -- "-$holder" 2>/dev/null; fi
  shift
  end_kill "$@"
}
