# What every batch of steps begins with. Each step is one call of `step`; it answers with one line on
# standard output: @sdtd <number> changed|ok|stale|resend|bring|failed. The first failure ends the batch.
# shellcheck shell=sh disable=SC2154 # state and units are set above by the caller
export LC_ALL=C
umask 022

step() {
  n=$1; shift
  "$@" </dev/null
  case $? in
    0) echo "@sdtd $n changed" ;;
    100) echo "@sdtd $n ok" ;;
    101) echo "@sdtd $n stale"; exit 0 ;;
    102) echo "@sdtd $n resend"; exit 0 ;;
    103) echo "@sdtd $n bring"; exit 0 ;;
    *) echo "@sdtd $n failed"; exit 0 ;;
  esac
}

own() { [ -z "$1" ] || chown -h "$1:$(id -gn "$1")" "$2"; }

add_user() {
  id -u "$1" >/dev/null 2>&1 && return 100
  claim user "$1" || return 1
  useradd --system --user-group --home-dir /nonexistent --no-create-home --shell /usr/sbin/nologin "$1"
}

make_dir() { # path owner mode kind; `borrowed` is there already
  if [ "$4" = borrowed ]; then claim "borrowed $(stat -c '%a %U' "$1")" "$1"; else new_dir "$1" "$4"; fi &&
    (enter "$1" && own "$2" . && chmod "$3" .)
}

sum() { [ -f "$1" ] && sha256sum <"$1" | cut -c 1-64; }

# put_file path owner mode sum-before sum-after; the text comes from `text_of N` of the caller
put_file() {
  new_dir "${1%/*}" folder && (enter "${1%/*}" && put_file_here "$@")
}

put_file_here() { # the same; `any` as the sum before replaces whatever is there
  name=./${1##*/}
  if [ ! -f "$name" ] || { [ -L "$name" ] && belongs_to_service "$name"; }; then now=-
  elif [ -n "$guarded" ]; then now=$(read_here "$name" | sha256sum | cut -c 1-64)
  else now=$(sum "$name")
  fi
  if [ "$4" != any ] && [ "$now" != "$4" ] && [ "$now" != "$5" ]; then
    echo "$1 has changed since the plan was made" >&2
    return 101
  fi
  [ "$now" != - ] || claim file "$1" || return 1

  # Nobody else reads it before its permissions are set: it may hold a secret.
  umask 077
  rm -rf "$name.sdtd-new"
  # shellcheck disable=SC3067,SC2016 # all our shells know -O; the inner shell has the arguments
  if [ -n "$guarded" ] && [ ! -O . ]; then
    "$6" | setpriv --reuid="$(stat -c %u .)" --regid="$(stat -c %g .)" --clear-groups --no-new-privs \
      sh -c 'cat >"$1" && chmod "$2" "$1"' sh "$name.sdtd-new" "$3"
  else "$6" >"$name.sdtd-new" && chmod "$3" "$name.sdtd-new"
  fi && own "$2" "$name.sdtd-new" && mv -fT "$name.sdtd-new" "$name"
}

put_key() { # path owner text-function; no plan knows the key before
  put_file "$1" "$2" 0600 any - "$3"
}

# put_block path begin end text-function, which prints nothing where the block shall go. All other lines stay byte for
# byte. The file may be a link, a mount point, or have lines that end in a carriage return.
put_block() {
  [ -e "$1" ] || { claim file "$1" && true >"$1"; } || return 1
  claim block "$1" || return 1
  file=$(readlink -f "$1") || return 1
  # Another cluster may put its own block there at the same time.
  { flock -w 10 9; change_block "$file" "$2" "$3" "$4"; } 9<"${file%/*}/" || return
  [ -n "$("$4")" ] || disclaim block "$1"
}

change_block() { # file begin end text-function
  before=$(cksum <"$1") || return 1
  lines=$(block_lines "$1" "$2" "$3") || return 101
  # The copy has the owner and the permissions of the file.
  if cp -a "$1" "$1.sdtd-new" && write_block "$1" "$lines" "$4"; then
    [ "$(cksum <"$1")" != "$before" ] || { replace_file "$1"; return; }
    echo "$1 was changed by another program at the same time" >&2
  fi
  rm -f "$1.sdtd-new"
  return 1
}

# Prints the lines between the marks, marks included, as a script for sed that deletes them. It fails where a mark stands
# alone: nobody knows then which lines are sdtd's.
block_lines() { # file begin end
  cr=$(printf '\r') open=''
  marks=$(grep -anxF -e "$2" -e "$2$cr" -e "$3" -e "$3$cr" "$1")
  [ $? -lt 2 ] || return 1
  while IFS=: read -r at mark; do
    case $open:${mark%"$cr"} in
      :) ;;
      ":$2") open=$at ;;
      [0-9]*:"$3") echo "${open},${at}d"; open='' ;;
      *) lone_mark "$1" "${open:-$at}"; return 1 ;;
    esac
  done <<END
