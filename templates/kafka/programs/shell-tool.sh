#!/bin/sh
# Runs a tool of Kafka for the cluster: shell-tool.sh TOOL CONFIG_OPTION ARGUMENT…
# It adds $KAFKA_BOOTSTRAP and the file $KAFKA_CLIENT_CONFIG, unless the arguments name other servers.
tool=$1 config_option=$2
shift 2

server_option=--bootstrap-server
config=${KAFKA_CLIENT_CONFIG-}
skip=false
remaining=$#
while [ "$remaining" -gt 0 ]; do
    argument=$1
    shift
    remaining=$((remaining - 1))
    if $skip; then
        skip=false
        continue
    fi

    next=''
    if [ "$remaining" -gt 0 ]; then next=$1; fi
    case "$argument $next" in
        # Tutorials write this address, where a local host or a cluster with security has no port.
        '--bootstrap-server localhost:9092' | '--broker-list localhost:9092') skip=true; continue ;;
        '--bootstrap-server=localhost:9092 '*) continue ;;
        --bootstrap-* | --broker-list* | --zookeeper*) server_option='' config='' ;;
        "$config_option"* | --command-config*) config='' ;;
    esac
    set -- "$@" "$argument"
done

exec "$KAFKA_HOME/bin/$tool" ${server_option:+"$server_option" "$KAFKA_BOOTSTRAP"} ${config:+"$config_option" "$config"} "$@"
