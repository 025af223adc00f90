#!/bin/sh
# Written by sdtd; it is overwritten by the next deploy. The unit of an instance runs it as root:
#   track-boots start|stop DATA_FOLDER…
#
# The file `boot` has the ID of the boot in which the instance runs. A stop removes it once the data are on the disk, so a
# file of an earlier boot means that the host lost power or crashed. `power-cut` then tells `sdtd status` of it: the present
# boot, the time of the last write that has survived, and the uptime at which the instance came back.
umask 022
cd "${0%/*}" || exit
action=$1
shift

if [ "$action" = stop ]; then
  for folder; do sync -f "$folder/." || exit; done
  rm -f boot && sync .
  exit
fi

read -r boot </proc/sys/kernel/random/boot_id
if [ -e boot ] && [ "$(cat boot)" != "$boot" ]; then
  last_write=$(timeout 10 find -H boot "$@" -type f -printf '%Ts\n' | sort -n | tail -n 1)
  read -r uptime _ </proc/uptime
  echo "$boot $last_write ${uptime%.*}" >power-cut
fi
echo "$boot" >boot && sync boot .
