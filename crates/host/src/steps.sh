# What every batch of steps begins with. Each step is one call of `step`; it answers with one line on
# standard output: @sdtd <number> changed|ok|stale|resend|bring|failed. The first failure ends the batch.
#
# The order of writes holds across a power cut (ledger.sh has the rules for claims):
#
# 1. A file's content is durable before the rename that gives it its name.
# 2. All other changes are durable before one in the state folder, whose files describe them.
# 3. Steps of one kind form a group, which shares its syncs. The last step of a group answers only after `commit`.
# shellcheck shell=sh disable=SC2154 # state and units are set above by the caller, nl in sync.sh
export LC_ALL=C
umask 022
# The files whose new content lies beside them, a line each.
staged=''

step() {
  n=$1; shift
  "$@" </dev/null
  case $? in
    0) echo "@sdtd $n changed" ;;
    100) echo "@sdtd $n ok" ;;
    101) abort_batch "@sdtd $n stale" ;;
    102) abort_batch "@sdtd $n resend" ;;
    103) abort_batch "@sdtd $n bring" ;;
    *) abort_batch "@sdtd $n failed" ;;
  esac
}

# Runs the last step of a group.
committing() { # function argument...
  "$@"
  result=$?
  case $result in 0 | 100) commit || return 1 ;; esac
  staged=''
  return "$result"
}

# Takes back what was prepared for later steps, and commits the earlier ones. Error output would hide the step's own.
abort_batch() { # answer
  trap '' PIPE
  {
    while [ -n "$staged" ]; do
      path=${staged%%"$nl"*} staged=${staged#*"$nl"}
      remove_in "${path%/*}" rm -f "./${path##*/}.sdtd-new"
    done
    disclaim_unused
    commit
  } 2>/dev/null
  echo "$1"
  exit 0
}
# The connection is lost.
trap 'abort_batch' PIPE

# Runs what prepares several steps at once. If that fails, each step does its part by itself, and reports the error.
ahead() { "$@" </dev/null 2>/dev/null; }

# The state folder may be on another file system, where a later change could reach the disk first.
sync_before_state_change() { # path
  is_state_path "$1" || return 0
  rest=$unsynced
  while [ -n "$rest" ]; do
    if ! is_state_path "${rest%%"$nl"*}"; then sync_changes; return; fi
    rest=${rest#*"$nl"}
  done
}

own() { [ -z "$1" ] || chown -h "$1:$(id -gn "$1")" "$2"; }

add_user_claim() { has_user_or_group "$1" || add_claim user "$1"; } # name

# The group comes first: useradd writes it last, and a power cut could leave a user whose unit can't start.
add_user() { # name
  id -u "$1" >/dev/null 2>&1 && return 100
  sync_later /etc
  if ! has_user_or_group "$1"; then
    claim user "$1" && groupadd --system "$1" || return 1
  elif ! grep -qsxF "+ user \"$1\"" "$state/ledger"; then
    echo "the group $1 exists already, and this cluster did not create it" >&2
    return 1
  fi
  useradd --system --gid "$1" --home-dir /nonexistent --no-create-home --shell /usr/sbin/nologin "$1"
}

make_dir() { # path owner mode kind; `borrowed` is there already
  sync_later "$1"
  if [ "$4" = borrowed ]; then claim "borrowed $(stat -c '%a %U' "$1")" "$1"; else new_dir "$1" "$4"; fi &&
    (enter "$1" && own "$2" . && chmod "$3" .)
}

sum() { [ -f "$1" ] && sha256sum <"$1" | cut -c 1-64; }

# Writes a file's new content beside it.
stage_file() { # path owner mode text-function
  new_dir "${1%/*}" folder && add_path_claims file "$1" && write_claims || return 1
  sync_later "${1%/*}"
  (enter "${1%/*}" && stage_file_here "./${1##*/}.sdtd-new" "$2" "$3" "$4") || return 1
  staged=$staged$1$nl
}

stage_file_here() { # name owner mode text-function
  # Nobody else reads it before its permissions are set: it may hold a secret.
  umask 077
  rm -rf "$1"
  # shellcheck disable=SC3067,SC2016 # all our shells know -O; the inner shell has the arguments
  if [ -n "$guarded" ] && [ ! -O . ]; then
    "$4" | setpriv --reuid="$(stat -c %u .)" --regid="$(stat -c %g .)" --clear-groups --no-new-privs \
      sh -c 'cat >"$1" && chmod "$2" "$1"' sh "$1" "$3"
  else "$4" >"$1" && chmod "$3" "$1"
  fi && own "$2" "$1" && return 0
  rm -f "$1"
  return 1
}

sync_staged_files() { sync_changes || staged=''; }

# put_file path owner mode sum-before sum-after text-function; `any` as the sum before replaces whatever is there
put_file() {
  case $nl$staged in
    *"$nl$1$nl"*) sync_before_state_change "$1" ;;
    *) stage_file "$1" "$2" "$3" "$6" && sync_changes ;;
  esac || return 1
  sync_later "${1%/*}"
  (enter "${1%/*}" && rename_staged_here "$1" "$4" "$5")
}

