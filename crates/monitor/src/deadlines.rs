//! The deadlines that pass while a cluster runs well: the next backup, and the expiry of
//! certificates.
//!
//! 1. `deadlines.sh` prints files that deploys and backups have left on a host. So a certificate is
//!    the one that is deployed, whatever the files beside the inventory have become since.
//! 2. A service has one alert, for its certificate that expires first.

use serde::{Deserialize, Serialize};

use sdtd_model::format::shell::quote;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_model::security::CertificateSpec;
use sdtd_model::units::{DAY, format_rough_duration};
use sdtd_plan::{BackupRecord, StateFile, UnfinishedRestores};
use sdtd_plan_model::ClusterView;

/// The seconds before a certificate's expiry at which its alert fires. Let's Encrypt's clients
/// renew 30 days before.
const EXPIRY_ALERT_PERIOD_S: u64 = 21 * DAY;
/// The maximum number of certificates that are read from one host.
const MAX_CERTIFICATES: usize = 256;

/// What a host knows of backups, of restores, and of its certificates.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct HostDeadlines {
    /// The host's record of backups; `None` if the cluster is not deployed there.
    pub backups: Option<BackupRecord>,
    /// The restores that the host knows as unfinished.
    #[serde(default, skip_serializing_if = "UnfinishedRestores::is_empty")]
    pub restores: UnfinishedRestores,
    certificates: Vec<HostCertificate>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct HostCertificate {
    service: ServiceName,
    expires_at: u64,
    /// The lifetime of an instance's certificate in seconds; `None` for a route's.
    life: Option<u64>,
}

impl HostDeadlines {
    /// Adds a line of `deadlines.sh`, without its `deadline:`. An invalid line is ignored.
    pub(crate) fn add_line(&mut self, line: &str) {
        let (name, value) = line.split_once(' ').unwrap_or_default();
        match (name, &mut self.backups) {
            ("member", backups) => *backups = Some(BackupRecord::default()),
            ("last-backup", Some(record)) => record.last = value.parse().ok(),
            ("schedule", Some(record)) => record.schedule = value.parse().ok(),
            ("restores", _) => self.restores = UnfinishedRestores::parse(value).unwrap_or_default(),
            ("certificate", _) => self.certificates.extend(parse_instance_certificate(value)),
            ("route", _) => self.certificates.extend(parse_route_certificate(value)),
            _ => {}
        }
        self.certificates.truncate(MAX_CERTIFICATES);
    }
}

fn parse_instance_certificate(json: &str) -> Option<HostCertificate> {
    let spec: CertificateSpec = serde_json::from_str(json).ok()?;
    Some(HostCertificate {
        service: spec.subject.parse().ok()?,
        expires_at: spec.expires_at(),
        life: Some(spec.life),
    })
}

fn parse_route_certificate(line: &str) -> Option<HostCertificate> {
    let (service, expires_at) = line.split_once(" expires at ")?;
    Some(HostCertificate {
        service: service.parse().ok()?,
        expires_at: expires_at.parse().ok()?,
        life: None,
    })
}

/// Returns the shell text that defines the function `print_deadlines` for a host.
pub(crate) fn deadlines_function(view: &ClusterView, host: &HostName) -> String {
    let root = view.roots.get(host).map_or("", String::as_str);
    let here = view.members.iter().filter(|member| member.id.host == *host);
    let units: Vec<&str> = here.map(|member| member.unit.as_str()).collect();
    format!(
        "state={} units={}\n{}",
        quote(&format!("{root}/var/lib/sdtd/{}", view.cluster)),
        quote(&units.join(" ")),
        include_str!("deadlines.sh")
    )
}

/// What a certificate is for, which decides how it is renewed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CertificatePurpose {
    /// The user's own certificate for a route.
    Route,
    /// The certificate of an instance, with `security: on`.
    Instance,
    /// The cluster's certificate authority.
    Authority,
}

/// When a certificate expires.
#[derive(Debug, Clone)]
pub struct CertificateExpiry {
    /// The name of the certificate's service; for the authority, that of the cluster.
    pub subject: String,
    /// What the certificate is for.
    pub purpose: CertificatePurpose,
    /// The Unix time at which the certificate expires.
    pub expires_at: u64,
    /// The Unix time from which the certificate is an alert.
    pub alert_at: u64,
    /// The host that has the certificate; `None` for the authority.
    pub host: Option<HostName>,
}

impl CertificateExpiry {
    /// Whether the certificate expires soon, or has expired.
    #[must_use]
    pub fn is_expiring(&self, now: u64) -> bool {
        now >= self.alert_at
    }

    /// Returns a sentence that names the certificate, and says when it expires or has expired.
    #[must_use]
    pub fn describe(&self, now: u64) -> String {
        let subject = &self.subject;
        let certificate = match self.purpose {
            CertificatePurpose::Route => format!("the certificate of the route to {subject}"),
            CertificatePurpose::Instance => format!("the certificate of {subject}"),
            CertificatePurpose::Authority => "the certificate authority".to_owned(),
        };
        let span = format_rough_duration(self.expires_at.abs_diff(now));
        if now < self.expires_at {
            format!("{certificate} expires in {span}")
        } else {
            format!("{certificate} expired {span} ago")
        }
    }
}

