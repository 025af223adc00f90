# Prints the host's counters once per line of stdin, or just once if `is_once` is set;
# host_counters.rs parses them. Each sample forks
# one process.
# The caller defines `print_board` and `print_deadlines`, sets `units`, `state` and `has_pid_files`, and passes the
# absolute paths of the data folders as arguments.
# shellcheck shell=sh disable=SC2154,SC2086 # see above; lists of names are split on purpose
exec 2>/dev/null
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
cgroups=/sys/fs/cgroup
page_size=4096
[ -n "$is_once" ] || page_size=$(getconf PAGESIZE || echo 4096)

# Sets `pids` to the processes of a unit.
find_processes() {
  pids=
  if [ -n "$has_pid_files" ]; then
    read -r pids _ <"$state/units/$1/pid"
    return
  fi
  for root in $cgroups $cgroups/systemd; do
    while read -r pid; do pids="$pids $pid"; done <"$root/system.slice/$1.service/cgroup.procs"
  done
}

# Prints the slowly changing values: the data folders' devices and free space, and link speeds.
describe_devices() {
  stat -f -c 'free:%a %S %b' "$@"
  if [ -n "$is_once" ]; then return; fi
  stat -L -c 'device:%d' "$@"
  grep -H '' /sys/class/net/*/speed
  tc qdisc show
}

# Replace a folder that is missing or inaccessible with its nearest existing ancestor.
for folder; do
  while [ -n "$folder" ] && [ ! -e "$folder" ]; do folder=${folder%/*}; done
  shift
  set -- "$@" "${folder:-/}"
done

count=0
while [ -n "$is_once" ] || read -r _; do
  if [ $((count % 10)) = 0 ]; then devices=$(describe_devices "$@"); fi
  if [ $((count % 30)) = 0 ]; then board=$(print_board); fi
  if [ $((count % 5)) = 0 ]; then deadlines=$(print_deadlines); fi
  count=$((count + 1))
  files='' lines=''
  # While a run of sdtd holds the cluster's lock, report the seconds since its last renewal, and its owner.
  if [ -e "$state/lock/owner" ]; then
    lines="lock:$(($(date +%s) - $(stat -c %Y "$state/lock/owner" || echo 0))) $(head -n 1 "$state/lock/owner" | head -c 1024)"
  fi
  for unit in $units; do
    find_processes "$unit"
    lines="$lines
unit:$unit $pids"
    for pid in $pids; do files="$files /proc/$pid/stat /proc/$pid/statm /proc/$pid/io"; done
  done
  counters=$(grep -Hv -e '^intr' -e '^[rw]char' -e '^sysc' /proc/uptime /proc/stat /proc/meminfo /proc/diskstats \
    /proc/net/dev /sys/class/thermal/thermal_zone0/temp $cgroups/cpu.max $cgroups/cpu.stat \
    $cgroups/cpu/cpu.cfs_quota_us $cgroups/cpu/cpu.cfs_period_us $cgroups/cpuacct/cpuacct.usage $files)
  printf '%s\n' "page:$page_size" "$devices" "$board" "$deadlines" "$lines" "$counters" end
  if [ -n "$is_once" ]; then break; fi
done
