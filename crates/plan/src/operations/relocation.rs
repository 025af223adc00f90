//! The hooks for a cluster that has moved to another network (`transitions/relocation.rs`).

use sdtd_catalog::hook_environment;
use sdtd_plan_model::{Batch, InstanceView, Step};

use crate::desired::init_marker_path;
use crate::hosts::paths::HostPaths;

use super::full_stop::insert_before_start;
use super::host_preparation::with_temporary_hook;
use super::stage_context::RoleContext;

/// The timeout, in seconds, of the hook that corrects the addresses in an instance's data.
const READDRESS_TIMEOUT: u64 = 600;

impl RoleContext<'_> {
    /// Adds the role's `readdress_hook` to a batch that starts an instance, after its files.
    pub(super) fn add_readdressing(&self, member: &InstanceView, batch: &mut Batch) {
        insert_before_start(batch, self.readdress_steps(member).unwrap_or_default());
    }

    /// Returns the steps that run the `readdress_hook`. The hook is installed only temporarily,
    /// since most clusters never need it.
    fn readdress_steps(&self, member: &InstanceView) -> Option<Vec<Step>> {
        let context = self.stage.context;
        let hook = self.spec.readdress_hook.as_ref()?;
        let folder = context.catalog.service_folder(&member.id.service)?;
        let paths = HostPaths::new(context.cluster, &context.cluster.hosts[&member.id.host]);
        let state = paths.unit_state_folder(&member.unit);
        let marker = init_marker_path(&state, "readdress");
        // Instances of one host start at the same time, so each has its own copy.
        let hook_path = format!("{state}/readdress");

        let mut addresses = Vec::new();
        for other in context.planned_instances() {
            if let Some(number) = other
                .number
                .filter(|_| other.id.service == member.id.service)
            {
                addresses.push(format!("{number}={}", other.address));
            }
        }
        let mut env = member.env.clone();
        env.insert(hook_environment::ADDRESSES.to_owned(), addresses.join(" "));

        let correction = Step::Once {
            name: "correct the addresses in its data".to_owned(),
            hook: hook_path.clone(),
            marker: marker.clone(),
            user: member.user.clone(),
            env,
            within: READDRESS_TIMEOUT,
        };
        let text = folder.text_file(hook)?;
        Some(with_temporary_hook(
            &paths,
            &hook_path,
            &marker,
            text,
            vec![correction],
        ))
    }
}
