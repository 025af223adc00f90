# Prints the host's counters for each line of its input; host_counters.rs reads them. A sample starts one process.
# The caller defines `print_board`, and sets `units`, `state`, `has_pid_files`, and the absolute paths of the data folders as arguments.
# shellcheck shell=sh disable=SC2154,SC2086 # see above; lists of names are split on purpose
exec 2>/dev/null
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"
cgroups=/sys/fs/cgroup
page_size=$(getconf PAGESIZE || echo 4096)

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

# Prints what changes slowly: the devices and free space of the data folders, and the speeds of links.
describe_devices() {
  stat -L -c 'device:%d' "$@"
  stat -f -c 'free:%a %S %b' "$@"
  grep -H '' /sys/class/net/*/speed
  tc qdisc show
}

# A folder that does not exist yet, or that this user may not look into, counts as the nearest one above it.
for folder; do
  while [ -n "$folder" ] && [ ! -e "$folder" ]; do folder=${folder%/*}; done
  shift
  set -- "$@" "${folder:-/}"
done

count=0
while read -r _; do
  [ $((count % 10)) != 0 ] || devices=$(describe_devices "$@")
  [ $((count % 30)) != 0 ] || board=$(print_board)
  count=$((count + 1))
  files='' lines=''
  # Only while a run of sdtd has the cluster's lock: the seconds since it was renewed.
  [ ! -e "$state/lock/owner" ] || lines="lock:$(($(date +%s) - $(stat -c %Y "$state/lock/owner" || echo 0)))"
  for unit in $units; do
    find_processes "$unit"
    lines="$lines
unit:$unit $pids"
    for pid in $pids; do files="$files /proc/$pid/stat /proc/$pid/statm"; done
  done
  counters=$(grep -Hv '^intr' /proc/uptime /proc/stat /proc/meminfo /proc/diskstats \
    /proc/net/dev /sys/class/thermal/thermal_zone0/temp $cgroups/cpu.max $cgroups/cpu.stat \
    $cgroups/cpu/cpu.cfs_quota_us $cgroups/cpu/cpu.cfs_period_us $cgroups/cpuacct/cpuacct.usage $files)
  printf '%s\n' "page:$page_size" "$devices" "$board" "$lines" "$counters" end
done
