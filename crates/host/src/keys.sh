# Adds a run's temporary keys to the login user's authorized_keys, and removes them. All other bytes are preserved.
# shellcheck shell=sh

# Prints the path of the login user's authorized_keys, at sshd's default location. Fails unless the file exists, belongs
# to that user, and has no other hard link.
find_authorized_keys() {
  who=${SUDO_USER:-$(id -un)}
  home=$(awk -F: -v u="$who" '$1 == u { print $6; exit }' /etc/passwd)
  [ -n "$home" ] || home=$(getent passwd "$who" 2>/dev/null | cut -d: -f6)
  resolved=$(readlink -f "${home:-/nonexistent}/.ssh/authorized_keys") || return 1
  [ -f "$resolved" ] && [ "$(stat -c '%u %h' "$resolved")" = "$(id -u "$who") 1" ] && echo "$resolved"
}

# Atomically replaces a file with a command's output, and keeps the file's owner and mode. Fails if another program
# changes the file meanwhile. The flock serializes concurrent edits by runs of other clusters.
replace_with_output() { # file command...
  target=$1; shift
  { flock -w 10 9 && replace_if_unchanged "$@"; } 9<"${target%/*}/"
}

replace_if_unchanged() { # command...
  if before=$(cksum <"$target") && cp -a "$target" "$target.sdtd-new" && "$@" >"$target.sdtd-new" &&
    sync "$target.sdtd-new" && [ "$(cksum <"$target")" = "$before" ] &&
    mv -f "$target.sdtd-new" "$target" && sync "${target%/*}/"; then
    return 0
  fi
  rm -f "$target.sdtd-new"
  return 1
}

# Prints a file with a line prepended. Unlike appending, this also works if the file has no final newline.
prepend_line() { printf '%s\n' "$2" && cat "$1"; } # file line

add_key_line() { # file line
  for try in 1 2 3; do
    if replace_with_output "$1" prepend_line "$1" "$2" && grep -qxF -e "$2" "$1"; then return 0; fi
    sleep "0.$try" || sleep 1
  done
  return 1
}

# Prints a file without the lines that end with a pattern. The byte counts verify that nothing else was removed.
filter_out_lines() { # file pattern
  removed_bytes=$(grep -e "$2\$" "$1" | wc -c)
  sed -e "/$2\$/d" "$1" && [ "$(sed -e "/$2\$/d" "$1" | wc -c)" -eq $(($(wc -c <"$1") - removed_bytes)) ]
}

remove_key_lines() { # file pattern, which matches "CLUSTER RUN"
  suffix=" sdtd-fan-out $2"
  for try in 1 2 3; do
    if [ ! -f "$1" ] || ! grep -q -e "$suffix\$" "$1"; then return 0; fi
    if ! replace_with_output "$1" filter_out_lines "$1" "$suffix"; then sleep "0.$try" || sleep 1; fi
  done
  ! grep -q -e "$suffix\$" "$1"
}

# Removes the keys and hard links that the package relay of a killed run has left. The caller holds this host's lock.
# Each such run has a marker file with two lines: the path of authorized_keys, and the directory of incoming packages.
sweep_fan_out() { # state
  [ -d "$1/fan-out" ] || return 0
  for marker in "$1/fan-out"/*; do
    [ -f "$marker" ] || continue
    { IFS= read -r keys_path && IFS= read -r parts && rm -f "$parts"/*.fan-"${marker##*/}"; } <"$marker"
    if [ -n "$keys_path" ]; then
      rm -f "$keys_path.sdtd-new"
      # If the keys can't be removed now, the marker stays, and the next run retries.
      remove_key_lines "$keys_path" "${1##*/} [^ ]*" || continue
    fi
    rm -f "$marker"
  done
  rm -rf "/run/sdtd-fan-out.${1##*/}"
  rmdir "$1/fan-out" 2>/dev/null
}
