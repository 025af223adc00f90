//! Checks that the wheels of a host's services are locked for the host's Python.

use sdtd_facts::HostFacts;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;

use crate::hosts::platform::host_platform;
use crate::packages::{packages_needed_on, supported_pythons};
use crate::render::context::RenderContext;

use super::{CheckKind, HostCheck};

/// Returns a failed check for each service on a host that does not support the host's Python.
pub(super) fn python_checks(
    context: &RenderContext<'_>,
    host: &HostName,
    facts: &HostFacts,
) -> Vec<HostCheck> {
    let python = host_platform(facts).python_version;
    let mut checks = Vec::new();
    for name in packages_needed_on(host, context.cluster, context.catalog, context.placement) {
        let service = context.cluster.services.get(&name);
        let supported = service.and_then(|service| supported_pythons(context.catalog, service));
        let Some(supported) = supported.filter(|versions| !versions.contains(&python)) else {
            continue;
        };

        let supported = supported.join(" or ");
        let found = format!("{name} needs Python {supported}, but this host's Linux has {python}");
        let help = format!(
            "list other hosts for {name} in the inventory, or install another Linux on this host: \
             Debian 13 and Raspberry Pi OS have Python 3.13, and Debian 12 has 3.11"
        );
        let check = HostCheck::pass(CheckKind::Python, host, found);
        checks.push(check.fail(ErrorCode::PythonUnsupported, help));
    }
    checks
}