$marks
END
  [ -z "$open" ] || { lone_mark "$1" "$open"; return 1; }
}

lone_mark() { # file line-number
  echo "$1: line $2 is one of the two marks around sdtd's lines, and the other one is missing" >&2
}

write_block() { # file sed-script text-function
  sed -e "$2" "$1" >"$1.sdtd-new" || return 1
  text=$("$3"; echo .)
  [ "$text" != . ] || return 0
  [ ! -s "$1.sdtd-new" ] || [ "$(tail -c 1 "$1.sdtd-new" | wc -l)" = 1 ] || echo >>"$1.sdtd-new" || return 1
  "$3" >>"$1.sdtd-new"
}

# A mount point, such as a container's /etc/hosts, can't be replaced, only written over.
replace_file() { # file, whose new text is beside it
  mv -f "$1.sdtd-new" "$1" 2>/dev/null && return 0
  cat "$1.sdtd-new" >"$1" && rm -f "$1.sdtd-new" && return 0
  echo "$1 could not be written; its new content is in $1.sdtd-new" >&2
  return 1
}

set_sysctl() { # key before after
  setting=/proc/sys/$(printf '%s' "$1" | tr . /)
  now=$(cat "$setting") || return 1
  [ "$now" = "$3" ] && return 100
  if [ "$now" != "$2" ]; then
    echo "$1 is $now: it has changed since the plan was made" >&2
    return 101
  fi
  printf '%s\n' "$3" >"$setting"
}

# A mistake in one file can break sudo for everybody. sudo ignores the new file while its name has a dot.
put_sudoers() { # path rule
  if [ -e "$1" ]; then
    [ "$(cat "$1")" != "$2" ] || return 100
    echo "$1 exists already, with other rules" >&2
    return 1
  fi
  printf '%s\n' "$2" >"$1.sdtd-new" && chmod 0440 "$1.sdtd-new" && visudo -c -f "$1.sdtd-new" >&2 &&
    sync "$1.sdtd-new" && mv "$1.sdtd-new" "$1" && return 0
  rm -f "$1.sdtd-new"
  return 1
}

make_link() { # path to before: where it led, or nothing
  now=$(readlink "$1")
  if { [ "$now" != "$2" ] && [ "$now" != "$3" ]; } || { [ -z "$now" ] && [ -e "$1" ]; }; then
    echo "$1 has changed since the plan was made" >&2
    return 101
  fi
  new_dir "${1%/*}" folder || return 1
  [ -L "$1" ] || claim file "$1" || return 1
  ln -sfn "$2" "$1.sdtd-new" && mv -fT "$1.sdtd-new" "$1"
}

# unpack archive sum store strip gzip owner tools-function
unpack() {
  [ -d "$3" ] && return 100
  mkdir -p "${3%/*}" || return 1
  # Another cluster may install the same package at the same time, and a run that was cut off may still be at it: one
  # after the other, and the second one finds it there.
  {
    flock -w 600 9 || { echo "another program has locked ${3%/*} for 10 minutes" >&2; return 1; }
    unpack_new "$@"
  } 9<"${3%/*}/"
}

unpack_new() { # the same
  [ -d "$3" ] && return 100
  if [ "$(sum "$1")" != "$2" ]; then
    rm -f "$1"
    echo "the package was damaged on the way: its SHA-256 differs" >&2
    return 102
  fi
  new="${3%/*}/.new-$$-${3##*/}"
  rm -rf "${3%/*}"/.new-*-"${3##*/}"
  mkdir "$new" || return 1
  fill_tree "$1" "$5" "$4" "$new" "$6" "$7" || { rm -rf "$new"; return 1; }
  sync -f "$new" 2>/dev/null
  mv -T "$new" "$3" && rm -f "$1" && return 0
  rm -rf "$new"
  return 1
}

fill_tree() { # archive gzip strip tree owner tools-function
  tar -x ${2:+-z} --no-same-owner --strip-components="$3" -C "$4" -f "$1" || return 1
  # Whoever packed it may have kept it to themselves, or opened it to all.
  chmod -R a+rX,go-w,ug-s "$4" || return 1
  "$6" "$4" || return 1
  [ -z "$5" ] || chown -R "$5:$(id -gn "$5")" "$4"
}

