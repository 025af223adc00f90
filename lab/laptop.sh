# `lab laptop`: this machine as a laptop in the lab's network, which finds pi1.local by mDNS. `lab` sources this file.
# The machine's own name resolution stays as it is: only the command sees the laptop's, in a mount namespace.
# shellcheck shell=bash

LAPTOP=$HOSTS/.laptop
LAPTOP_NSS=$LAB/base-nss-mdns # named so that `base --rm` removes it too

# The NSS module must fit this machine's libc. Installing its package would also start an Avahi on all interfaces.
fetch_nss_mdns() {
  [[ ! -d $LAPTOP_NSS ]] || return 0
  local part=$LAPTOP_NSS.part
  rm -rf "$part"
  mkdir -p "$part/lib"
  (cd "$part" && apt-get -qq -o APT::Sandbox::User=root download libnss-mdns) >&2 9>&- ||
    skip "apt-get could not download libnss-mdns"
  dpkg-deb --extract "$part"/*.deb "$part/files"
  find "$part/files" -name 'libnss_mdns4.so.2' -exec cp {} "$part/lib" \;
  mv "$part/lib" "$LAPTOP_NSS"
  rm -rf "$part"
}

# Starts the base's Avahi in a network namespace whose only link is to the bridge, so that no query leaves the lab.
start_laptop_avahi() {
  local base i
  base=$(base_dir "$(native_arch)" "$DEFAULT_RELEASE")
  make_base "$(native_arch)" "$DEFAULT_RELEASE" >&2
  rm -rf "$LAPTOP"
  mkdir -p "$LAPTOP"/{etc,run/avahi-daemon}
  printf '[server]\nenable-dbus=no\nuse-ipv6=no\n[publish]\ndisable-publishing=yes\n' >"$LAPTOP/run/avahi.conf"
  # With mdns.allow, the module does not first ask this machine's DNS server whether it has a zone `local`.
  echo .local >"$LAPTOP/etc/mdns.allow"
  { grep -v '^hosts:' /etc/nsswitch.conf; echo 'hosts: files mdns4 [NOTFOUND=return] dns'; } >"$LAPTOP/etc/nsswitch.conf"
  # In a container these are mount points, which an overlay does not show.
  cp -L /etc/hosts /etc/resolv.conf "$LAPTOP/etc"

  ip link del vb-laptop 2>/dev/null || true
  make_groups keepers
  (
    spawn keepers laptop unshare --net --mount sh -ec "
      ip link add host0 type veth peer name vb-laptop netns $$
      ip address add $NET.253/24 dev host0
      ip link set host0 up
      mount --bind $LAPTOP/run $base/run
      mount -t proc proc $base/proc
      exec chroot $base avahi-daemon --file /run/avahi.conf --no-drop-root --no-chroot --no-rlimits"
  ) >"$LAPTOP/avahi.log" 2>&1 9>&- </dev/null &
  for ((i = 0; i < 100; i++)); do
    [[ ! -S $LAPTOP/run/avahi-daemon/socket ]] || break
    sleep 0.1
  done
  ((i < 100)) || fail "the laptop's Avahi does not start: $(tail -n 3 "$LAPTOP/avahi.log")"
  ip link set vb-laptop master "$BRIDGE" up
  for ((i = 0; i < 100; i++)); do
    ! grep -q 'relevant interface host0' "$LAPTOP/avahi.log" || break
    sleep 0.1
  done
  touch "$LAPTOP/whole"
}

is_laptop_ready() { node_pid laptop >/dev/null && [[ -e $LAPTOP/whole ]]; }

cmd_laptop() {
  (($#)) || misuse "laptop takes a command"
  [[ -e $LAB/nodes ]] || fail "the lab is down"
  if ! is_laptop_ready; then
    can_run
    take_lock
    fetch_nss_mdns
    is_laptop_ready || start_laptop_avahi
    exec 9>&-
  fi

  if [[ -n $CALLER_LC_ALL ]]; then LC_ALL=$CALLER_LC_ALL; else unset LC_ALL; fi
  mkdir -p /run/avahi-daemon
  LD_LIBRARY_PATH=$LAPTOP_NSS${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH} exec unshare --mount sh -ec "
    mount -t overlay -o lowerdir=$LAPTOP/etc:/etc laptop /etc
    mount --bind $LAPTOP/run/avahi-daemon /run/avahi-daemon
    exec \"\$@\"" laptop "$@"
}