rename_staged_here() { # path sum-before sum-after
  name=./${1##*/}
  if [ ! -f "$name" ] || { [ -L "$name" ] && belongs_to_service "$name"; }; then now=-
  elif [ -n "$guarded" ]; then now=$(read_here "$name" | sha256sum | cut -c 1-64)
  else now=$(sum "$name")
  fi
  if [ "$2" != any ] && [ "$now" != "$2" ] && [ "$now" != "$3" ]; then
    echo "$1 has changed since the plan was made" >&2
    return 101
  fi
  # A link is replaced by a file of sdtd.
  if [ "$now" = - ]; then claim file "$1" || return 1; fi
  mv -fT "$name.sdtd-new" "$name"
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
  sync_later "${file%/*}"
  # Another cluster may put its own block there at the same time.
  { flock -w 10 9; change_block "$file" "$2" "$3" "$4"; } 9<"${file%/*}/" || return
  [ -n "$("$4")" ] || disclaim block "$1"
}

change_block() { # file begin end text-function
  before=$(cksum <"$1") || return 1
  lines=$(block_lines "$1" "$2" "$3") || return 101
  # The copy has the owner and the permissions of the file.
  if cp -a "$1" "$1.sdtd-new" && write_block "$1" "$lines" "$4" && sync "$1.sdtd-new"; then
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
  cat "$1.sdtd-new" >"$1" && sync "$1" && rm -f "$1.sdtd-new" && return 0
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
  sync_later "${1%/*}"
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
  sync_later "${1%/*}"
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
  sync_later "${3%/*}"
  fill_tree "$1" "$5" "$4" "$new" "$6" "$7" && sync_file_systems "$new" && mv -T "$new" "$3" && rm -f "$1" && return 0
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
  resume_installation || return 1
  [ -n "$archive" ] || apt install --download-only "$package" ||
    { apt update; apt install --download-only "$package"; } || return 103
  # A unit that is enabled already belongs to somebody else, such as another version of the package.
  for apt_unit; do
    shift
    systemctl is-enabled --quiet "$apt_unit" 2>/dev/null || set -- "$@" "$apt_unit"
  done
  quiet_units=$*

  set -- "$package"
  if [ -n "$archive" ]; then
    unpack_debs "$archive" "$sent" || return
    set -- "${archive%.part}.debs"/*.deb
  fi
  # Facts count no package as installed while this file exists: dpkg lists a package before it is configured.
  mkdir -p "$state" && printf '%s\n' "$quiet_units" "$@" >"$state/installing" &&
    sync_file_systems "$state" "${archive:-/var/cache/apt}" || return 1
  install_recorded || { forget_installation; return 1; }
  if [ -n "$archive" ]; then rm -f "$archive"; fi
}

# Completes an installation that a power cut has interrupted. Until then, apt-get refuses every other one.
resume_installation() {
  if [ -e "$state/installing" ]; then install_recorded --reinstall --fix-broken; fi
}

# Installs what `installing` lists: the units that must not start in its first line, then a package or a file a line.
install_recorded() { # apt-option...
  is_resumed=$#
  {
    read -r quiet_units
    while IFS= read -r wanted; do set -- "$@" "$wanted"; done
  } <"$state/installing"

  # shellcheck disable=SC2086 # one word a unit
  hushed mask $quiet_units || return 1
  # Images without documentation lack these folders, and some packages, such as OpenJDK, fail without them.
  mkdir -p /usr/share/man/man1 /usr/share/man/man7 || return 1
  if [ "$is_resumed" != 0 ]; then
    # shellcheck disable=SC2086 # they may have started at the boot
    systemctl stop $quiet_units 2>/dev/null
    # This fails for a package that is half unpacked, which apt-get then installs again.
    DEBIAN_FRONTEND=noninteractive dpkg --configure --pending >&2
  fi
  apt install "$@"
  code=$?
  # shellcheck disable=SC2086
  hushed unmask $quiet_units && hushed disable $quiet_units
  if [ "$code" != 0 ]; then return 1; fi

  # dpkg syncs what it unpacks, but not what a package's scripts write.
  sync_file_systems /etc /usr /var/lib && forget_installation
}

forget_installation() {
  sync_later "$state"
  debs=$(sed -n '2s|\(\.debs\)/[^/]*$|\1|p' "$state/installing")
  rm -f "$state/installing" && sync_changes || return 1
  if [ -n "$debs" ]; then rm -rf "$debs"; fi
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

unpack_debs() { # archive sum
  if [ "$(sum "$1")" != "$2" ]; then
    rm -f "$1"
    echo "the packages were damaged on the way: their SHA-256 differs" >&2
    return 102
  fi
  debs="${1%.part}.debs"
  rm -rf "$debs"
  mkdir -p "$debs" && tar -x -C "$debs" -f "$1" && return 0
  rm -rf "$debs"
  return 1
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
  true >>"$1.begun" && sync_file_systems "${1%/*}" || return 1
  # That of a run which was cut off a moment ago may still be at it: its end is waited for.
  exec 8<"$1.begun"
  flock -w "$3" 8 || { exec 8<&-; echo "an interrupted run is still doing this" >&2; return 1; }
  [ ! -e "$1" ] || { exec 8<&-; rm -f "$1.begun"; return 100; }
  # In a shell of its own: no other step gets its variables. What it says is shown where it fails.
  (
    unset SDTD_RESUMED
    [ -z "$resumed" ] || export SDTD_RESUMED=1
    "$5" && as_service "$2" timeout "$3" "$4" >&2 || exit
    # What the hook wrote is durable before the marker says so. Hooks therefore need no syncs for their results.
    IFS=: && set -f
    # shellcheck disable=SC2086 # one word a data folder
    sync_file_systems "${1%/*}" ${SDTD_DATA-}
  )
  code=$?
  [ "$code" != 124 ] || echo "it was not finished within $3 s" >&2
  [ "$code" = 0 ] || { exec 8<&-; return 1; }
  sync_later "${1%/*}"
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
    enable) enable_unit "$2" ;;
    disable) stop_systemd_unit "$2" "$3" && disable_unit "$2" ;;
  esac
}

enable_unit() { sync_later /etc/systemd/system && systemctl enable --quiet "$1.service"; } # unit

disable_unit() { # unit
  sync_later /etc/systemd/system
  if ! refusal=$(systemctl disable --quiet "$1.service" 2>&1); then
    # systemctl also fails for a unit whose file an interrupted run has removed.
    if ! file_state=$(systemctl show -p UnitFileState --value "$1.service") || [ "$file_state" = enabled ]; then
      echo "$refusal" >&2
      return 1
    fi
  fi
  # To systemd, a unit whose file has become empty is masked, and `disable` leaves the links of such a unit.
  if [ -f "/etc/systemd/system/$1.service" ] && [ ! -s "/etc/systemd/system/$1.service" ]; then
    rm -f /etc/systemd/system/*.wants/"$1.service" || return 1
  fi
  systemctl reset-failed "$1.service" 2>/dev/null || :
}

stop_systemd_unit() { # unit seconds
  { timeout "$2" systemctl stop "$1.service" || end "$1" $?; } && ! systemctl is-active --quiet "$1.service"
}

# To enable a unit makes systemd read all unit files again: only where there is something new.
enabled() { # unit
  # systemd reports a cached state, also if the link that starts the unit at boot is lost.
  if [ -f "/etc/systemd/system/$1.service" ] && [ ! -L "/etc/systemd/system/multi-user.target.wants/$1.service" ]; then
    enable_unit "$1"
    return
  fi
  [ "$(systemctl show -p NeedDaemonReload,UnitFileState --value "$1.service" | sort | tr '\n' ' ')" = "enabled no " ] ||
    enable_unit "$1"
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

# This needs no sync: after a power cut the unit starts again, and makes the copy itself.
settled() { cp -f "$state/units/$1/wanted" "$state/units/$1/running"; }

# remove_in folder command...: what lies behind a service's link is not the cluster's, and stays.
remove_in() (
  enter "$1"
  case $? in 0) shift; "$@" ;; 3) ;; *) exit 1 ;; esac
)

remove() { # path
  # A power cut may have left only the file's staged content.
  [ -e "$1" ] || [ -L "$1" ] || [ -e "$1.sdtd-new" ] || { disclaim path "$1"; return 100; }
  sync_before_state_change "$1" || return 1
  sync_later "$1"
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

# Renames a data folder, and puts an empty one with the same owner and mode in its place.
set_aside() { # folder
  require_empty "$1" 2>/dev/null
  if [ $? = 100 ]; then return 100; fi
  folder=$(enter "$1" && pwd) || return 1
  if has_mounts "$folder"; then
    echo "a disk is mounted at $folder, so it can't be renamed: move its content away, and run the same command again" >&2
    return 1
  fi

  aside=$folder.damaged count=1
  while [ -e "$aside" ] || [ -L "$aside" ]; do
    count=$((count + 1))
    aside=$folder.damaged-$count
  done
  claim tree "$aside" || return 1
  sync_later "${folder%/*}"
  before=$(stat -c '%a %U' "$folder") || return 1
  (
    enter "${folder%/*}" && mv -T "./${folder##*/}" "./${aside##*/}" && enter "$folder" create &&
      own "${before#* }" . && chmod "${before% *}" .
  )
}

