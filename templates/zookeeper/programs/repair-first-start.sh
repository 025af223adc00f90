#!/bin/sh
# Removes what a power cut has left of a server's first start: repair-first-start.sh DATA_FOLDER
#
# The first start deletes `initialize`, and writes `snapshot.0` without fsync. If the snapshot comes back blank, the server acts
# as a member that joins later: it does not vote, writes the epoch -1, and crashes on it. Only a founding member has a
# `snapshot.0`, and a founding member without any transaction can safely initialize the ensemble again.
set -e
cd "$1/version-2" 2>/dev/null || exit 0

for file in log.* snapshot.*; do
  if [ -e "$file" ] && [ "$file" != snapshot.0 ]; then exit 0; fi
done

if [ -e snapshot.0 ] && [ "$(tr -d '\000' <snapshot.0 | wc -c)" -eq 0 ]; then
  if [ ! -e ../initialize ]; then : >../initialize; fi
  sync ..
  rm snapshot.0
fi

if [ -e ../initialize ]; then
  for file in acceptedEpoch currentEpoch; do
    if grep -qsx -e -1 "$file"; then rm "$file"; fi
  done
fi
