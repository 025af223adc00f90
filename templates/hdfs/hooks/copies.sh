#!/bin/sh
# Raises the replication factor of existing files to `dfs.replication`: files written with fewer DataNodes have a lower one.
# Each factor is applied only once, and recorded in an xattr of `/`, so that a factor which a user lowers later is kept.
factor=$(sed -n 's:.*<name>dfs.replication</name><value>\([0-9]*\)</value>.*:\1:p' "$SDTD_CONFIG/datanode/hdfs-site.xml")
hdfs() { sh "$SDTD_CONFIG/client/run.sh" hdfs "$@"; }
webhdfs() { sh "$SDTD_CONFIG/client/run.sh" webhdfs "$@"; }
# A new file system needs none of the three JVMs below.
if webhdfs GET / op=GETCONTENTSUMMARY | grep -q '"fileCount":0[,}]' &&
    webhdfs PUT / op=SETXATTR xattr.name=trusted.sdtd.copies "xattr.value=\"$factor\"" flag=CREATE,REPLACE; then
    exit 0
fi
applied=$(hdfs dfs -getfattr -n trusted.sdtd.copies / 2>/dev/null | sed -n 's/^trusted\.sdtd\.copies="\([0-9]*\)"$/\1/p')
if [ "${applied:-0}" -ge "$factor" ]; then
    echo "all files want $factor copies already, or what somebody said"
    exit 0
fi
scratch=$(mktemp -d) || exit 1
trap 'rm -rf "$scratch"' EXIT
attempts=0
while :; do
    hdfs fsck / -files >"$scratch/fsck" 2>&1
    grep -q "^The filesystem under path '/' is " "$scratch/fsck" || { tail -n 1 "$scratch/fsck"; exit 1; }
    # List the files with a lower factor. Escape glob characters, since FsShell expands them in paths.
    sed -n 's:^\(/.*\) [0-9]* bytes, replicated\: replication=\([0-9]*\), .*:\2 \1:p' "$scratch/fsck" |
        awk -v want="$factor" '$1 < want { sub(/^[0-9]+ /, ""); print }' | sed 's/[][*?{}\\]/\\&/g' >"$scratch/paths"
    [ -s "$scratch/paths" ] || break
    # Files are deleted and created meanwhile, so ignore errors of setrep and list again.
    attempts=$((attempts + 1))
    [ $attempts -le 5 ] || { echo "files that want fewer than $factor copies still: $(wc -l <"$scratch/paths")"; exit 1; }
    echo "files that want $factor copies from now on: $(wc -l <"$scratch/paths")"
    tr '\n' '\0' <"$scratch/paths" | xargs -0 sh "$SDTD_CONFIG/client/run.sh" hdfs dfs -setrep "$factor" >"$scratch/setrep" 2>&1
done
hdfs dfs -setfattr -n trusted.sdtd.copies -v "$factor" /