/// Lists the certificate that expires first for each subject and purpose, the earliest first.
pub(crate) fn list_certificates<'a>(
    view: Option<&ClusterView>,
    hosts: impl Iterator<Item = (&'a HostName, &'a HostDeadlines)>,
) -> Vec<CertificateExpiry> {
    let mut all = Vec::new();
    for (host, deadlines) in hosts {
        all.extend(deadlines.certificates.iter().map(|certificate| {
            // A deploy renews an instance's certificate only after a third of its life.
            let (purpose, max_period) = match certificate.life {
                Some(life) => (CertificatePurpose::Instance, life / 2),
                None => (CertificatePurpose::Route, u64::MAX),
            };
            let period = EXPIRY_ALERT_PERIOD_S.min(max_period);
            CertificateExpiry {
                subject: certificate.service.to_string(),
                purpose,
                expires_at: certificate.expires_at,
                alert_at: certificate.expires_at.saturating_sub(period),
                host: Some(host.clone()),
            }
        }));
    }
    if let Some(view) = view
        && let Some(authority) = view.security.authorities.get(view.security.issuer)
    {
        all.push(CertificateExpiry {
            subject: view.cluster.to_string(),
            purpose: CertificatePurpose::Authority,
            expires_at: authority.expires_at,
            alert_at: authority.expires_at.saturating_sub(EXPIRY_ALERT_PERIOD_S),
            host: None,
        });
    }

    all.sort_by_key(|certificate| certificate.expires_at);
    let mut seen = std::collections::BTreeSet::new();
    all.retain(|certificate| seen.insert((certificate.subject.clone(), certificate.purpose)));
    all
}

/// Returns a sentence with the age of the last backup and the interval; `None` if the cluster has
/// neither a backup nor a schedule.
#[must_use]
pub fn describe_backups(record: &BackupRecord, now: u64) -> Option<String> {
    let age = record.age_s(now).map(format_rough_duration);
    let last = age.map(|age| format!("the last complete backup was made {age} ago"));
    let Some(interval) = record.interval_s().map(format_rough_duration) else {
        return last;
    };
    let last = last.unwrap_or_else(|| "no complete backup was made yet".to_owned());
    Some(format!("{last}, and one is due every {interval}"))
}

#[cfg(test)]
mod tests {
    use sdtd_testkit::ShellTest;

    use super::*;

    const NOW: u64 = 1000 * DAY;

    fn instance_json(service: &str, age: u64, life: u64) -> String {
        let issued_at = NOW - age;
        format!(
            r#"{{"subject":"{service}","names":[],"issuer":"a","issued_at":{issued_at},"life":{life}}}"#
        )
    }

    #[test]
    fn script_reports_backups_and_the_certificates_that_expire_soon() {
        let routes = format!(
            "shop expires at {}\nblog expires at {}\n$(x) expires at 1\nwiki expires at {}\n",
            NOW + 20 * DAY,
            NOW + 22 * DAY,
            NOW - 3 * DAY
        );
        for test in ShellTest::in_each_shell() {
            test.write("record.json", "{}\n");
            test.write("last-backup", "7\n");
            test.write("backup-schedule", "every 3600 since 5\n");
            test.write("units/front/route-certificates", &routes);
            for (unit, service, age, life) in [
                ("db-1", "db", 89 * DAY, 100 * DAY),
                ("db-2", "db", 90 * DAY, 100 * DAY),
                ("short-lived", "bus", DAY, 6 * DAY),
            ] {
                let json = instance_json(service, age, life) + "\n";
                test.write(&format!("units/{unit}/certificate.json"), &json);
            }
            let script = format!(
                "units='front db-1 db-2 short-lived absent' state={}\n{}print_deadlines",
                test.path_text(""),
                include_str!("deadlines.sh")
            );

            let mut deadlines = HostDeadlines::default();
            for line in test.run_with_input(&script, "").stdout.lines() {
                deadlines.add_line(line.strip_prefix("deadline:").unwrap());
            }

            let expected = BackupRecord::from_lines("7", "every 3600 since 5");
            assert_eq!(deadlines.backups, Some(expected));
            let host = "a".parse().unwrap();
            let certificates = list_certificates(None, [(&host, &deadlines)].into_iter());
            let expiring = certificates.iter().filter(|found| found.is_expiring(NOW));
            assert_eq!(
                expiring
                    .map(|found| found.describe(NOW))
                    .collect::<Vec<_>>(),
                [
                    "the certificate of the route to wiki expired 3 days ago",
                    "the certificate of db expires in 10 days",
                    "the certificate of the route to shop expires in 20 days",
                ]
            );
        }
    }
}
