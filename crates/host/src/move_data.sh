# Moves the data of a stopped instance to another disk. A power cut leaves one of three states:
#
# 1. The old folder has its marker. The instance may run on it again, so a later attempt copies everything anew.
# 2. That marker is renamed to MARKER.moved, and the new folder is empty. No instance starts; a later attempt copies anew.
# 3. The new folder has all data.
# shellcheck shell=sh disable=SC2016,SC2030,SC2031 # the inner shells have the arguments, and each its own SDTD_DATA

move_data() { # from to marker user
  # The copy of an interrupted run may still be going on. It holds this flock until it ends.
  { flock 8 && move_data_locked "$@"; } 8<"${2%/*}/"
}

move_data_locked() { # the arguments of `move_data`
  if [ -e "$2/$3" ] && [ ! -e "$1/$3" ]; then return 100; fi
  require_empty "$2"
  [ $? = 100 ] || return 101

  copy=./${2##*/}.sdtd-new
  (enter "${2%/*}" && rm -rf "$copy" && mkdir -m 0750 "$copy" && set_owner "$4" "$copy") || return 1
  if ! copy_data "$1" "$2.sdtd-new" "$3" "$4" || ! sync_file_systems "${2%/*}"; then
    remove_in "${2%/*}" rm -rf "$copy"
    return 1
  fi

  (export SDTD_DATA="$1" && as_service "$4" sh -c '[ ! -e "$1" ] || mv -T "$1" "$1.moved"' sh "$1/$3") &&
    sync_file_systems "$1" || return 1
  sync_later "${2%/*}"
  (enter "${2%/*}" && mv -T "$copy" "./${2##*/}")
}

# The service copies its own files, so root follows none of its symlinks. One call of `cp` keeps hard links.
copy_data() ( # from to marker user
  export SDTD_DATA="$1:$2"
  as_service "$4" sh -ec '
    find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found -exec sh -c "cp -a \"\$@\" \"\$0\"" "$2" {} +
    [ -e "$2/$3" ] || mv -T "$2/$3.moved" "$2/$3"' sh "$1" "$2" "$3"
)
