# shellcheck shell=sh
# The two scripts of a user's shell; see user_shell.rs. Both set `folder`, the session's temporary directory.

# Sends a signal to the session's processes, and fails if there are none. The processes are found by their environment
# variable SDTD_SHELL, because daemonized ones have left the process group.
signal_session() { # SIGNAL
  pids=$(grep -lzxF "SDTD_SHELL=$folder" /proc/[0-9]*/environ 2>/dev/null | cut -d/ -f3)
  [ -n "$pids" ] || return 1
  # shellcheck disable=SC2086 # a list
  kill -s "$1" $pids 2>/dev/null || true
}

# Gives the session's processes five seconds to exit, kills the rest, and deletes the directory.
close_session() {
  polls=0
  if signal_session HUP; then
    while [ $polls -lt 50 ] && signal_session CONT; do
      sleep 0.1
      polls=$((polls + 1))
    done
    signal_session KILL
  fi
  rm -rf "$folder"
}

# Creates the session's directory, and serves control requests until stdin is closed or the heartbeat times out.
control_session() { # MAX_SILENCE_SECONDS
  folder=$(mktemp -d /tmp/sdtd-shell.XXXXXXXXXX) || exit
  trap close_session EXIT
  trap exit HUP INT PIPE TERM
  chmod 711 "$folder"
  echo "@sdtd-session $folder"

  # shellcheck disable=SC2016 # for the inner shell
  while request=$(timeout "$1" sh -c 'read -r line && echo "$line"'); do
    # shellcheck disable=SC2086 # the arguments of stty
    case $request in
      signal\ *) signal_session "${request#* }" ;;
      rows\ *) stty -F "$(cat "$folder/tty")" $request ;;
    esac 2>/dev/null
  done
}

# Runs a script as a user, and exits with its code. With a size such as `rows 24 cols 80`, the script gets a terminal.
run_session() { # AS_SERVICE_FUNCTION USER SCRIPT SIZE
  mkdir -m 700 "$folder/home" && printf '%s\n' "$3" >"$folder/home/.session" || exit
  if [ -n "$2" ]; then
    chown -R "$2:" "$folder/home" || exit
  fi
  printf '%s\n' "$1" >"$folder/start"
  start="as_service '$2' env SDTD_SHELL=$folder"

  if [ -z "$4" ]; then
    echo @sdtd-started
    # Only the user's script gets stderr: the wrapping shells would print there which signal has killed the script.
    exec 3>&2 2>/dev/null
    echo "$start setsid -w sh -c 'exec sh \$0 2>&3 3>&-' $folder/home/.session" >>"$folder/start"
    sh "$folder/start"
  else
    command -v script >/dev/null || { echo 'the host lacks the program script, of util-linux' >&2; exit 1; }
    # The trap keeps the waiting shell alive when the user presses Ctrl-C.
    printf '%s\n' "trap : INT QUIT; tty >$folder/tty; stty iutf8 $4; [ -z '$2' ] || chown '$2' \"\$(tty)\"" \
      "$start sh $folder/home/.session" >>"$folder/start"
    echo @sdtd-started
    script -qefc "exec sh $folder/start" /dev/null
  fi
  code=$?
  # Kill background processes, which would keep stdout open.
  close_session
  exit $code
}
