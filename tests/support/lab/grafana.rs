//! A stand-in for Grafana's archive, which tests can't download
//! (`tests/fixtures/grafana/stand_in.py`).

use crate::support::cli::{Cli, run_with_timeout};
use crate::support::dashboard::send_request;

/// The packages that the stand-in needs on its hosts.
pub const PACKAGES: &str = "python3,python3-psycopg2,python3-yaml";
/// The setting of `grafana` that installs the stand-in.
pub const PACKAGE_SETTING: &str = "package: ./grafana-stand-in.tar.gz";

/// Writes the archive of [`PACKAGE_SETTING`] beside the inventory.
pub fn write_archive(cli: &Cli) {
    let program = include_str!("../../fixtures/grafana/stand_in.py");
    cli.write("stand-in/bin/grafana", program);
    let pack = "chmod -R a+rX stand-in; chmod +x stand-in/bin/grafana
        tar -czf grafana-stand-in.tar.gz stand-in";
    run_with_timeout(&mut cli.shell(pack), 10).assert_success();
}

/// Makes the stand-in at `address` run all queries. Returns the number of data sources and of
/// panels, or the stand-in's report if a query fails or a panel has no rows.
pub fn run_queries(address: &str) -> Result<(usize, usize), String> {
    let response = send_request(address, "GET /stand-in.json", &[], "");
    let text = String::from_utf8_lossy(&response.body).into_owned();
    let report: serde_json::Value = serde_json::from_str(&text).map_err(|_| text.clone())?;
    let [sources, panels] = ["data_sources", "panels"].map(|key| report[key].as_array().unwrap());

    let has_error =
        |result: &serde_json::Value| result["error"].as_str().is_some_and(|e| !e.is_empty());
    if sources.iter().chain(panels).any(has_error) || panels.iter().any(|panel| panel["rows"] == 0)
    {
        return Err(text);
    }
    Ok((sources.len(), panels.len()))
}
