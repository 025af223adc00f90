# The lock of one host: the folder $lock, and in it the file `owner`. Whoever looks at it or changes it has a `flock` on
# the folder above until the answer is given: nothing happens between a look and what follows from it.
# shellcheck shell=sh disable=SC2154 # lock, owner, dead and lease are set above by the caller
# Monitors without privileges must see the lock.
umask 022
state=${lock%/*}
say() { echo "@lock $*"; }

# Waits until no other request is being answered. It fails where the folder above is not there.
enter() {
  while [ -d "$state" ]; do
    exec 9<"$state"
    flock -w 20 9 || { echo "another program has locked $state for 20 s" >&2; exit 1; }
    # Whoever took the cluster off this host removed the folder, and another may have made it again.
    # shellcheck disable=SC3013 # dash and busybox have it
    [ "$state" -ef /proc/self/fd/9 ] && return 0
  done
  return 1
}

read_holder() { holder=''; { IFS= read -r holder <"$lock/owner"; } 2>/dev/null; }
age() { echo $(($(date +%s) - $(stat -c %Y "$lock/owner" 2>/dev/null || date +%s))); }
say_held() { say held "$(age)" "$holder"; }

# It is free where nobody is named, where it was not renewed in time, and where $dead still stands there: the owner that
# the caller knows to be gone.
take() {
  until enter; do
    can_be_folder "$state" && add_path_claims internal "$state" && write_claims && mkdir -p "$state" || exit 1
  done
  read_holder
  case $holder in
    '' | "$owner" | "$dead") ;;
    *) [ "$(age)" -gt "$lease" ] || { say_held; return; } ;;
  esac
  { [ -d "$lock" ] || mkdir "$lock"; } && printf '%s\n' "$owner" >"$lock/owner" || exit 1
  exec 9<&-
  sweep_fan_out "$state"
  say yes
}

# A run that removes the cluster from this host removes the lock with it.
renew() {
  enter || { say yes; return; }
  read_holder
  if [ "$holder" = "$owner" ]; then touch "$lock/owner"; say yes; else say_held; fi
}

release() {
  ! enter || { read_holder; [ "$holder" != "$owner" ] || rm -rf "$lock"; }
  say yes
}

break_it() {
  ! enter || rm -rf "$lock"
  say yes
}
