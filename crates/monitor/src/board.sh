# Defines `print_board`, which prints what the kernel says about the health of the machine; board.rs reads it.
# The caller sets `root`: the folder of a local host, and else nothing; and `units_state`: the folder of the units' state.
# shellcheck shell=sh disable=SC2154 # see above

print_board() (
  # Tests put the kernel's files below the folder of a local host.
  is_local=$root
  [ -d "$root/sys" ] || root=
  sys=$root/sys

  # Documentation/hwmon/raspberrypi-hwmon.rst. It stays set for two seconds.
  for sensor in "$sys"/class/hwmon/*; do
    read -r name <"$sensor/name" && [ "$name" = rpi_volt ] &&
      read -r alarm <"$sensor/in0_lcrit_alarm" && echo "board:voltage-alarm $alarm"
  done
  # Raspberry Pi's kernels: the bits of `vcgencmd get_throttled`, in hexadecimal.
  for file in "$sys"/devices/platform/soc*/*firmware/get_throttled; do
    read -r bits <"$file" && echo "board:throttled $bits"
  done
  # Documentation/driver-api/thermal/sysfs-api.rst.
  read -r heat <"$sys/class/thermal/thermal_zone0/temp" && echo "board:millidegrees $heat"

  # The last field has the options of the file system itself. Those of the mount would be read-only
  # for every service with `ProtectSystem=`.
  while read -r _ _ _ _ place rest; do
    [ "$place" != / ] || options=${rest##* }
  done <"$root/proc/self/mountinfo"
  echo "board:root $options"

  # Documentation/admin-guide/ext4.rst. Other file systems, and errors below them, are only in the log.
  for disk in "$sys"/fs/ext4/*; do
    case ${disk##*/} in loop*) continue ;; esac
    read -r errors <"$disk/errors_count" && echo "board:disk-errors $errors"
  done
  [ -n "$root" ] || echo "board:disk-errors $(dmesg | grep -cE 'I/O error, dev (mmcblk|sd|nvme)')"

  # What track-boots.sh has noted in this boot, for a day. The clock may have been set since, so the uptime counts.
  read -r boot </proc/sys/kernel/random/boot_id
  read -r uptime _ </proc/uptime
  for file in "$units_state"/*/power-cut; do
    if ! read -r noted_boot last_write noted_uptime <"$file" || [ "$noted_boot" != "$boot" ]; then continue; fi
    age=$((${uptime%.*} - noted_uptime))
    if [ "$age" -lt 86400 ]; then echo "board:power-cut $last_write $(($(date +%s) - age))"; fi
  done

  # Local hosts and containers have the clock of their machine.
  if [ -n "$root" ] || { [ -z "$is_local" ] && [ ! -e /run/systemd/container ]; }; then
    if [ -d "$root/run/systemd/timesync" ]; then
      # systemd-timesyncd.service(8).
      [ -e "$root/run/systemd/timesync/synchronized" ] || echo "board:synchronized no"
    elif [ -z "$root" ]; then
      echo "board:synchronized $(timeout 2 timedatectl show -p NTPSynchronized --value)"
    fi
  fi
) 2>/dev/null
