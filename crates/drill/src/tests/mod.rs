//! Tests of `host.sh`, run in every shell that a host may have.

mod host_script;
