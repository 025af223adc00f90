//! Debian 12 and Debian 13 in one cluster, as during an upgrade of the hosts.

use crate::support::cli::{Cli, path_str};
use crate::support::golden::project_path;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab, address};

/// An app with a compiled wheel, which fits one version of Python only.
const APP: &str = "\
import http.server, os, sys, confluent_kafka
class Page(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(b'Python %d.%d' % sys.version_info[:2])
http.server.HTTPServer(('', int(os.environ['PORT'])), Page).serve_forever()
";

pub fn services_run_on_mixed_hosts_or_are_refused_before_any_change(lab: &mut Lab) {
    lab.mark_changed();
    lab.recreate_hosts(&["--release", "trixie,pi4=bookworm,pi5=bookworm"]);
    let cli = Cli::new();
    let write_inventory = |more: &str| {
        let services = format!("services:\n  zookeeper: {{ servers: [pi1, pi2, pi4] }}\n{more}");
        cli.write_inventory(&Inventory::new().with_services(&services))
    };
    let inventory = write_inventory("");
    cli.deploy(&inventory).assert_success();

    // No version of PostgreSQL is in both releases.
    write_inventory("  postgresql: { servers: [pi1, pi4] }\n");
    let before = HOSTS.map(|host| lab.list_managed_files(host));
    for command in ["check", "plan", "deploy"] {
        cli.run(&[command, path_str(&inventory), "--yes"])
            .assert_code(1)
            .assert_contains(&[
                "Unable to locate package postgresql-15",
                "trixie has postgresql 17",
            ]);
    }
    assert_eq!(HOSTS.map(|host| lab.list_managed_files(host)), before);

    cli.write("app/main.py", APP);
    let lock = project_path("examples/velib/app/requirements.lock");
    std::fs::copy(lock, cli.path("app/requirements.lock")).unwrap();
    write_inventory(
        "  postgresql: { servers: [pi4, pi5] }\n  haproxy: { on: [pi1, pi5] }\napps:\n  \
         page: { from: app, python: requirements.lock, run: python3 main.py, port: 8600, on: [pi1, pi5] }\n",
    );
    cli.deploy(&inventory).assert_success();
    cli.assert_up_to_date(&inventory);

    lab.on(
        "pi4",
        "/opt/postgresql/bin/postgres --version | grep ' 15\\.'",
    );
    for (host, python) in [("pi1", "Python 3.13"), ("pi5", "Python 3.11")] {
        let fetch = format!("curl -sf --noproxy '*' http://{}:8600/", address(host));
        assert_eq!(
            cli.shell(&fetch).output().unwrap().stdout,
            python.as_bytes()
        );
    }
}
