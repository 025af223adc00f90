#!/bin/sh
# Succeeds if the server rejects unauthenticated requests, and a kernel runs a cell.
exec /usr/bin/python3 "$SDTD_CONFIG/control.py" check
