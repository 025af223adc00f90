# Lets root work safely below a directory that a service owns. The service can plant a symlink there at any moment, so
# testing a path first would be a race (TOCTOU). Root enters the path one component at a time, then uses relative names.
# shellcheck shell=sh

# Services run as system users, whose UIDs are below 1000 (UID_MIN in login.defs). Regular users' symlinks are followed.
belongs_to_service() { case $(stat -c %u "$1") in [1-9] | [1-9]? | [1-9]??) ;; *) false ;; esac; }

# enter directory [create]: changes the working directory, so call it in a subshell. Sets `guarded` once the path passes
# a directory or symlink that a service owns. From there on, a symlink is refused with the status 3.
enter() {
  guarded='' rest=$1/
  case $1 in /* | '') cd / ;; *) cd -P . ;; esac || return 1
  while [ -n "$rest" ]; do
    part=${rest%%/*} rest=${rest#*/}
    [ -n "$part" ] || continue
    expected=${PWD%/}/$part
    if [ -n "${2-}" ] && [ ! -L "./$part" ] && [ ! -d "./$part" ]; then
      mkdir -p "./$part" || return 1
    fi
    if [ -L "./$part" ] && belongs_to_service "./$part"; then guarded=yes; fi
    cd -P "./$part" || return 1
    if [ -n "$guarded" ] && [ "$PWD" != "$expected" ]; then
      echo "$expected is a link that a service may have made, so sdtd does not follow it: remove the link" >&2
      return 3
    fi
    # shellcheck disable=SC3067 # all our shells know -O
    if [ -z "$guarded" ] && [ ! -O . ] && belongs_to_service .; then guarded=yes; fi
  done
}

# Prints a file in the current directory, without following a symlink or blocking on a FIFO.
read_here() { env dd if="./$1" iflag=nofollow,nonblock bs=64k count=256 2>/dev/null; }
