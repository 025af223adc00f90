//! The rule that lets a login user run sudo without a password, which `sdtd check --apply` offers.

use std::collections::BTreeMap;

use sdtd_model::id::HostName;
use sdtd_plan_model::{Batch, Step};

/// The login users of the hosts whose sudo asks for a password.
pub type SudoUsers = BTreeMap<HostName, String>;

/// Returns the sudoers line for a user; `None` for a name that would need quoting, or be parsed as
/// an alias.
#[must_use]
pub fn sudoers_rule(user: &str) -> Option<String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.');
    (user.starts_with(|c: char| c.is_ascii_lowercase()) && user.chars().all(is_plain))
        .then(|| format!("{user} ALL=(ALL) NOPASSWD: ALL"))
}

/// Returns the batch that adds the rule on a host; `None` if there is no rule for this name.
pub(crate) fn sudoers_batch(host: &HostName, user: &str) -> Option<Batch> {
    // The last rule that matches wins, and sudo ignores files with a dot in their name.
    let path = format!("/etc/sudoers.d/zz-sdtd-{}", user.replace('.', "_"));
    Some(Batch {
        host: host.clone(),
        instance: None,
        because: vec![format!(
            "whoever can log in as {user} then becomes root without a password (to undo: `rm {path}`)"
        )],
        steps: vec![Step::SudoersRule {
            rule: sudoers_rule(user)?,
            path,
        }],
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_plain_names_get_a_rule_in_a_file_that_sudo_reads() {
        for user in ["ALL", "%sudo", "a b", "a,b", "a/../b", ""] {
            assert_eq!(sudoers_rule(user), None, "{user}");
        }
        let batch = sudoers_batch(&"a".parse().unwrap(), "j.doe").unwrap();
        let expected = Step::SudoersRule {
            path: "/etc/sudoers.d/zz-sdtd-j_doe".to_owned(),
            rule: "j.doe ALL=(ALL) NOPASSWD: ALL".to_owned(),
        };
        assert_eq!(batch.steps, [expected]);
    }
}
