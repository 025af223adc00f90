# The virtual board: a node that is a whole emulated machine, as close to a Raspberry Pi as Debian and qemu allow.
# `lab` sources this file. The board is made like any other node, and its root is then copied into a disk image.
# shellcheck shell=bash disable=SC2034 # `lab` uses these variables too

# `board` has the core of a Pi 5, and pages of 16 KiB. `board4` has that of a Pi 4: ARMv8.0, which lacks such pages.
declare -A BOARD_CPU=([board]=cortex-a76 [board4]=cortex-a72)
declare -A BOARD_KERNEL=([board]=linux-image-arm64-16k [board4]=linux-image-arm64)
# Raspberry Pi OS also has timesyncd, which restores the last known time at boot.
BOARD_PACKAGES=initramfs-tools,udev,kmod,systemd-timesyncd
BOARD_MEMORY_MB=4096
# The firmware of a Raspberry Pi adds `cgroup_disable=memory` too.
BOARD_KERNEL_OPTIONS='root=/dev/vda rw console=ttyAMA0 cgroup_disable=memory fsck.repair=yes quiet'
# These only speed up emulation: without address space randomization, qemu reuses its translations for each new process.
BOARD_KERNEL_OPTIONS+=' norandmaps mitigations=off init_on_alloc=0 transparent_hugepage=never'

is_board() { [[ $(node_arch "$1") == board* ]]; } # NODE

need_board_tools() {
  command -v qemu-system-aarch64 >/dev/null || install_packages qemu-system-arm
  [[ -c /dev/net/tun ]] || skip "the kernel has no tap devices, which connect a board"
}

# Runs before debootstrap. An initramfs with all of the usual drivers takes many minutes to build under emulation.
configure_board_initramfs() { # DIR
  mkdir -p "$1/etc/initramfs-tools/conf.d" "$1/usr/share/initramfs-tools/modules.d"
  printf '%s\n' MODULES=list COMPRESS=gzip COMPRESSLEVEL=1 RESUME=none FSTYPE=ext4 \
    >"$1/etc/initramfs-tools/conf.d/lab"
  printf '%s\n' virtio_pci virtio_blk ext4 >"$1/usr/share/initramfs-tools/modules.d/lab"
}

make_board_disk() { # NODE
  local root=$HOSTS/$1/root
  printf '[Match]\nDriver=virtio_net\n[Link]\nName=host0\n' >"$root/etc/systemd/network/10-host0.link"
  echo '/dev/vda / ext4 defaults,noatime 0 1' >"$root/etc/fstab"
  ln -sf /dev/null "$root/etc/systemd/system/serial-getty@.service"
  write_hosts "$1"
  truncate -s "$DISK_SIZE" "$HOSTS/$1/board.img"
  mkfs.ext4 -q -E assume_storage_prezeroed=1 -d "$root" "$HOSTS/$1/board.img"
}

start_board() { # NODE
  local d=$HOSTS/$1 mac cpu
  cpu=${BOARD_CPU[$(node_arch "$1")]}
  printf -v mac '02:73:64:74:65:%02x' "$(address "$1" | cut -d. -f4)"
  ip tuntap add "vb-$1" mode tap
  ip link set "vb-$1" master "$BRIDGE" up
  # qemu always has a real-time clock, so it starts in 1970 as one without a battery.
  # With -icount, a busy board's clock advances by 2 ns for each instruction. Otherwise timeouts in systemd and the
  # services would expire, since emulation is far slower than any real board.
  (
    spawn "$1" "$1" qemu-system-aarch64 -nodefaults -display none -serial stdio \
      -machine virt,gic-version=3 -cpu "$cpu" -smp 1 -icount shift=1 -m "$BOARD_MEMORY_MB" -rtc base=1970-01-02 \
      -kernel "$d"/root/boot/vmlinuz-* -initrd "$d"/root/boot/initrd.img-* -append "$BOARD_KERNEL_OPTIONS" \
      -drive "file=$d/board.img,format=raw,if=virtio,discard=unmap" -device virtio-rng-pci \
      -netdev "tap,id=link,ifname=vb-$1,script=no,downscript=no" -device "virtio-net-pci,netdev=link,mac=$mac,romfile="
  ) >"$d/console.log" 2>&1 9>&- </dev/null &
}

# The board's disk can't be read from outside while it runs, so its logs come over SSH.
save_board_logs() { # NODE FOLDER
  cp "$HOSTS/$1/console.log" "$2"
  answers "$1" || return 0
  ssh -F "$LAB/ssh_config" "$1" sudo journalctl --no-pager --quiet >"$2/journal.log" </dev/null || true
  { ssh -F "$LAB/ssh_config" "$1" sudo tar -C /var/log --exclude ./journal -c . </dev/null || true; } |
    tar -C "$2" --no-same-owner -x
}
