//! Writes a file of the cluster's state outside a plan, by the step with which plans write it.

use sdtd_host::StepResult;
use sdtd_model::id::HostName;
use sdtd_plan::{HostPaths, StateFile};

use crate::fleet::state_paths_of;
use crate::session::Session;

impl Session {
    /// Replaces a file on a host of the inventory, atomically and durably; `None` removes it.
    ///
    /// # Errors
    /// Why the host could not do that.
    pub async fn write_state<T: StateFile>(
        &self,
        host: &HostName,
        content: Option<&T>,
    ) -> Result<(), String> {
        let remotes = self.fleet.hosts();
        let (remote, host) = remotes
            .get(host)
            .zip(self.inventory.hosts.get(host))
            .ok_or("it is not connected")?;
        let step = T::write_step(&HostPaths::new(&self.inventory, host), content);

        let mut result = Ok(());
        let mut keep_failure = |_, reported| {
            if let StepResult::Failed(lines) | StepResult::Stale(lines) = reported {
                result = Err(lines.join("; "));
            }
        };
        let paths = state_paths_of(&self.inventory, host);
        let sent = remote
            .run_steps(&paths, 0, &[step], &mut keep_failure)
            .await;
        sent.map_err(|error| error.to_string()).and(result)
    }
}
