#!/bin/sh
# Begins and ends upstream's rolling upgrade, before a NameNode stops and after it has started.
#
# 1. Before the first NameNode gets a new version, both save an image to roll back to. From then on they keep the old
#    format of their files, whichever version they run.
# 2. Once sdtd has finalized the upgrade or gone back, and all NameNodes run the wanted version, the rolling upgrade is
#    finalized. Any sooner, a new NameNode would write a format that an old one can't read.
dfsadmin() { sh "$SDTD_CONFIG/client/run.sh" hdfs dfsadmin "$@" 2>&1; }
has_rollback_image() { ls "${SDTD_DATA%%:*}"/current/fsimage_rollback_* >/dev/null 2>&1; }

# Prints a text attribute of the NameNode at an address; nothing if it does not answer.
attribute_at() { # ADDRESS BEAN::ATTRIBUTE
    perl "$SDTD_CONFIG/namenode/http-get.pl" "$1:$SDTD_PORT_NAMES_HTTP" "/jmx?get=Hadoop:service=NameNode,name=$2" |
        sed -n "s/.*\"${2#*::}\" : \"\([[:alnum:]_.]*\).*/\1/p"
}

# A NameNode refuses writes until 30 s after the DataNodes have reported. With a single one, the verification would
# fail by that. The wait is limited, since DataNodes that are down may only be started by a later step.
wait_until_writable() {
    deadline=$(($(date +%s) + 75))
    until [ "$(attribute_at "$SDTD_ADDRESS" FSNamesystemState::FSState)" = Operational ] || [ "$(date +%s)" -ge "$deadline" ]; do
        sleep 1
    done
}

begin_upgrade() {
    has_rollback_image && [ -z "$SDTD_RESUMED" ] && return
    told=$(dfsadmin -rollingUpgrade query) || fail "$told"
    case $told in
        *"no rolling upgrade in progress"*)
            # A single NameNode saves its image only in safe mode, and leaves that by itself afterwards.
            [ -n "$SDTD_PEERS" ] || told=$(dfsadmin -safemode enter) || fail "$told"
            if ! told=$(dfsadmin -rollingUpgrade prepare); then
                [ -n "$SDTD_PEERS" ] || dfsadmin -safemode leave >/dev/null
                fail "$told"
            fi
            ;;
    esac

    # The standby saves the image once it has read of the upgrade in the journal, and sends it to the active one.
    until has_rollback_image && dfsadmin -rollingUpgrade query | grep -q 'Proceed with rolling upgrade'; do sleep 2; done
}

end_upgrade() {
    has_rollback_image || return 0
    wanted=${SDTD_HOME##*/hdfs-}
    for address in $SDTD_ADDRESS $SDTD_PEERS; do
        until version=$(attribute_at "$address" NameNodeInfo::SoftwareVersion) && [ -n "$version" ]; do sleep 2; done
        [ "$version" = "${wanted%%-*}" ] || return 0
    done

    # It is refused while the NameNode is in safe mode, as after its start.
    until dfsadmin -rollingUpgrade finalize; do sleep 2; done

    # A standby only reads finished segments of the journal, and must not stop before it has read this.
    [ -z "$SDTD_PEERS" ] || dfsadmin -rollEdits
    while has_rollback_image; do sleep 2; done
}

fail() {
    printf '%s\n' "$1" | tail -n 3
    exit 1
}

[ -n "$SDTD_PEERS" ] || wait_until_writable
if [ -n "$SDTD_UPGRADED_FROM" ]; then begin_upgrade; else end_upgrade; fi
