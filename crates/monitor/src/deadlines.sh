# Defines `print_deadlines`, which prints what the host knows of backups, restores and certificates; deadlines.rs parses it. It
# starts no process. The caller sets `state` to the cluster's state folder, and `units` to the names of the host's units.
# shellcheck shell=sh disable=SC2154 # see above

print_lines() { # prefix file
  [ -f "$2" ] || return 0
  while IFS= read -r line || [ -n "$line" ]; do printf 'deadline:%s %.60000s\n' "$1" "$line"; done <"$2"
}

print_deadlines() {
  # A host on which the cluster is not deployed yet has no say about its backups.
  if [ -e "$state/record.json" ]; then
    echo 'deadline:member yes'
    print_lines last-backup "$state/last-backup"
    print_lines restores "$state/restoring.json"
    print_lines schedule "$state/backup-schedule"
  fi
  for unit in $units; do
    print_lines certificate "$state/units/$unit/certificate.json"
    print_lines route "$state/units/$unit/route-certificates"
  done
}
