# The functions that every batch of steps begins with. Each step is one call of `step`, which prints one status line on
# stdout: @sdtd <number> changed|ok|stale|resend|bring|failed. The first failure ends the batch.
#
# A step's function returns 0 (changed), 100 (ok: nothing to do), 101 (stale: the host has changed since the plan was
# made), 102 (resend: the uploaded package is corrupt), 103 (bring: the package must be uploaded), or else has failed.
#
# The order of writes holds across a power cut (ledger.sh has the rules for claims):
#
# 1. A file's content is durable before the rename that gives it its name.
# 2. Changes elsewhere are durable before any change in the state directory, whose files describe them.
# 3. Steps of one kind form a group, which shares its syncs. A group's last step prints its status only after `commit`.
# shellcheck shell=sh disable=SC2154 # state and units are set above by the caller, nl in sync.sh
export LC_ALL=C
umask 022
# The paths whose new content is staged in PATH.sdtd-new, one per line.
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

# Runs the last step of a group, and commits the group if that step succeeds.
committing() { # function argument...
  "$@"
  result=$?
  case $result in 0 | 100) commit || return 1 ;; esac
  staged=''
  return "$result"
}

# Rolls back the staged files and claims of later steps, commits the earlier steps, and exits. The cleanup's stderr is
# discarded, because it would hide the failed step's error message.
abort_batch() { # status-line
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
# SIGPIPE means that the connection is lost.
trap 'abort_batch' PIPE

refuse_operand() { # path or name, with its control characters escaped
  printf '%s is not a valid path or name: it begins with a dash, or has a line break or a zero byte\n' "$1" >&2
  return 1
}

# Runs a preparation that several steps share. A failure is ignored: each step then retries and reports the error.
ahead() { "$@" </dev/null 2>/dev/null; }

# The state directory may be on another file system, where a later change could reach the disk first.
sync_before_state_change() { # path
  is_state_path "$1" || return 0
  rest=$unsynced
  while [ -n "$rest" ]; do
    if ! is_state_path "${rest%%"$nl"*}"; then sync_changes; return; fi
    rest=${rest#*"$nl"}
  done
}

set_owner() { # owner path; an empty owner changes nothing
  if [ -n "$1" ]; then chown -h "$1:$(id -gn "$1")" "$2"; fi
}

add_user_claim() { # name
  if ! has_user_or_group "$1"; then add_claim user "$1"; fi
}

# Create the group first: useradd would write it last, and a power cut could leave a user whose unit can't start.
add_user() { # name
  if id -u "$1" >/dev/null 2>&1; then return 100; fi
  sync_later /etc
  if ! has_user_or_group "$1"; then
    claim user "$1" && groupadd --system "$1" || return 1
  elif ! grep -qsxF "+ user \"$1\"" "$state/ledger"; then
    echo "the group $1 exists already, and this cluster did not create it" >&2
    return 1
  fi
  useradd --system --gid "$1" --home-dir /nonexistent --no-create-home --shell /usr/sbin/nologin "$1"
}

make_dir() { # path owner mode kind; a directory of the kind `borrowed` exists already
  sync_later "$1"
  if [ "$4" = borrowed ]; then claim "borrowed $(stat -c '%a %U' "$1")" "$1"; else create_claimed_dir "$1" "$4"; fi &&
    (enter "$1" && set_owner "$2" . && chmod "$3" .)
}

file_sha256() { [ -f "$1" ] && sha256sum <"$1" | cut -c 1-64; }

# Writes a file's new content to PATH.sdtd-new, from where `put_file` renames it.
stage_file() { # path owner mode text-function
  create_claimed_dir "${1%/*}" folder && add_path_claims file "$1" && write_claims || return 1
  sync_later "${1%/*}"
  (enter "${1%/*}" && stage_file_here "./${1##*/}.sdtd-new" "$2" "$3" "$4") || return 1
  staged=$staged$1$nl
}

stage_file_here() { # name owner mode text-function
  # The file may hold a secret, so it is private until its mode is set.
  umask 077
  rm -rf "$1"
  # shellcheck disable=SC3067,SC2016 # all our shells know -O; the inner shell has the arguments
  if [ -n "$guarded" ] && [ ! -O . ]; then
    "$4" | setpriv --reuid="$(stat -c %u .)" --regid="$(stat -c %g .)" --clear-groups --no-new-privs \
      sh -c 'cat >"$1" && chmod "$2" "$1"' sh "$1" "$3"
  else "$4" >"$1" && chmod "$3" "$1"
  fi && set_owner "$2" "$1" && return 0
  rm -f "$1"
  return 1
}

sync_staged_files() { sync_changes || staged=''; }

# put_file path owner mode old-sha256 new-sha256 text-function; the old SHA-256 `any` matches every existing file
put_file() {
  case $nl$staged in
    *"$nl$1$nl"*) sync_before_state_change "$1" ;;
    *) stage_file "$1" "$2" "$3" "$6" && sync_changes ;;
  esac || return 1
  sync_later "${1%/*}"
  (enter "${1%/*}" && rename_staged_here "$1" "$4" "$5")
}