# apt_install package archive sum unit...; archive and sum are of what the operator's machine brought, once this host
# could not get the package itself. Getting is apart from installing: only a package that can't be had is brought.
apt_install() {
  command -v apt-get >/dev/null || { echo "this host has no apt-get" >&2; return 1; }
  [ "$(id -u)" = 0 ] || { echo "apt-get needs root, and sdtd has no root here" >&2; return 1; }
  # Two services of one run may be installed at once, and apt-get waits for dpkg's lock but not for that of its lists.
  { flock 7 && apt_install_alone "$@" 7<&-; } 7</var/lib/apt/
}

apt_install_alone() {
  package=$1 archive=$2 sent=$3; shift 3
  [ -n "$archive" ] || apt install --download-only "$package" ||
    { apt update; apt install --download-only "$package"; } || return 103
  # A unit that is enabled already belongs to somebody else, such as another version of the package.
  for apt_unit; do
    shift
    systemctl is-enabled --quiet "$apt_unit" 2>/dev/null || set -- "$@" "$apt_unit"
  done
  hushed mask "$@" || return 1
  # Images without documentation lack these folders, and some packages, such as OpenJDK, fail without them.
  mkdir -p /usr/share/man/man1 /usr/share/man/man7 || return 1
  if [ -n "$archive" ]; then apt_brought "$archive" "$sent"; else apt install "$package"; fi
  code=$?
  hushed unmask "$@" && hushed disable "$@"
  return "$code"
}

