//! Warns about load balancer ports that are set in a cluster without a load balancer.

use sdtd_catalog::Catalog;
use sdtd_model::error_code::ErrorCode;

use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::quote_list;
use crate::model::cluster::Cluster;
use crate::yaml::tree::YamlNode;

/// Returns a warning for each endpoint port that the inventory sets although the cluster has no
/// load balancer.
pub(super) fn unused_endpoint_ports(
    cluster: &Cluster,
    root: &YamlNode,
    catalog: &Catalog,
) -> Vec<Finding> {
    let is_load_balancer = |name| {
        let folder = catalog.service_folder(name);
        folder.is_some_and(|f| f.descriptor.is_load_balancer())
    };
    if cluster.services.keys().any(&is_load_balancer) {
        return Vec::new();
    }

    let mut findings = Vec::new();
    for endpoint in cluster.balanced_endpoints(catalog) {
        if !endpoint.service.ports.contains_key(endpoint.name) {
            continue;
        }

        let service = endpoint.service.name.as_str();
        let name = endpoint.name;
        let span = root.span_to_show(&["services", service, "ports", name]);
        let cause = format!("`{name}` is a port of a load balancer, and `{service}` has none");
        let balancers = catalog
            .service_names()
            .filter(|name| is_load_balancer(name));
        let help = match quote_list(balancers.map(|name| name.as_str())).as_str() {
            "" => "remove it".to_owned(),
            balancers => format!("remove it, or add {balancers} to the services"),
        };
        findings.push(Finding::warning(ErrorCode::KeyWithoutEffect, span, cause).with_help(help));
    }
    findings
}