rename_staged_here() { # path old-sha256 new-sha256
  name=./${1##*/}
  if [ ! -f "$name" ] || { [ -L "$name" ] && belongs_to_service "$name"; }; then now=-
  elif [ -n "$guarded" ]; then now=$(read_here "$name" | sha256sum | cut -c 1-64)
  else now=$(file_sha256 "$name")
  fi
  if [ "$2" != any ] && [ "$now" != "$2" ] && [ "$now" != "$3" ]; then
    echo "$1 has changed since the plan was made" >&2
    return 101
  fi
  # A service's symlink counts as a missing file, so the file that replaces it is claimed too.
  if [ "$now" = - ]; then claim file "$1" || return 1; fi
  mv -fT "$name.sdtd-new" "$name"
}

put_key() { # path owner text-function; replaces any old key, since plans never know a key's content
  put_file "$1" "$2" 0600 any - "$3"
}

# put_block path begin end text-function: replaces the block between two marker lines, or removes it if the function
# prints nothing. All other bytes are preserved. The file may be a symlink or a mount point, or have CRLF line endings.
put_block() {
  if [ ! -e "$1" ]; then
    claim file "$1" && true >"$1" || return 1
  fi
  claim block "$1" || return 1
  file=$(readlink -f "$1") || return 1
  sync_later "${file%/*}"
  # A run of another cluster may edit its own block in the same file concurrently.
  { flock -w 10 9; change_block "$file" "$2" "$3" "$4"; } 9<"${file%/*}/" || return
  if [ -z "$("$4")" ]; then disclaim block "$1"; fi
}

change_block() { # file begin end text-function
  before=$(cksum <"$1") || return 1
  lines=$(block_deletion_script "$1" "$2" "$3") || return 101
  # `cp -a` gives the staged file the original's owner and mode.
  if cp -a "$1" "$1.sdtd-new" && write_block "$1" "$lines" "$4" && sync "$1.sdtd-new"; then
    if [ "$(cksum <"$1")" = "$before" ]; then replace_file "$1"; return; fi
    echo "$1 was changed by another program at the same time" >&2
  fi
  rm -f "$1.sdtd-new"
  return 1
}

# Prints a sed script that deletes the block, including its marker lines. Fails if a marker is unpaired, because the
# extent of the block is then unknown.
block_deletion_script() { # file begin end
  cr=$(printf '\r') open=''
  marks=$(grep -anxF -e "$2" -e "$2$cr" -e "$3" -e "$3$cr" "$1")
  [ $? -lt 2 ] || return 1
  while IFS=: read -r line_number mark; do
    case $open:${mark%"$cr"} in
      :) ;;
      ":$2") open=$line_number ;;
      [0-9]*:"$3") echo "${open},${line_number}d"; open='' ;;
      *) report_unpaired_marker "$1" "${open:-$line_number}"; return 1 ;;
    esac
  done <<END
