# shellcheck shell=sh disable=SC2154 # state is set above by the caller
# The host's ledger: what sdtd makes is written into it first, and out of it once it is removed. Anything else is
# somebody else's. What lies in the cluster's own state folder needs no line.
claim() { # kind name
  case $2 in "$state" | "$state"/*) return 0 ;; esac
  mkdir -p "$state" && printf '+ %s "%s"\n' "$1" "$2" >>"$state/ledger"
}

disclaim() { # path|user|block name
  [ ! -e "$state/ledger" ] || printf -- '- %s "%s"\n' "$1" "$2" >>"$state/ledger"
}

# Whether a path is a folder or can become one.
can_be_folder() { # path
  if { [ -e "$1" ] || [ -L "$1" ]; } && [ ! -d "$1" ]; then
    echo "$1 exists already and is not a folder" >&2
    return 1
  fi
}

# Makes a folder, and claims it and those above it that were missing.
new_dir() { # path kind
  [ ! -d "$1" ] || return 0
  can_be_folder "$1" || return 1
  at=${1%/*} above=''
  while [ -n "$at" ] && [ ! -d "$at" ]; do
    can_be_folder "$at" || return 1
    case $at in "$state" | "$state"/*) ;; *) above="+ folder \"$at\"
$above" ;; esac
    at=${at%/*}
  done
  mkdir -p "$state" || return 1
  [ -z "$above" ] || printf %s "$above" >>"$state/ledger" || return 1
  { [ "$2" = internal ] || claim "$2" "$1"; } && (enter "$1" create)
}
