//! Asks a service which of its data have no other copy, by the `sole_copies_hook` of a role.
//!
//! The hook is how a service without a driver reports unreplicated data. Reinitialization,
//! restarts, scaling and backups call it.

use std::time::Duration;

use sdtd_catalog::hook_environment;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan_model::InstanceView;

use super::probe::Prober;

/// The time limit of the hook, before `--patience` multiplies it. It may list a whole file system.
const HOOK_TIMEOUT: Duration = Duration::from_secs(300);

impl Prober {
    /// Returns the names of the data of which only the `lost` members have a copy. Without lost
    /// members, returns all data with a single copy. The hook runs on the first of `members` that
    /// responds; the `lost` ones are skipped.
    ///
    /// # Errors
    /// When no member responds. The problem's log has each member's error.
    pub async fn find_sole_copies(
        &self,
        hook: &str,
        members: &[&InstanceView],
        lost: &[&InstanceView],
    ) -> Result<Vec<String>, Problem> {
        let addresses: Vec<&str> = lost.iter().map(|member| member.address.as_str()).collect();
        let is_lost = |member: &InstanceView| lost.iter().any(|other| other.id == member.id);

        let mut reasons = Vec::new();
        for member in members.iter().filter(|member| !is_lost(member)) {
            let Some(host) = self.connected_hosts.get(&member.id.host) else {
                reasons.push(format!("{}: its host is unreachable", member.id));
                continue;
            };
            let mut member = (*member).clone();
            let variable = hook_environment::LOST.to_owned();
            member.env.insert(variable, addresses.join(" "));

            let timeout = HOOK_TIMEOUT * self.patience;
            let reason = match host.run_hook(&member, hook, timeout).await {
                Ok(result) if result.code == Some(0) => {
                    let lines = result.lines.iter();
                    let names = lines.filter_map(|line| line.strip_prefix("@sole "));
                    return Ok(names.map(str::to_owned).collect());
                }
                Ok(result) => result.lines.last().cloned().unwrap_or_default(),
                Err(error) => error.to_string(),
            };
            reasons.push(format!("{}: {reason}", member.id));
        }

        let cause = "no other member says which data have a second copy";
        Err(Problem::new(ErrorCode::DataNotRecoverable, cause).with_log(reasons))
    }
}
