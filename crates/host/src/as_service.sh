# shellcheck shell=sh
# as_service user command...: runs a command in the same sandbox as the service's unit. The command has no capabilities
# and can't gain any, does not see home directories, and can't write to configuration, packages or the directories in
# $SDTD_READ_ONLY. With an empty user, the command runs without a sandbox.
as_service() (
  account=$1; shift
  [ -n "$account" ] || exec "$@"
  cd / || exit
  set -- setpriv --reuid="$account" --regid="$(id -gn "$account")" --init-groups --no-new-privs --bounding-set=-all "$@"

  # A container may forbid mount namespaces. systemd then skips the sandbox's mounts too.
  unshare --mount true 2>/dev/null || exec "$@"
  # shellcheck disable=SC2016 # for the inner shell
  exec unshare --mount sh -ec '
    for folder in /etc /opt/sdtd; do
      if [ -d $folder ]; then mount -n -o rbind,ro $folder $folder; fi
    done
    for folder in /home /root; do
      case :${SDTD_DATA-} in *:$folder/*) continue ;; esac
      if [ -d $folder ]; then mount -n -t tmpfs -o ro hidden $folder; fi
    done
    IFS=:
    for folder in ${SDTD_READ_ONLY-}; do
      if [ -d "$folder" ]; then mount -n -o rbind,ro "$folder" "$folder"; fi
    done
    exec "$@"' sh "$@"
)
