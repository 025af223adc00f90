# Changes into the backup directory, and creates it if it is missing. Refuses if the backup disk is not mounted: the
# backups would then fill the file system that has the mount point, which is often an SD card.
# shellcheck shell=sh disable=SC2154 # `folder` is set above
folder=${folder%/}
parent=${folder%/*}
refuse() { echo "$1" >&2; exit 1; }

place=$folder
while [ -n "$place" ]; do
  if findmnt --fstab --mountpoint "$place" >/dev/null 2>&1 && ! findmnt --mountpoint "$place" >/dev/null; then
    refuse "the disk of $place is not mounted: \`sudo mount $place\` mounts it"
  fi
  place=${place%/*}
done

if [ ! -d "$folder/" ]; then
  [ -d "$parent/" ] || refuse "$parent does not exist: mount its disk, or create it"
  case $parent in
    */mnt/* | */media/*)
      if [ -z "$(ls -A "$parent")" ] && ! findmnt --mountpoint "$parent" >/dev/null 2>&1; then
        refuse "$parent is empty, and no disk is mounted there: mount it, or create $folder yourself"
      fi
      ;;
  esac
  mkdir "$folder" || exit
fi
cd "$folder/" || exit
