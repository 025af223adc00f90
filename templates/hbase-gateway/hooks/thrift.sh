#!/bin/sh
# Whether a Thrift request reaches HBase: exit 0 if so, 1 if not.
exec perl "$SDTD_CONFIG/list-tables.pl" "$SDTD_ADDRESS" "$SDTD_PORT_THRIFT"
