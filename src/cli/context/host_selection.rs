//! Finds the hosts that an option names, and places the new members of `sdtd scale --on` on them.

use crate::failure::{CommandFailure, FailureKind};
use sdtd_inventory::Cluster;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_plan::Placement;
use sdtd_run::Session;
use sdtd_run::observe::observe_all;

/// Finds hosts in the inventory by their names. Contacts no host.
///
/// # Errors
/// When there is no such host, or one is named twice.
pub fn parse_hosts(cluster: &Cluster, on: &[String]) -> Result<Vec<HostName>, CommandFailure> {
    let known = cluster.listed_hosts().map(|(host, _)| host);
    find_hosts(&known.collect::<Vec<_>>(), on)
}

fn find_hosts(known: &[&HostName], on: &[String]) -> Result<Vec<HostName>, CommandFailure> {
    let mut hosts: Vec<HostName> = Vec::new();
    for name in on {
        let Some(host) = known.iter().find(|host| host.as_str() == name) else {
            let known: Vec<&str> = known.iter().map(|host| host.as_str()).collect();
            let help = format!(
                "add it to `hosts:` first; known hosts are {}",
                known.join(", ")
            );
            let cause = format!("there is no host `{name}`");
            return Err(host_name_error(ErrorCode::UnknownHost, cause, &help));
        };
        if hosts.contains(host) {
            let cause = format!("{name} is named twice");
            let help = "name hosts without such an instance";
            return Err(host_name_error(ErrorCode::InvalidArgument, cause, help));
        }
        hosts.push((*host).clone());
    }
    Ok(hosts)
}

/// Queries the hosts, and returns a role's present hosts followed by `new_hosts`. `count_key` is
/// the inventory key that names the role in `service`.
///
/// # Errors
/// When the records can't be read, or adding `new_hosts` does not grow the role to `count` members.
pub(crate) async fn hosts_after_scaling(
    session: &Session,
    service: &str,
    count_key: &str,
    count: u16,
    new_hosts: &[HostName],
) -> Result<Vec<HostName>, CommandFailure> {
    let observed = observe_all(session).await?;
    let placement = session.planned_placement(&observed);
    let is_member = |id: &InstanceId| {
        let role_spec = session.config.catalog.role_spec(&id.service, &id.role);
        id.service.as_str() == service
            && role_spec.is_some_and(|w| w.count.inventory_key() == Some(count_key))
    };
    list_role_hosts(&placement, is_member, count, new_hosts)
}

fn host_name_error(code: ErrorCode, cause: String, help: &str) -> CommandFailure {
    CommandFailure::new(
        FailureKind::Usage,
        Problem::new(code, cause).with_help(help),
    )
}

fn placement_error(cause: impl Into<String>, help: impl Into<String>) -> CommandFailure {
    CommandFailure::new(
        FailureKind::Refused,
        Problem::new(ErrorCode::InvalidMemberCount, cause).with_help(help),
    )
}

/// Returns the hosts of a role's members, then `new_hosts`. They must be `count` distinct hosts.
fn list_role_hosts(
    placement: &Placement,
    is_member: impl Fn(&InstanceId) -> bool,
    count: u16,
    new_hosts: &[HostName],
) -> Result<Vec<HostName>, CommandFailure> {
    let members = placement.instances.iter().map(|(id, _)| id);
    let members: Vec<&InstanceId> = members.filter(|id| is_member(id)).collect();
    let mut hosts: Vec<HostName> = members.iter().map(|id| id.host.clone()).collect();
    if members.iter().any(|id| id.copy > 1) {
        let cause = "some hosts have several members, and `--on` places only one on each host";
        return Err(placement_error(cause, "leave out `--on`"));
    }

    let (there, wanted) = (hosts.len(), usize::from(count));
    for host in new_hosts {
        if let Some(member) = members.iter().find(|member| member.host == *host) {
            let cause = format!("{host} already has the member {member}");
            return Err(placement_error(
                cause,
                "name hosts without such an instance",
            ));
        }
        hosts.push(host.clone());
    }

    if wanted <= there {
        let cause = format!("`--on` places new members, and there are {there} already");
        return Err(placement_error(
            cause,
            "leave out `--on`, or give a higher number",
        ));
    }
    if hosts.len() != wanted {
        let (new, named) = (wanted - there, new_hosts.len());
        let cause =
            format!("the role has {there} members and needs {wanted}, but `--on` names {named}");
        return Err(placement_error(
            cause,
            format!("name {new} hosts without such an instance"),
        ));
    }
    Ok(hosts)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Scales a role on hosts `a` and `b` to `n` members with `--on`, and returns its hosts.
    fn list(n: u16, on: &str) -> Result<Vec<String>, String> {
        let known = ["a", "b", "c", "d"].map(|name| name.parse::<HostName>().expect("a name"));
        let known: Vec<&HostName> = known.iter().collect();
        let member = |host: &str| {
            let id: InstanceId = format!("db.node@{host}").parse().expect("an id");
            (id, None)
        };
        let placement = Placement {
            instances: vec![member("a"), member("b")],
            ..Placement::default()
        };
        let on: Vec<String> = on.split(',').map(str::to_owned).collect();
        let listed = find_hosts(&known, &on)
            .and_then(|on| list_role_hosts(&placement, |_: &InstanceId| true, n, &on));
        let names = |hosts: Vec<HostName>| hosts.iter().map(ToString::to_string).collect();
        listed.map(names).map_err(|failure| failure.to_string())
    }

    #[test]
    fn new_hosts_are_appended_to_existing_members() {
        assert_eq!(list(4, "d,c").unwrap(), ["a", "b", "d", "c"]);
    }

    #[test]
    fn invalid_hosts_or_mismatched_count_are_rejected() {
        for (n, on, why) in [
            (3, "z", "no host `z`"),
            (3, "b", "b already has the member db.node@b"),
            (4, "c,c", "c is named twice"),
            (
                4,
                "c",
                "the role has 2 members and needs 4, but `--on` names 1",
            ),
            (3, "c,d", "names 2"),
            (2, "c", "there are 2 already"),
        ] {
            let refused = list(n, on).expect_err(why);
            assert!(refused.contains(why), "{refused}");
        }
    }
}
