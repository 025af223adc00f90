#!/bin/sh
# Prepares and finalizes HDFS's rolling upgrade. Runs before a NameNode stops and after it has started.
#
# 1. Before the first NameNode gets a new version, both NameNodes save a rollback image. From then on they keep the old
#    layout version, whichever release they run.
# 2. Once sdtd has finalized or reverted the upgrade, and all NameNodes run the wanted version, the rolling upgrade is
#    finalized. Any sooner, a new NameNode would write a format that an old one can't read.
dfsadmin() { sh "$SDTD_CONFIG/client/run.sh" hdfs dfsadmin "$@" 2>&1; }
has_rollback_image() { ls "${SDTD_DATA%%:*}"/current/fsimage_rollback_* >/dev/null 2>&1; }

# Prints a JMX string attribute of the NameNode at an address; nothing if that NameNode does not respond.
attribute_at() { # ADDRESS BEAN::ATTRIBUTE
    perl "$SDTD_CONFIG/namenode/http-get.pl" "$1:$SDTD_PORT_NAMES_HTTP" "/jmx?get=Hadoop:service=NameNode,name=$2" |
        sed -n "s/.*\"${2#*::}\" : \"\([[:alnum:]_.]*\).*/\1/p"
}

# A NameNode refuses writes until 30 s after the DataNodes have reported. With a single NameNode, that would fail the
# verification. The wait has a timeout, since DataNodes that are down may only be started by a later step.
wait_until_writable() {
    deadline=$(($(date +%s) + 75))
    until [ "$(attribute_at "$SDTD_ADDRESS" FSNamesystemState::FSState)" = Operational ] || [ "$(date +%s)" -ge "$deadline" ]; do
        sleep 1
    done
}

begin_upgrade() {
    if has_rollback_image && [ -z "$SDTD_RESUMED" ]; then return 0; fi
    output=$(dfsadmin -rollingUpgrade query) || fail "$output"
    case $output in
        *"no rolling upgrade in progress"*)
            # A single NameNode saves its image only in safe mode, and leaves safe mode by itself afterwards.
            if [ -z "$SDTD_PEERS" ]; then
                output=$(dfsadmin -safemode enter) || fail "$output"
            fi
            if ! output=$(dfsadmin -rollingUpgrade prepare); then
                if [ -z "$SDTD_PEERS" ]; then dfsadmin -safemode leave >/dev/null; fi
                fail "$output"
            fi
            ;;
    esac

    # The standby saves the image once it has read the upgrade marker in the edit log, and uploads it to the active NameNode.
    until has_rollback_image && dfsadmin -rollingUpgrade query | grep -q 'Proceed with rolling upgrade'; do sleep 2; done
}

end_upgrade() {
    has_rollback_image || return 0
    wanted=${SDTD_HOME##*/hdfs-}
    for address in $SDTD_ADDRESS $SDTD_PEERS; do
        until version=$(attribute_at "$address" NameNodeInfo::SoftwareVersion) && [ -n "$version" ]; do sleep 2; done
        [ "$version" = "${wanted%%-*}" ] || return 0
    done

    # Finalizing fails while the NameNode is in safe mode, as it is after a start.
    until dfsadmin -rollingUpgrade finalize; do sleep 2; done

    # A standby only reads finished segments of the edit log, and must not stop before it has read the finalization.
    if [ -n "$SDTD_PEERS" ]; then dfsadmin -rollEdits; fi
    while has_rollback_image; do sleep 2; done
}

fail() {
    printf '%s\n' "$1" | tail -n 3
    exit 1
}

if [ -z "$SDTD_PEERS" ]; then wait_until_writable; fi
if [ -n "$SDTD_UPGRADED_FROM" ]; then begin_upgrade; else end_upgrade; fi