remove_empty() { # folder or file
  # What a run left that was cut off while it unpacked a package. The lock is that of `unpack`.
  # shellcheck disable=SC2016 # for the inner shell
  case $1 in */opt/sdtd/store) flock -n "$1/" sh -c 'rm -rf "$1"/.new-*' sh "$1" 2>/dev/null ;; esac
  if [ -f "$1" ]; then [ ! -s "$1" ] && remove_in "${1%/*}" rm -f "./${1##*/}"
  else [ ! -e "$1" ] || remove_in "${1%/*}" rmdir "./${1##*/}" 2>/dev/null
  fi || return 100
  sync_later "$1"
  disclaim path "$1"
}

give_back() { # path mode owner
  [ -d "$1" ] || { disclaim path "$1"; return 100; }
  sync_later "$1"
  remove_in "$1" give_back_here "$2" "$3" && disclaim path "$1"
}

give_back_here() { # mode owner
  find . -mindepth 1 -maxdepth 1 ! -name lost+found -exec rm -rf {} + && chmod "$1" . && { own "$2" . || :; }
}

remove_user() { # name
  has_user_or_group "$1" || { disclaim user "$1"; return 100; }
  sync_later /etc
  # userdel removes the group too. A power cut may have left the group alone.
  if id -u "$1" >/dev/null 2>&1; then userdel "$1"; else groupdel "$1"; fi >&2 && disclaim user "$1"
}
