# Defines `print_board`, which prints the kernel's hardware health readings; board.rs parses them.
# The caller sets `root` to the root directory of a local host, or else to the empty string, and
# `units_state` to the directory with the units' state.
# shellcheck shell=sh disable=SC2154 # see above

print_board() (
  # Tests put fake kernel files and programs under the root directory of a local host.
  is_local=$root
  [ -d "$root/sys" ] || root=
  sys=$root/sys
  programs=${root:+$root/usr/bin/}

  # Documentation/hwmon/raspberrypi-hwmon.rst. The alarm stays set for two seconds.
  for sensor in "$sys"/class/hwmon/*; do
    if read -r name <"$sensor/name" && [ "$name" = rpi_volt ] &&
      read -r alarm <"$sensor/in0_lcrit_alarm"; then
      echo "board:voltage-alarm $alarm"
    fi
  done
  # The firmware remembers an under-voltage until the next boot. Raspberry Pi's kernels have had no file for that since
  # March 2025, so its tool is asked too; both give the same bits in hexadecimal.
  for file in "$sys"/devices/platform/soc*/*firmware/get_throttled; do
    read -r bits <"$file" && echo "board:throttled $bits"
  done
  if command -v "${programs}vcgencmd" >/dev/null && bits=$(timeout 2 "${programs}vcgencmd" get_throttled); then
    echo "board:throttled ${bits#throttled=}"
  fi
  # The tool may be missing, and needs a device that a dashboard can't open. Older kernels log the word with a hyphen.
  "${programs}dmesg" --notime --level crit,err,warn | awk '
    /Under-?voltage detected/ { alarms++ }
    /I\/O error, dev (mmcblk|sd|nvme)/ { errors++ }
    END { print "board:voltage-alarm " alarms + 0; print "board:disk-errors " errors + 0 }'

  # Documentation/block/stat.rst: the seventh field counts the sectors that were written since the boot.
  read -r uptime _ </proc/uptime
  for file in "$sys"/block/mmcblk[0-9]/stat; do
    read -r _ _ _ _ _ _ sectors _ <"$file" && echo "board:card-written $sectors ${uptime%.*}"
  done
  # Documentation/driver-api/thermal/sysfs-api.rst.
  read -r heat <"$sys/class/thermal/thermal_zone0/temp" && echo "board:millidegrees $heat"

  # Use the last field, the superblock options. The per-mount options would be read-only for every
  # service with `ProtectSystem=`.
  awk '$5 == "/" { options = $NF } END { print "board:root " options }' "$root/proc/self/mountinfo"

  # Documentation/admin-guide/ext4.rst. Errors of other file systems and of the block layer appear
  # only in the kernel log.
  for disk in "$sys"/fs/ext4/*; do
    case ${disk##*/} in loop*) continue ;; esac
    read -r errors <"$disk/errors_count" && echo "board:disk-errors $errors"
  done

  # Report the power cuts that track-boots.sh has recorded in this boot, for one day. Their age
  # comes from the uptime, since the clock may have been stepped.
  read -r boot </proc/sys/kernel/random/boot_id
  back_at=
  for file in "$units_state"/*/power-cut; do
    if ! read -r noted_boot last_write noted_uptime <"$file" || [ "$noted_boot" != "$boot" ]; then continue; fi
    age=$((${uptime%.*} - noted_uptime))
    if [ "$age" -lt 86400 ]; then
      back_at=$(($(date +%s) - age))
      echo "board:power-cut $last_write $back_at"
    fi
  done
  # What was installed after the cut has lost nothing. The time of birth is 0 where the file system has none.
  for folder in "$units_state"/*; do
    if [ -n "$back_at" ] && [ ! -e "$folder/power-cut" ] && [ "$(stat -c %W "$folder")" -gt "$back_at" ]; then
      echo "board:newer-unit ${folder##*/}"
    fi
  done

  # Skip local hosts and containers, which share the clock of their machine.
  if [ -n "$root" ] || { [ -z "$is_local" ] && [ ! -e /run/systemd/container ]; }; then
    if [ -d "$root/run/systemd/timesync" ]; then
      # systemd-timesyncd.service(8).
      if [ ! -e "$root/run/systemd/timesync/synchronized" ]; then echo "board:synchronized no"; fi
    elif [ -z "$root" ]; then
      echo "board:synchronized $(timeout 2 timedatectl show -p NTPSynchronized --value)"
    fi
  fi
) 2>/dev/null
