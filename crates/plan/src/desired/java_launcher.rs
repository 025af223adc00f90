//! The script that starts Java with a class archive (`templates/_lib/start-java.sh.j2`).
//!
//! It only makes the next start faster. So an instance that runs without it is not restarted: its
//! unit is rewritten, and its fingerprint stays the same.

/// The script's name in the state folder of a unit.
pub(crate) const JAVA_LAUNCHER: &str = "start-java";

/// Returns the text of a systemd unit as it would be without the script.
pub(super) fn without_java_launcher(unit: &str) -> String {
    let end_of_launcher = format!("/{JAVA_LAUNCHER}\" ");
    let Some((before, command)) = unit.split_once(&end_of_launcher) else {
        return unit.to_owned();
    };
    match before.rsplit_once("OOMPolicy=continue\nExecStart=") {
        Some((before, _launcher)) => format!("{before}ExecStart={command}"),
        None => unit.to_owned(),
    }
}
