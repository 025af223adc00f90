# Admits the operator's machine at `own` to this host's firewall, unless the SSH connection comes from another machine.
# With an empty `file`, it only says whether it would. The argument is $SSH_CONNECTION.
# shellcheck shell=sh disable=SC2154 # `own`, `file` and `script` are set above
PATH=$PATH:/usr/sbin:/sbin
source=${1%% *}
source=${source%\%*}

find_mac() { # address
  ip neigh show to "$1" 2>/dev/null | sed -n 's/.* lladdr \([0-9a-f:]\{17\}\) .*/\1/p' | head -n 1
}

# Clients use IPv4. If SSH does not, the machine sends a datagram, by which this host learns its MAC address.
case $source in *:*) echo '@sdtd greet' && read -r _ && sleep 0.2 ;; esac
mac=$(find_mac "$own")
if [ "$source" != "$own" ] && { [ -z "$mac" ] || [ "$mac" != "$(find_mac "$source")" ]; }; then
  echo "@sdtd source $source"
  exit
fi

# Entries that have ended stay for their established connections, until newer ones push them out.
if [ -n "$file" ] && [ -d "${file%/*}" ]; then
  umask 022
  { grep -sv "^$own " "$file" | tail -n 63; echo "$own ${mac:--} $(date +%s)"; } >"$file.$$" &&
    sync "$file.$$" && mv "$file.$$" "$file" && sync "${file%/*}" || exit
  [ ! -x "$script" ] || "$script" load || exit
fi
echo '@sdtd admitted'
