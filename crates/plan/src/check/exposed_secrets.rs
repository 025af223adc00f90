//! Checks that no value from the secrets is in a unit, which all users of a host can read.

use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;

use crate::desired::DesiredInstance;
use crate::render::context::RenderContext;

use super::{CheckKind, HostCheck};

pub(super) fn exposed_secret_checks(
    context: &RenderContext<'_>,
    host: &HostName,
    desired: &[DesiredInstance],
) -> Vec<HostCheck> {
    let mut checks = Vec::new();
    for DesiredInstance { member, unit, .. } in desired {
        if &member.id.host == host && context.cluster.security.has_secret_in(&unit.text) {
            let found = format!(
                "all users can read a value from the secrets in the unit {}",
                member.unit
            );
            let help = "use it under `config:` or in a secret setting, not under `env:` or `jvm:`";
            checks.push(
                HostCheck::pass(CheckKind::Secrets, host, found)
                    .warn(ErrorCode::SecretExposed, help),
            );
        }
    }
    checks
}
