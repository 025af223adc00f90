# shellcheck shell=sh
# Durability across power cuts. Steps note the directories that they change, and `sync_changes` flushes them together:
# each flush is slow on an SD card, and one syncfs(2) covers any number of files.
nl='
'
unsynced=''

sync_later() { unsynced=$unsynced$1$nl; } # directory

# Flushes each file system of these directories once. For a missing directory, its nearest existing ancestor is used.
sync_file_systems() ( # directory...
  for directory; do
    while [ ! -d "$directory/" ]; do
      case $directory in */*) directory=${directory%/*} ;; *) directory=. ;; esac
    done
    shift
    # With the dot, root opens only a directory, whatever link a service has put there.
    set -- "$@" "$directory/."
  done

  if errors=$(sync_existing "$@" 2>&1); then exit 0; fi
  # Local hosts share their parent directory, and the last one to be destroyed removes it.
  for directory; do
    if [ ! -d "$directory" ]; then sync_file_systems "$@"; exit; fi
  done
  printf '%s\n' "$errors" >&2
  exit 1
)

sync_existing() { # directory...
  stat -c '%d %n' "$@" | {
    devices=' '
    set --
    while IFS=' ' read -r device directory; do
      case $devices in *" $device "*) continue ;; esac
      devices="$devices$device "
      set -- "$@" "$directory"
    done
    [ $# != 0 ] && sync -f "$@"
  }
}

sync_changes() {
  if [ -z "$unsynced" ]; then return 0; fi
  # shellcheck disable=SC2086 # one word a line
  (IFS=$nl && set -f && sync_file_systems $unsynced) || return 1
  unsynced=''
}
