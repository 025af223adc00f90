# shellcheck shell=sh
# as_service user command...: runs a hook as its service's unit would. It has no capabilities and can't gain any, does
# not see people's homes, and can't write to configuration, packages or the folders in $SDTD_READ_ONLY.
# Without a user, it runs as it is.
as_service() (
  account=$1; shift
  [ -n "$account" ] || exec "$@"
  cd / || exit
  set -- setpriv --reuid="$account" --regid="$(id -gn "$account")" --init-groups --no-new-privs --bounding-set=-all "$@"

  # In a container that allows no mounts, systemd does without them too.
  unshare --mount true 2>/dev/null || exec "$@"
  # shellcheck disable=SC2016 # for the inner shell
  exec unshare --mount sh -ec '
    for folder in /etc /opt/sdtd; do [ ! -d $folder ] || mount -n -o rbind,ro $folder $folder; done
    for folder in /home /root; do
      case :${SDTD_DATA-} in *:$folder/*) ;; *) [ ! -d $folder ] || mount -n -t tmpfs -o ro hidden $folder ;; esac
    done
    IFS=:
    for folder in ${SDTD_READ_ONLY-}; do [ ! -d "$folder" ] || mount -n -o rbind,ro "$folder" "$folder"; done
    exec "$@"' sh "$@"
)
