//! Local hosts run the scripts and packages of real hosts, so only a machine with Linux has them.

use sdtd_inventory::{Cluster, HostConnection};
use sdtd_model::OperatorSystem;

use crate::cli::error::usage_error;
use crate::failure::CommandFailure;

/// Refuses local hosts on a system that can't run them. `subject` says what asks for them, such as
/// "`n1` has `connection: local`".
pub(crate) fn require_local_hosts(
    system: OperatorSystem,
    subject: &str,
) -> Result<(), CommandFailure> {
    if system.is_linux() {
        return Ok(());
    }
    Err(usage_error(
        format!("{subject}, but local hosts need Linux, and this machine has another system"),
        "use boards or virtual machines over SSH (`sdtd init --hosts LIST` writes such an \
         inventory), or run sdtd in a virtual machine with Linux",
    ))
}

/// Refuses an inventory with a local host on a system that can't run it.
pub(super) fn check_local_hosts(
    cluster: &Cluster,
    system: OperatorSystem,
) -> Result<(), CommandFailure> {
    for (name, host) in &cluster.hosts {
        if matches!(host.connection, HostConnection::Local { .. }) {
            require_local_hosts(system, &format!("host `{name}` has `connection: local`"))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use sdtd_catalog::Catalog;
    use sdtd_inventory::{InventoryVariables, ReadContext, check_inventory};

    use super::*;

    #[test]
    fn a_mac_refuses_only_local_hosts() {
        let context = ReadContext {
            catalog: &Catalog::load(&[]).unwrap(),
            variables: &InventoryVariables::new(),
            folder: "/".as_ref(),
        };
        let is_accepted = |host: &str, system| {
            let text =
                format!("cluster: c\nhosts: {{ a: {host} }}\nservices: {{ dashboard: {{}} }}");
            let (cluster, _) = check_inventory(&text, &context).unwrap();
            check_local_hosts(&cluster, system).is_ok()
        };

        let mac = OperatorSystem::MacOs { has_homebrew: true };
        assert!(!is_accepted("{ connection: local }", mac));
        assert!(is_accepted("10.0.0.1", mac));
        assert!(is_accepted("{ connection: local }", OperatorSystem::Fedora));
    }
}
