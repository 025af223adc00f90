# Verifies the checksum of the uploaded copy of sdtd, removes older copies, and runs it as an unprivileged worker.
# shellcheck shell=sh disable=SC2154 # the caller sets `program` and `sum`
cd "${program%/*}" || exit
name=./${program##*/}
if [ "$(sha256sum <"$name")" != "$sum  -" ]; then
  rm -f "$name"
  echo "its copy of sdtd was damaged and is removed; try again"
  exit 1
fi
for other in ./*.part; do
  if [ "$other" != "$name" ]; then
    rm -f "$other"
  fi
done
chmod 755 . "$name"
exec setpriv --reuid=65534 --regid=65534 --clear-groups "$name" bench-worker
