# How root works below a folder that belongs to a service. The service may put a link there at any moment, so testing
# a path first is not enough: root enters the folder name by name, and then uses only names in it.
# shellcheck shell=sh

# Services are system users, whose numbers are below 1000 (UID_MIN in login.defs). People's links are followed.
belongs_to_service() { case $(stat -c %u "$1") in [1-9] | [1-9]? | [1-9]??) ;; *) false ;; esac; }

# enter folder [create]: changes into a folder, so call it in a subshell. It sets `guarded` below a service's folder,
# and returns 3 at a link there.
enter() {
  guarded='' rest=$1/
  case $1 in /* | '') cd / ;; *) cd -P . ;; esac || return 1
  while [ -n "$rest" ]; do
    part=${rest%%/*} rest=${rest#*/}
    [ -n "$part" ] || continue
    expected=${PWD%/}/$part
    [ -z "${2-}" ] || [ -L "./$part" ] || [ -d "./$part" ] || mkdir -p "./$part" || return 1
    [ ! -L "./$part" ] || ! belongs_to_service "./$part" || guarded=yes
    cd -P "./$part" || return 1
    if [ -n "$guarded" ] && [ "$PWD" != "$expected" ]; then
      echo "$expected is a link that a service may have made, so sdtd does not follow it: remove the link" >&2
      return 3
    fi
    # shellcheck disable=SC3067 # all our shells know -O
    [ -n "$guarded" ] || [ -O . ] || ! belongs_to_service . || guarded=yes
  done
}

# Prints a file of the current folder. It follows no link, and waits for no pipe.
read_here() { env dd if="./$1" iflag=nofollow,nonblock bs=64k count=256 2>/dev/null; }