$marks
END
  if [ -n "$open" ]; then report_unpaired_marker "$1" "$open"; return 1; fi
}

report_unpaired_marker() { # file line-number
  echo "$1: line $2 is one of the two marks around sdtd's lines, and the other one is missing" >&2
}

write_block() { # file sed-script text-function
  sed -e "$2" "$1" >"$1.sdtd-new" || return 1
  text=$("$3"; echo .)
  if [ "$text" = . ]; then return 0; fi
  # The block must begin on a new line, also if the file has no final newline.
  if [ -s "$1.sdtd-new" ] && [ "$(tail -c 1 "$1.sdtd-new" | wc -l)" != 1 ]; then
    echo >>"$1.sdtd-new" || return 1
  fi
  "$3" >>"$1.sdtd-new"
}

# A rename can't replace a mount point, such as a container's /etc/hosts, so such a file is overwritten in place.
replace_file() { # file, whose new content is staged
  if mv -f "$1.sdtd-new" "$1" 2>/dev/null; then return 0; fi
  if cat "$1.sdtd-new" >"$1" && sync "$1" && rm -f "$1.sdtd-new"; then return 0; fi
  echo "$1 could not be written; its new content is in $1.sdtd-new" >&2
  return 1
}

set_sysctl() { # key before after
  setting=/proc/sys/$(printf '%s' "$1" | tr . /)
  now=$(cat "$setting") || return 1
  if [ "$now" = "$3" ]; then return 100; fi
  if [ "$now" != "$2" ]; then
    echo "$1 is $now: it has changed since the plan was made" >&2
    return 101
  fi
  printf '%s\n' "$3" >"$setting"
}

make_link() { # path new-target old-target; the old target is empty if the plan saw no link
  now=$(readlink "$1")
  if { [ "$now" != "$2" ] && [ "$now" != "$3" ]; } || { [ -z "$now" ] && [ -e "$1" ]; }; then
    echo "$1 has changed since the plan was made" >&2
    return 101
  fi
  create_claimed_dir "${1%/*}" folder || return 1
  if [ ! -L "$1" ]; then claim file "$1" || return 1; fi
  sync_later "${1%/*}"
  ln -sfn "$2" "$1.sdtd-new" && mv -fT "$1.sdtd-new" "$1"
}

# unpack archive sha256 destination strip gzip owner tools-function
unpack() {
  if [ -d "$3" ]; then return 100; fi
  mkdir -p "${3%/*}" || return 1
  # Another cluster's run, or the script of an interrupted run, may be unpacking the same package. The flock serializes
  # them, and the second one finds the package installed.
  {
    flock -w 600 9 || { echo "another program has locked ${3%/*} for 10 minutes" >&2; return 1; }
    unpack_locked "$@"
  } 9<"${3%/*}/"
}

unpack_locked() { # the arguments of `unpack`
  if [ -d "$3" ]; then return 100; fi
  # A download from a peer that still has the file open could change it after the checksum. It can't reach a copy.
  if [ -f "$1" ] && ! flock -n "$1" true; then
    cp "$1" "$1.copy" || { rm -f "$1.copy"; return 1; }
    mv -f "$1.copy" "$1" || return 1
  fi
  if [ "$(file_sha256 "$1")" != "$2" ]; then
    rm -f "$1"
    echo "the package was damaged on the way: its SHA-256 differs" >&2
    return 102
  fi
  new="${3%/*}/.new-$$-${3##*/}"
  rm -rf "${3%/*}"/.new-*-"${3##*/}"
  mkdir "$new" || return 1
  sync_later "${3%/*}"
  if extract_package "$1" "$5" "$4" "$new" "$6" "$7" && sync_file_systems "$new" &&
    mv -T "$new" "$3" && rm -f "$1"; then
    return 0
  fi
  rm -rf "$new"
  return 1
}

