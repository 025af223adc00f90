//! Tells users which security step is waiting for their action.

use sdtd_inventory::{ClusterSecurity, SecuritySwitch};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::security::SecurityPhase;

/// Describes the security steps that wait for the user in this state, each with its command.
#[must_use]
pub fn pending_security_notes(security: &ClusterSecurity) -> Vec<Problem> {
    let phase = security.state.phase;
    let pending = match (security.switch, phase) {
        (SecuritySwitch::On, SecurityPhase::Closed)
        | (SecuritySwitch::Off | SecuritySwitch::Unset, SecurityPhase::Plain) => None,
        (SecuritySwitch::On, SecurityPhase::Moved) => Some((
            "anyone can still do anything in plaintext",
            "give all programs the settings of `sdtd users show NAME`, then run `sdtd security on --finalize`",
        )),
        (SecuritySwitch::Off, SecurityPhase::Open) => Some((
            "plaintext works again, and TLS still does",
            "move all programs to plaintext, then run `sdtd security off --finalize`",
        )),
        (SecuritySwitch::Unset, _) => Some((
            "the inventory has no `security:`",
            "add `security: on` to keep it, or `security: off`",
        )),
        _ => Some(("the inventory wants another one", "run `sdtd deploy`")),
    };
    let phase_note = pending.map(|(cause, help)| {
        Problem::new(
            ErrorCode::SecurityUnfinished,
            format!("security is in the phase `{phase}`: {cause}"),
        )
        .with_help(help)
    });
    let mut notes: Vec<_> = phase_note.into_iter().collect();

    if let [old, new] = security.state.authorities.as_slice() {
        let cause = format!(
            "the certificate authority {} has not replaced {} yet",
            new.id, old.id
        );
        let help = "restart all programs with the file of `sdtd security export-ca`, \
                    then run `sdtd security replace-ca --finalize`";
        notes.push(Problem::new(ErrorCode::SecurityUnfinished, cause).with_help(help));
    }
    notes
}
