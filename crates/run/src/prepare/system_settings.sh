# Prints a line for each setting of the system that harms a cluster. `root` is empty, except in tests.
# shellcheck shell=sh disable=SC2154 # root is set above
export LC_ALL=C
PATH=$PATH:/usr/sbin:/sbin

saves_power() { # interface
  case $(iw dev "$1" get power_save 2>/dev/null || iwconfig "$1" 2>/dev/null) in
    *'Power save: on'* | *'Power Management:on'*) return 0 ;;
  esac
  return 1
}

for folder in "$root"/sys/class/net/*; do
  [ -e "$folder/phy80211" ] || [ -e "$folder/wireless" ] || continue
  read -r link <"$folder/operstate"
  interface=${folder##*/}
  if [ "$link" != up ] || ! saves_power "$interface"; then continue; fi

  # NetworkManager sets power saving at each connection, which would undo a udev rule.
  case $(nmcli -g GENERAL.STATE device show "$interface" 2>/dev/null) in
    '100 '*) echo "wifi network-manager $interface" ;;
    *) echo "wifi udev $interface" ;;
  esac
done

# cat-config prints the file and its drop-ins in the order in which they apply.
if settings=$(systemd-analyze cat-config systemd/journald.conf 2>/dev/null); then
  storage=$(printf '%s\n' "$settings" | sed -n 's/^[[:space:]]*Storage[[:space:]]*=[[:space:]]*\([a-z]*\).*/\1/p' | tail -n 1)
  case ${storage:-auto} in
    volatile | none) echo 'journal volatile' ;;
    auto) [ -d "$root/var/log/journal" ] || echo 'journal volatile' ;;
  esac
fi