extract_package() { # archive gzip strip tree owner tools-function
  tar -x ${2:+-z} --no-same-owner --strip-components="$3" -C "$4" -f "$1" || return 1
  # Normalize the permissions: an archive's files may be owner-only or world-writable.
  chmod -R a+rX,go-w,ug-s "$4" || return 1
  "$6" "$4" || return 1
  if [ -n "$5" ]; then chown -R "$5:$(id -gn "$5")" "$4"; fi
}

# apt_install package archive sha256 unit...: installs a distribution package without starting the given units.
# Download first. Only if that fails does the operator's machine upload the package as `archive`, and retry.
apt_install() {
  command -v apt-get >/dev/null || { echo "this host has no apt-get" >&2; return 1; }
  [ "$(id -u)" = 0 ] || { echo "apt-get needs root, and sdtd has no root here" >&2; return 1; }
  # A run may install two services concurrently. apt-get waits for dpkg's lock, but not for the package lists' lock.
  { flock 7 && apt_install_locked "$@" 7<&-; } 7</var/lib/apt/
}

apt_install_locked() {
  package=$1 archive=$2 archive_sha256=$3; shift 3
  resume_installation || return 1
  if [ -z "$archive" ] && ! run_apt_get install --download-only "$package"; then
    run_apt_get update
    run_apt_get install --download-only "$package" || return 103
  fi
  # Leave units alone that are already enabled: they belong to something else, such as another version of the package.
  for apt_unit; do
    shift
    if ! systemctl is-enabled --quiet "$apt_unit" 2>/dev/null; then set -- "$@" "$apt_unit"; fi
  done
  quiet_units=$*

  set -- "$package"
  if [ -n "$archive" ]; then
    unpack_debs "$archive" "$archive_sha256" || return
    set -- "${archive%.part}.debs"/*.deb
  fi
  # While `installing` exists, facts.sh reports no package as installed: dpkg lists a package before it is configured.
  mkdir -p "$state" && printf '%s\n' "$quiet_units" "$@" >"$state/installing" &&
    sync_file_systems "$state" "${archive:-/var/cache/apt}" || return 1
  install_recorded || { forget_installation; return 1; }
  if [ -n "$archive" ]; then rm -f "$archive"; fi
}

# Completes an installation that a power cut has interrupted. Until then, apt-get refuses to install anything else.
resume_installation() {
  if [ -e "$state/installing" ]; then install_recorded --reinstall --fix-broken; fi
}

# Installs the packages in the file `installing`. Its first line lists the units that must not start; each further line
# is a package name or a .deb file.
install_recorded() { # apt-option...
  is_resumed=$#
  {
    read -r quiet_units
    while IFS= read -r wanted; do set -- "$@" "$wanted"; done
  } <"$state/installing"

  # shellcheck disable=SC2086 # split into unit names
  change_package_units mask $quiet_units || return 1
  # Images without documentation lack these directories, and some packages, such as OpenJDK, fail without them.
  mkdir -p /usr/share/man/man1 /usr/share/man/man7 || return 1
  if [ "$is_resumed" != 0 ]; then
    # shellcheck disable=SC2086 # the units may have started at boot
    systemctl stop $quiet_units 2>/dev/null
    # This fails for a package that is half unpacked, which apt-get then installs again.
    DEBIAN_FRONTEND=noninteractive dpkg --configure --pending >&2
  fi
  run_apt_get install "$@"
  code=$?
  # shellcheck disable=SC2086
  change_package_units unmask $quiet_units && change_package_units disable $quiet_units
  if [ "$code" != 0 ]; then return 1; fi

  # dpkg syncs the files that it unpacks, but not the files that maintainer scripts write.
  sync_file_systems /etc /usr /var/lib && forget_installation
}

forget_installation() {
  sync_later "$state"
  debs=$(sed -n '2s|\(\.debs\)/[^/]*$|\1|p' "$state/installing")
  rm -f "$state/installing" && sync_changes || return 1
  if [ -n "$debs" ]; then rm -rf "$debs"; fi
}

# Units that a package would start are masked during its installation, and disabled afterwards. The mask is a runtime
# mask, so it does not survive a reboot.
change_package_units() { # mask|unmask|disable unit...
  verb=$1; shift
  if [ $# = 0 ] || [ ! -d /run/systemd/system ]; then return 0; fi
  if [ "$verb" != disable ]; then set -- --runtime "$@"; fi
  systemctl "$verb" --quiet "$@" >&2
}

# Waits up to 10 minutes for dpkg's lock, which another apt may hold, but fails fast on an unresponsive mirror.
run_apt_get() { # update|install argument...
  verb=$1; shift
  if [ "$verb" != update ]; then set -- -y --no-install-recommends "$@"; fi
  DEBIAN_FRONTEND=noninteractive apt-get -q -o DPkg::Lock::Timeout=600 -o Acquire::Retries=0 -o Acquire::http::Timeout=10 \
    -o Acquire::https::Timeout=10 "$verb" "$@" >&2 || return 1 # apt-get fails with 100, which `step` reads as ok
}

unpack_debs() { # archive sha256
  if [ "$(file_sha256 "$1")" != "$2" ]; then
    rm -f "$1"
    echo "the packages were damaged on the way: their SHA-256 differs" >&2
    return 102
  fi
  debs="${1%.part}.debs"
  rm -rf "$debs"
  if mkdir -p "$debs" && tar -x -C "$debs" -f "$1"; then return 0; fi
  rm -rf "$debs"
  return 1
}

# Writes stdin to an executable file. It replaces the package's own, which knows nothing of sdtd's units, ports and folders.
add_tool() { # file
  mkdir -p "${1%/*}" && rm -f "$1" && cat >"$1" && chmod 0755 "$1"
}

add_tool_link() { # file target
  mkdir -p "${1%/*}" && rm -rf "$1" && ln -s "$2" "$1"
}

# once marker user seconds hook env-function: runs a hook unless its marker file exists, then creates that file.
# The function exports the hook's variables. MARKER.begun shows that an earlier attempt did not complete.
once() {
  if [ -e "$1" ]; then return 100; fi
  resumed=''
  if [ -e "$1.begun" ]; then resumed=1; fi
  true >>"$1.begun" && sync_file_systems "${1%/*}" || return 1
  # The hook of a run that was just interrupted may still be running. It holds this flock until it exits.
  exec 8<"$1.begun"
  flock -w "$3" 8 || { exec 8<&-; echo "an interrupted run is still doing this" >&2; return 1; }
  if [ -e "$1" ]; then
    exec 8<&-
    rm -f "$1.begun"
    return 100
  fi
  # The subshell keeps the hook's variables from other steps. The hook's output goes to stderr, shown on failure.
  (
    unset SDTD_RESUMED
    if [ -n "$resumed" ]; then export SDTD_RESUMED=1; fi
    "$5" && as_service "$2" timeout "$3" "$4" >&2 || exit
    # Make the hook's writes durable before the marker is created, so that hooks need no syncs of their own.
    IFS=: && set -f
    # shellcheck disable=SC2086 # split into data directories
    sync_file_systems "${1%/*}" ${SDTD_DATA-}
  )
  code=$?
  if [ "$code" = 124 ]; then echo "it was not finished within $3 s" >&2; fi
  if [ "$code" != 0 ]; then exec 8<&-; return 1; fi
  sync_later "${1%/*}"
  mv -f "$1.begun" "$1"
  code=$?
  exec 8<&-
  return "$code"
}

change_unit() { # change unit stop-timeout-seconds
  if [ -n "$units" ]; then change_pid_unit "$@"; else change_systemd_unit "$@"; fi
}

change_systemd_unit() {
  case $1 in
    start)
      ensure_enabled "$2" || return
      systemctl reset-failed "$2.service" 2>/dev/null
      systemctl start --no-block "$2.service"
      ;;
    restart) ensure_enabled "$2" && stop_systemd_unit "$2" "$3" && systemctl start --no-block "$2.service" ;;
    stop) stop_systemd_unit "$2" "$3" ;;
    reload) systemctl daemon-reload && systemctl reload "$2.service" && mark_config_applied "$2" ;;
    adopt) mark_config_applied "$2" ;;
    enable) enable_unit "$2" ;;
    disable) stop_systemd_unit "$2" "$3" && disable_unit "$2" ;;
  esac
}

enable_unit() { sync_later /etc/systemd/system && systemctl enable --quiet "$1.service"; } # unit

disable_unit() { # unit
  sync_later /etc/systemd/system
  if ! refusal=$(systemctl disable --quiet "$1.service" 2>&1); then
    # `disable` also fails if an interrupted run has already removed the unit file. That is not an error.
    if ! file_state=$(systemctl show -p UnitFileState --value "$1.service") || [ "$file_state" = enabled ]; then
      echo "$refusal" >&2
      return 1
    fi
  fi
  # systemd treats an empty unit file as masked, and `disable` does not remove the symlinks of a masked unit.
  if [ -f "/etc/systemd/system/$1.service" ] && [ ! -s "/etc/systemd/system/$1.service" ]; then
    rm -f /etc/systemd/system/*.wants/"$1.service" || return 1
  fi
  systemctl reset-failed "$1.service" 2>/dev/null || :
}

stop_systemd_unit() { # unit seconds
  { timeout "$2" systemctl stop "$1.service" || kill_after_timeout "$1" $?; } &&
    ! systemctl is-active --quiet "$1.service"
}

# `systemctl enable` makes systemd reload all unit files, so run it only for a disabled or changed unit.
ensure_enabled() { # unit
  # systemd caches UnitFileState, and still reports `enabled` after the symlink in multi-user.target.wants is lost.
  if [ -f "/etc/systemd/system/$1.service" ] && [ ! -L "/etc/systemd/system/multi-user.target.wants/$1.service" ]; then
    enable_unit "$1"
    return
  fi
  properties=$(systemctl show -p NeedDaemonReload,UnitFileState --value "$1.service" | sort | tr '\n' ' ')
  if [ "$properties" != "enabled no " ]; then enable_unit "$1"; fi
}

# Handles a failed `systemctl stop`. After a timeout (124), the unit is killed. A unit that is not loaded (5) counts as
# stopped: an interrupted run has already removed it.
kill_after_timeout() { # unit exit-code
  if [ "$2" = 5 ]; then return 0; fi
  if [ "$2" != 124 ]; then return 1; fi
  systemctl kill -s KILL "$1.service" && systemctl stop "$1.service" || return
  systemctl reset-failed "$1.service" 2>/dev/null || :
}

change_pid_unit() {
  ctl="$units/$2/ctl"
  case $1 in
    start) "$ctl" start ;;
    restart) stop_pid_unit "$3" && "$ctl" start ;;
    stop | disable) stop_pid_unit "$3" ;;
    reload) "$ctl" reload && mark_config_applied "$2" ;;
    adopt) mark_config_applied "$2" ;;
    enable) return 100 ;;
  esac
}

stop_pid_unit() { # seconds
  if [ -x "$ctl" ] && ! timeout "$1" "$ctl" stop; then
    kill -KILL "$("$ctl" pid)" 2>/dev/null
    "$ctl" stop
  fi
}

# Records that a unit runs with its wanted configuration. This needs no sync: after a power cut, the unit restarts and
# makes the same copy itself.
mark_config_applied() { cp -f "$state/units/$1/wanted" "$state/units/$1/running"; }

# remove_in directory command...: runs a removal inside a directory. The removal is skipped if the path leads through a
# service's symlink (`enter` returns 3), because the symlink's target does not belong to the cluster.
remove_in() (
  enter "$1"
  case $? in 0) shift; "$@" ;; 3) ;; *) exit 1 ;; esac
)

remove() { # path
  # A power cut may have left only the file's staged content.
  if [ ! -e "$1" ] && [ ! -L "$1" ] && [ ! -e "$1.sdtd-new" ]; then
    disclaim path "$1"
    return 100
  fi
  sync_before_state_change "$1" || return 1
  sync_later "$1"
  if [ -d "$1" ] && [ ! -L "$1" ] && has_mounts "$1"; then
    remove_in "$1" clear_around_mounts "$(stat -c %U "$1")" || return 1
  else remove_in "${1%/*}" rm -rf "./${1##*/}" "./${1##*/}.sdtd-new" || return 1
  fi
  disclaim path "$1"
}