# Units that a package would start are masked while it is installed, then disabled; a mask of this kind does not
# outlive the system's next start.
hushed() { # mask|unmask|disable unit...
  how=$1; shift
  [ $# != 0 ] && [ -d /run/systemd/system ] || return 0
  [ "$how" = disable ] || set -- --runtime "$@"
  systemctl "$how" --quiet "$@" >&2
}

# Somebody else's apt may hold the lock for a while; a mirror that does not answer is not waited for.
apt() {
  how=$1; shift
  [ "$how" = update ] || set -- -y --no-install-recommends "$@"
  DEBIAN_FRONTEND=noninteractive apt-get -q -o DPkg::Lock::Timeout=600 -o Acquire::Retries=0 -o Acquire::http::Timeout=10 \
    -o Acquire::https::Timeout=10 "$how" "$@" >&2 || return 1 # its own code for a failure is 100
}

apt_brought() { # archive sum
  if [ "$(sum "$1")" != "$2" ]; then
    rm -f "$1"
    echo "the packages were damaged on the way: their SHA-256 differs" >&2
    return 102
  fi
  debs="${1%.part}.debs"
  rm -rf "$debs"; mkdir -p "$debs" && tar -x -C "$debs" -f "$1" && apt install "$debs"/*.deb
  code=$?
  rm -rf "$debs"
  [ "$code" != 0 ] || rm -f "$1"
  return "$code"
}

tool() { # file: its text comes on standard input
  if [ -e "$1" ]; then cat >/dev/null; else mkdir -p "${1%/*}" && cat >"$1" && chmod 0755 "$1"; fi
}

tool_link() { # file target
  [ -e "$1" ] || { mkdir -p "${1%/*}" && ln -sfn "$2" "$1"; }
}

# once marker user seconds hook env-function, which exports the hook's variables
once() {
  [ -e "$1" ] && return 100
  resumed=''
  [ ! -e "$1.begun" ] || resumed=1
  true >>"$1.begun" || return 1
  # That of a run which was cut off a moment ago may still be at it: its end is waited for.
  exec 8<"$1.begun"
  flock -w "$3" 8 || { exec 8<&-; echo "an interrupted run is still doing this" >&2; return 1; }
  [ ! -e "$1" ] || { exec 8<&-; rm -f "$1.begun"; return 100; }
  # In a shell of its own: no other step gets its variables. What it says is shown where it fails.
  (
    unset SDTD_RESUMED
    [ -z "$resumed" ] || export SDTD_RESUMED=1
    "$5" && as_service "$2" timeout "$3" "$4" >&2
  )
  code=$?
  [ "$code" != 124 ] || echo "it was not finished within $3 s" >&2
  [ "$code" = 0 ] || { exec 8<&-; return 1; }
  mv -f "$1.begun" "$1"
  code=$?
  exec 8<&-
  return "$code"
}

unit() { # change unit seconds-to-stop
  if [ -n "$units" ]; then pid_unit "$@"; else systemd_unit "$@"; fi
}

systemd_unit() {
  case $1 in
    start) enabled "$2" && { systemctl reset-failed "$2.service" 2>/dev/null; systemctl start --no-block "$2.service"; } ;;
    restart) enabled "$2" && stop_systemd_unit "$2" "$3" && systemctl start --no-block "$2.service" ;;
    stop) stop_systemd_unit "$2" "$3" ;;
    reload) systemctl daemon-reload && systemctl reload "$2.service" && settled "$2" ;;
    adopt) settled "$2" ;;
    enable) systemctl enable --quiet "$2.service" ;;
    disable) { stop_systemd_unit "$2" "$3"; systemctl disable --quiet "$2.service"; systemctl reset-failed "$2.service"; } 2>/dev/null; return 0 ;;
  esac
}

stop_systemd_unit() { # unit seconds
  { timeout "$2" systemctl stop "$1.service" || end "$1" $?; } && ! systemctl is-active --quiet "$1.service"
}

# To enable a unit makes systemd read all unit files again: only where there is something new.
enabled() { # unit
  [ "$(systemctl show -p NeedDaemonReload,UnitFileState --value "$1.service" | sort | tr '\n' ' ')" = "enabled no " ] ||
    systemctl enable --quiet "$1.service"
}

end() { # unit code: what does not stop in time is killed; what is not known (5) is gone already, by a run that was cut off
  [ "$2" = 5 ] && return 0
  [ "$2" = 124 ] && systemctl kill -s KILL "$1.service" && systemctl stop "$1.service" &&
    { systemctl reset-failed "$1.service" 2>/dev/null || :; }
}

pid_unit() {
  ctl="$units/$2/ctl"
  case $1 in
    start) "$ctl" start ;;
    restart) stop_pid_unit "$3" && "$ctl" start ;;
    stop | disable) stop_pid_unit "$3" ;;
    reload) "$ctl" reload && settled "$2" ;;
    adopt) settled "$2" ;;
    enable) return 100 ;;
  esac
}

stop_pid_unit() { # seconds
  [ ! -x "$ctl" ] || timeout "$1" "$ctl" stop || { kill -KILL "$("$ctl" pid)" 2>/dev/null; "$ctl" stop; }
}

settled() { cp -f "$state/units/$1/wanted" "$state/units/$1/running"; }

# remove_in folder command...: what lies behind a service's link is not the cluster's, and stays.
remove_in() (
  enter "$1"
  case $? in 0) shift; "$@" ;; 3) ;; *) exit 1 ;; esac
)

remove() { # path
  [ -e "$1" ] || [ -L "$1" ] || { disclaim path "$1"; return 100; }
  if [ -d "$1" ] && [ ! -L "$1" ] && has_mounts "$1"; then
    remove_in "$1" clear_around_mounts "$(stat -c %U "$1")" || return 1
  else remove_in "${1%/*}" rm -rf "./${1##*/}" "./${1##*/}.sdtd-new" || return 1
  fi
  disclaim path "$1"
}

# Whether a disk is mounted at a folder or below it. The kernel writes a blank as \040, which printf takes as \0040.
has_mounts() { # folder
  while IFS=' ' read -r _ at _; do
    case $at in *\\*) at=$(printf %b "$(printf %s "$at" | sed 's/\\/\\0/g')") ;; esac
    case $at/ in "$1"/*) return 0 ;; esac
  done </proc/self/mounts
  return 1
}

# Empties the current folder, with mounted disks. Of what lies at the top of such a disk only what the service's user owns is
# removed: `lost+found` and other people's files stay, and so do the mount points.
clear_around_mounts() { # owner
  for entry in * .[!.]* ..?*; do
    [ -e "./$entry" ] || [ -L "./$entry" ] || continue
    if [ -d "./$entry" ] && [ ! -L "./$entry" ] && has_mounts "$PWD/$entry"; then
      remove_in "$PWD/$entry" clear_around_mounts "$1" || return 1
    elif [ "$(stat -c %U "./$entry")" = "$1" ]; then rm -rf "./$entry" || return 1
    fi
  done
}

require_empty() { # folder
  [ -d "$1" ] && [ -n "$(find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found | head -n 1)" ] || return 100
  echo "$1 has data now" >&2
  return 101
}

remove_empty() { # folder or file
  if [ -f "$1" ]; then [ ! -s "$1" ] && remove_in "${1%/*}" rm -f "./${1##*/}"
  else [ ! -e "$1" ] || remove_in "${1%/*}" rmdir "./${1##*/}" 2>/dev/null
  fi || return 100
  disclaim path "$1"
}

give_back() { # path mode owner
  [ -d "$1" ] || { disclaim path "$1"; return 100; }
  remove_in "$1" give_back_here "$2" "$3" && disclaim path "$1"
}

give_back_here() { # mode owner
  find . -mindepth 1 -maxdepth 1 ! -name lost+found -exec rm -rf {} + && chmod "$1" . && { own "$2" . || :; }
}

remove_user() { # name
  id -u "$1" >/dev/null 2>&1 || { disclaim user "$1"; return 100; }
  userdel "$1" >&2 && disclaim user "$1"
}
