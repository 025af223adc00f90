#!/bin/sh
# Reverts a KRaft migration in ZooKeeper once all KRaft controllers have stopped, so that a broker is elected again. Idempotent.
# shellcheck source=/dev/null # rendered beside it
. "$SDTD_CONFIG/metadata.sh"

# Reads all znodes with one start of the client: the cluster has no controller until /controller is deleted.
read_znodes() {
    responses=$(printf '%s\n' 'get /controller_epoch' 'get /controller' 'get /migration' | zookeeper)
    epoch=$(printf '%s\n' "$responses" | sed -n '/^[0-9][0-9]*$/p')
    controller_kraft_epoch=$(number_beside brokerid kraftControllerEpoch)
    migration_epoch=$(number_beside kraft_metadata_offset kraft_controller_epoch)
    [ -n "$epoch" ] || { printf '%s\n' "$responses" | tail -n 3; exit 1; }
}

# number_beside MARKER_KEY KEY: prints the number at KEY in the JSON response that also has MARKER_KEY.
number_beside() { printf '%s\n' "$responses" | sed -n "/\"$1\"/s/.*\"$2\":\"\{0,1\}\(-\{0,1\}[0-9]*\).*/\1/p"; }

read_znodes
# Each partition state has the epoch of the controller that wrote it last. A broker that becomes the controller increments
# /controller_epoch, which may be behind the KRaft epoch. With a stale epoch, that broker could not update any partition.
if [ "${migration_epoch:-0}" -gt "$epoch" ]; then
    set -- "set /controller_epoch $migration_epoch"
    epoch=$migration_epoch
fi
# A /controller with a KRaft epoch names a stopped KRaft controller. A broker's registration (none or -1) must stay.
if [ "${controller_kraft_epoch:--1}" != -1 ]; then set -- "$@" 'delete /controller'; fi
if [ -n "$migration_epoch" ]; then set -- "$@" 'delete /migration'; fi
if [ $# = 0 ]; then exit 0; fi
expected_epoch=$epoch
printf '%s\n' "$@" | zookeeper >/dev/null
read_znodes
if [ "$epoch" -lt "$expected_epoch" ] || [ "${controller_kraft_epoch:--1}" != -1 ] || [ -n "$migration_epoch" ]; then
    echo "ZooKeeper still names a controller that is gone"
    printf '%s\n' "$responses" | tail -n 3
    exit 1
fi