# Succeeds if a file system is mounted at or below a directory.
has_mounts() { # directory
  while IFS=' ' read -r _ mount_point _; do
    # The kernel escapes a space as \040, while `printf %b` expects \0040.
    case $mount_point in *\\*) mount_point=$(printf %b "$(printf %s "$mount_point" | sed 's/\\/\\0/g')") ;; esac
    case $mount_point/ in "$1"/*) return 0 ;; esac
  done </proc/self/mounts
  return 1
}

# Empties the current directory, which has mount points at or below it. Only entries that the service's user owns are
# removed: `lost+found`, other users' files and the mount points stay.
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
  if [ ! -d "$1" ] || [ -z "$(find "$1/" -mindepth 1 -maxdepth 1 ! -name lost+found | head -n 1)" ]; then
    return 100
  fi
  echo "$1 has data now" >&2
  return 101
}

# Renames a data directory to NAME.damaged, and recreates it empty with the same owner and mode.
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
      set_owner "${before#* }" . && chmod "${before% *}" .
  )
}

remove_empty() { # folder or file
  # Delete the temporary directories of interrupted `unpack` calls, unless an `unpack` holds the flock now.
  # shellcheck disable=SC2016 # for the inner shell
  case $1 in */opt/sdtd/store) flock -n "$1/" sh -c 'rm -rf "$1"/.new-*' sh "$1" 2>/dev/null ;; esac
  if [ -f "$1" ]; then
    if [ -s "$1" ]; then return 100; fi
    remove_in "${1%/*}" rm -f "./${1##*/}" || return 100
  elif [ -e "$1" ]; then
    remove_in "${1%/*}" rmdir "./${1##*/}" 2>/dev/null || return 100
  fi
  sync_later "$1"
  disclaim path "$1"
}

# Empties a borrowed directory, which existed before the cluster, and restores its original mode and owner.
give_back() { # path mode owner
  if [ ! -d "$1" ]; then disclaim path "$1"; return 100; fi
  sync_later "$1"
  remove_in "$1" give_back_here "$2" "$3" && disclaim path "$1"
}

give_back_here() { # mode owner
  find . -mindepth 1 -maxdepth 1 ! -name lost+found -exec rm -rf {} + && chmod "$1" . && { set_owner "$2" . || :; }
}

remove_user() { # name
  if ! has_user_or_group "$1"; then disclaim user "$1"; return 100; fi
  sync_later /etc
  # userdel removes the group too. After a power cut, only the group may exist.
  if id -u "$1" >/dev/null 2>&1; then delete_account "$1"; else groupdel "$1"; fi >&2 && disclaim user "$1"
}

# A process that has left its unit, such as a hook's child, makes userdel fail with the status 8.
delete_account() { # name
  userdel "$1" && return
  [ $? = 8 ] && [ "$(id -u "$1")" != 0 ] || return 1
  setpriv --reuid="$1" sh -c 'kill -KILL -1'
  sleep 1
  userdel "$1"
}
