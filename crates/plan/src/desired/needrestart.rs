//! Keeps needrestart from restarting the cluster's units.
//!
//! Ubuntu runs needrestart after each upgrade of a library, also an automatic one. It would restart
//! the members of a role on several hosts at once, without their gates. With the drop-in it only
//! lists them.

use sdtd_facts::{FactsRequest, HostFacts};

use crate::hosts::paths::HostPaths;

use super::{DesiredFile, sdtd_file};

/// The directory of needrestart's drop-ins, which its package creates.
const DROP_IN_DIR: &str = "/etc/needrestart/conf.d";

/// Requests whether a host has needrestart, and the cluster's drop-in.
pub(crate) fn add_to_request(paths: &HostPaths, request: &mut FactsRequest) {
    request.paths.insert(DROP_IN_DIR.to_owned());
    request.paths.insert(drop_in_path(paths));
}

/// Returns the cluster's drop-in; `None` if the host has no needrestart, or a foreign file is in
/// the drop-in's place.
pub(crate) fn desired_drop_in(paths: &HostPaths, facts: &HostFacts) -> Option<DesiredFile> {
    let path = drop_in_path(paths);
    let is_foreign = facts.has_path(&path) && !facts.owns_path(&path);
    (facts.dirs.contains_key(DROP_IN_DIR) && !is_foreign).then(|| DesiredFile {
        is_internal: false,
        ..sdtd_file(path, drop_in_text(paths))
    })
}

/// Returns the path of the cluster's drop-in if the host has it as sdtd writes it.
pub(crate) fn written_drop_in(paths: &HostPaths, facts: &HostFacts) -> Option<String> {
    let path = drop_in_path(paths);
    (facts.files.get(&path)?.text == drop_in_text(paths)).then_some(path)
}

fn drop_in_path(paths: &HostPaths) -> String {
    format!("{DROP_IN_DIR}/sdtd-{}.conf", paths.cluster)
}

/// The drop-in is Perl. It finds the units by their state directories whenever needrestart runs, so
/// it also covers units that are joining or leaving.
fn drop_in_text(paths: &HostPaths) -> String {
    let units = paths.unit_state_folder("*");
    format!(
        r"# Written by sdtd. Restart these services with `sdtd restart`, which keeps the cluster available.
for my $folder (glob '{units}') {{
    my ($unit) = $folder =~ m{{([^/]+)$}};
    $nrconf{{override_rc}}{{qr(^\Q$unit\E\.service$)}} = 0;
}}
"
    )
}
