# Holds one host's SSH access for the package relay: describes the host, reads instructions, adds keys, and waits.
# When stdin is closed, for whatever reason, the script removes everything that it has installed.
# shellcheck shell=sh disable=SC2154 # state, incoming, cluster, run, lasts and sums are set above by the caller
export LC_ALL=C
unset TZ
umask 077
nl='
'
say() { printf '@fan %s\n' "$*"; }

mark="$state/fan-out/$run" run_dir="/run/sdtd-fan-out.$cluster/$run" edited_keys_file=''
# shellcheck disable=SC2317 # called by the trap
clean_up() {
  trap '' HUP INT PIPE TERM
  rm -rf "$run_dir"
  rmdir "${run_dir%/*}" 2>/dev/null
  rm -f "$incoming"/*.fan-"$run"
  if [ -z "$edited_keys_file" ] || remove_key_lines "$edited_keys_file" "$cluster $run"; then rm -f "$mark"; fi
  rmdir "$state/fan-out" 2>/dev/null
}
trap 'exit 1' HUP INT PIPE TERM

addresses() {
  awk '/\/32 host LOCAL/ { print last } { last = $2 }' /proc/net/fib_trie
  awk '$4 == "00" { gsub(/..../, "&:", $1); sub(/:$/, "", $1); print $1 }' /proc/net/if_inet6
}

describe_host() { # the fields of $SSH_CONNECTION: client-address client-port server-address server-port
  say user "${SUDO_USER:-$(id -un)}"
  if [ -n "${4:-}" ]; then say port "$4"; fi
  for a in $(addresses 2>/dev/null | sort -u); do say address "$a"; done
  if command -v ssh >/dev/null; then say client; fi
  file=$(find_authorized_keys) || file=''
  if [ -n "$file" ]; then say serves; fi
  for f in /etc/ssh/ssh_host_*_key.pub; do
    if [ -r "$f" ] && read -r kind key _ <"$f"; then say key "$kind" "$key"; fi
  done
  for s in $sums; do
    f=$incoming/$s.part
    if [ -s "$f" ] && n=$(stat -c %s "$f"); then
      say part "$s" "$n" "$(head -c "$n" "$f" | sha256sum | cut -c 1-64)"
    fi
  done
  say told
}

read_instructions() { # fails if stdin ends before `go`
  secret='' line=''
  while IFS= read -r instruction; do
    case $instruction in
      go) return 0 ;;
      "drop "*) rm -f "$incoming/${instruction#drop }.part" ;;
      "key "*) secret=$secret${instruction#key }$nl ;;
      "line "*) line=${instruction#line } ;;
    esac
  done
  return 1
}

# Peers download from a hard link to each package, because `unpack` deletes the .part file while they may still need it.
link_parts() {
  umask 022
  mkdir -p "$incoming" || return 1
  for s in $sums; do : >>"$incoming/$s.part" && ln -f "$incoming/$s.part" "$incoming/$s.fan-$run" || return 1; done
}

grant_access() {
  (umask 022; mkdir -p "$state") && mkdir -p "$state/fan-out" "$run_dir" || return 1
  printf '%s' "$secret" >"$run_dir/key"
  if [ -n "$file" ] && [ -n "$line" ]; then
    # Write the marker first, so that `sweep_fan_out` finds the key if the host crashes.
    edited_keys_file=$file
    printf '%s\n' "$file" "$incoming" >"$mark" && sync -f "$mark" || return 1
    (link_parts) || return 1
    # The expiry is in local time, because older versions of sshd do not accept UTC.
    until=$(date -d "@$(($(date +%s) + lasts))" +%Y%m%d%H%M%S) || return 1
    add_key_line "$file" "expiry-time=\"$until\",$line" && say serving
  fi
  say ready
}

# shellcheck disable=SC2086 # split $SSH_CONNECTION into its fields
describe_host ${1:-}
read_instructions || exit 0
trap clean_up EXIT
grant_access || exit 1
while IFS= read -r _; do :; done
exit 0
