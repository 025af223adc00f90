//! Tests of `facts.sh`, run in every shell that a host may have.

mod facts_script;
