//! Checks that hosts can get the packages of their Linux distribution that a plan installs.

use std::collections::BTreeMap;

use sdtd_inventory::HostConnection;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::{HostName, ServiceName};

use crate::hosts::firewall::{NFT_PACKAGE, has_nft};
use crate::input::PlanInput;
use crate::packages::{MissingPackage, PackageOffers};
use crate::planning_context::{package_trees, planned_placement};

use super::{CheckKind, HostCheck};

/// Stands for the firewall among the services that need packages.
const FIREWALL_NAME: &str = "firewall";

/// The names of the apt packages that a host lacks, by the service that needs them.
pub type MissingAptPackages = BTreeMap<ServiceName, Vec<String>>;

/// Returns the apt packages that each host has to install.
///
/// A service that has other sources too is only included if `offers` chose the distribution.
#[must_use]
pub fn missing_apt_packages(
    input: PlanInput<'_>,
    offers: &PackageOffers,
) -> BTreeMap<HostName, MissingAptPackages> {
    let input = PlanInput {
        packages: offers,
        ..input
    };
    let placement = planned_placement(input);

    let mut missing: BTreeMap<HostName, MissingAptPackages> = BTreeMap::new();
    for ((host, service), package) in package_trees(input, &placement) {
        if let Some(MissingPackage::Distribution(names)) = package.missing
            && input.cluster.is_listed(&host)
        {
            missing.entry(host).or_default().insert(service, names);
        }
    }

    let firewall: ServiceName = FIREWALL_NAME.parse().expect("it is a valid name");
    for (host, facts) in input.facts {
        if input.cluster.firewall.is_some() && input.cluster.is_listed(host) && !has_nft(facts) {
            let of_host = missing.entry(host.clone()).or_default();
            of_host.insert(firewall.clone(), vec![NFT_PACKAGE.to_owned()]);
        }
    }
    missing
}

/// Checks whether a host can get its apt packages. `answer` holds the reason if it can't.
#[must_use]
pub fn apt_package_check(
    input: PlanInput<'_>,
    host: &HostName,
    missing: &MissingAptPackages,
    answer: Result<(), String>,
) -> HostCheck {
    let Err(why) = answer else {
        let found = format!("it can install {}", list_packages(missing.values()));
        return HostCheck::pass(CheckKind::Packages, host, found);
    };

    // apt-get names the packages that it does not know. Any other error affects all packages.
    let is_named = |name: &String| why.split([' ', '\'', ';']).any(|word| word == name);
    let mut concerned = missing.clone();
    if missing.values().flatten().any(is_named) {
        concerned.retain(|_, names| names.iter().any(is_named));
    }

    let services: Vec<_> = concerned.keys().map(ServiceName::as_str).collect();
    let services = services.join(", ");
    let found = format!("it can't get the packages of {services}: {why}");
    let help = concerned
        .keys()
        .find_map(|service| suggest_other_release(input, host, service))
        .unwrap_or_else(|| suggest_installation(input, host, &concerned));
    let help = match concerned.keys().find(|name| has_other_sources(input, name)) {
        Some(service) => format!(
            "{help}. Or let this machine download {service}, or name a file of your own as its `package:`"
        ),
        None if concerned.contains_key(FIREWALL_NAME) => {
            format!("{help}. `firewall: off` needs no {NFT_PACKAGE}, but lets anyone connect")
        }
        None => help,
    };
    HostCheck::pass(CheckKind::Packages, host, found).fail(ErrorCode::PackageNotFound, help)
}

/// Returns a hint that names the service's version in the host's release, if that version is not
/// the desired one.
fn suggest_other_release(
    input: PlanInput<'_>,
    host: &HostName,
    service: &ServiceName,
) -> Option<String> {
    let release = &input.facts.get(host)?.release;
    let descriptor = &input.catalog.service_folder(service)?.descriptor;
    let wanted = &input.cluster.services.get(service)?.version;
    let available = descriptor.version_in_release(release)?;
    let releases = &descriptor.versions.get(wanted)?.releases;

    (available != wanted && !releases.contains(release)).then(|| {
        format!(
            "{release} has {service} {available}, not {wanted}, and all hosts of a service need the same version: \
             place it only on hosts with {}; or, if it has not been deployed yet, \
             only on hosts with {release}, with `version: {available}`",
            releases.join(" or ")
        )
    })
}

fn has_other_sources(input: PlanInput<'_>, service: &ServiceName) -> bool {
    let folder = input.catalog.service_folder(service);
    let package = folder.and_then(|folder| folder.descriptor.package.as_ref());
    package.is_some_and(|package| package.sources.len() > 1)
}

fn suggest_installation(
    input: PlanInput<'_>,
    host: &HostName,
    missing: &MissingAptPackages,
) -> String {
    let command = format!(
        "`sudo apt-get install --no-install-recommends {}`",
        list_packages(missing.values())
    );
    match input.cluster.hosts[host].connection {
        HostConnection::Local { .. } => format!("install them on this machine first: {command}"),
        HostConnection::Ssh { .. } => format!(
            "either the host or this machine must reach a mirror that has them; {command} on the host shows what is wrong"
        ),
    }
}

fn list_packages<'a>(names: impl Iterator<Item = &'a Vec<String>>) -> String {
    let names: Vec<_> = names.flatten().map(String::as_str).collect();
    names.join(" ")
}
