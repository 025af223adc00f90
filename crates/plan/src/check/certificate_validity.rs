//! Checks that certificates are valid now and for some time, by the clocks of the hosts and of the
//! operator.

use sdtd_facts::HostFacts;
use sdtd_inventory::Cluster;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::units::{DAY, format_rough_duration};
use sdtd_plan_model::{ClusterView, InstanceView, RoleRef};

use crate::input::PlanInput;
use crate::render::certificates::installed_certificate;

use super::{CheckKind, HostCheck};

/// A certificate that expires within this many seconds causes a warning.
const EXPIRY_WARNING_PERIOD: u64 = 180 * DAY;
/// The maximum skew between a host's clock and the operator's, in seconds. Certificates are
/// backdated by twice this amount.
const MAX_CLOCK_SKEW: u64 = DAY / 2;

/// Checks each host's clock, and when its certificates and their issuer expire.
///
/// Applies to a cluster with `security:`. `now` is the operator's Unix time in seconds.
#[must_use]
pub fn certificate_checks(input: PlanInput<'_>, view: &ClusterView, now: u64) -> Vec<HostCheck> {
    let mut checks = Vec::new();
    for (host, facts) in input.facts {
        let skew = facts.time.unsigned_abs().abs_diff(now);
        if skew > MAX_CLOCK_SKEW {
            let skew = format_rough_duration(skew);
            let found = format!(
                "its clock differs from this machine's by {skew}, so certificates would be refused"
            );
            let help = "run `timedatectl set-ntp true` on the machine whose clock is wrong";
            checks.push(
                HostCheck::pass(CheckKind::Clock, host, found).fail(ErrorCode::ClockSkewed, help),
            );
            continue;
        }

        for member in view.members.iter().filter(|member| &member.id.host == host) {
            checks.extend(expiry_check(input.cluster, member, facts, now));
        }

        if let Some(authority) = view.security.authorities.get(view.security.issuer)
            && authority.expires_at < now + EXPIRY_WARNING_PERIOD
        {
            let left = format_rough_duration(authority.expires_at.saturating_sub(now));
            let found = format!("the certificate authority expires in {left}");
            let help = "run `sdtd security replace-ca`";
            checks.push(
                HostCheck::pass(CheckKind::Certificate, host, found)
                    .warn(ErrorCode::CertificateExpires, help),
            );
        }
    }
    checks
}

/// Warns of a certificate that expires soon, and fails if an instance runs with an expired one.
fn expiry_check(
    cluster: &Cluster,
    member: &InstanceView,
    facts: &HostFacts,
    now: u64,
) -> Option<HostCheck> {
    let certificate = installed_certificate(cluster, member, facts)?;
    let left = certificate.expires_at().saturating_sub(now);
    let state = match left {
        0 => "has expired".to_owned(),
        _ => format!("expires in {}", format_rough_duration(left)),
    };
    let found = format!(
        "the certificate of {} {state}",
        RoleRef::of_instance(&member.id)
    );

    let check = HostCheck::pass(CheckKind::Certificate, &member.id.host, found);
    Some(if left == 0 && facts.is_unit_running(&member.unit) {
        let help = "others refuse it, so it can't be restarted safely: \
                    run `sdtd stop` (`--only HOST` if others are valid), then `sdtd deploy`";
        check.fail(ErrorCode::CertificateExpires, help)
    } else if left < EXPIRY_WARNING_PERIOD.min(certificate.life / 3 * 2) {
        check.warn(ErrorCode::CertificateExpires, "`sdtd deploy` renews it")
    } else {
        check
    })
}
