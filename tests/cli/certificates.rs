//! The expiry of a route's certificate, with a load balancer and a service that only sleep.

use crate::support::cli::{Cli, CommandOutput, run_with_timeout};

const BALANCER: &str = r#"title: A load balancer that sleeps
versions: { "1": {} }
roles:
  server:
    count: everywhere
    load_balancer: true
    run: { command: [/bin/sleep, "600"], stop_within: 5 }
"#;

const SHOP: &str = r#"title: A service with a route
versions: { "1": {} }
settings:
  certificate_secret: { type: secret, help: the certificate of its route }
roles:
  server:
    count: everywhere
    ports: { http: 18431 }
    endpoints: { web: { port: http, balancer_port: 18432, mode: http, certificate: certificate_secret } }
    run: { command: [/bin/sleep, "600"], stop_within: 5 }
"#;

/// A cluster of one local host, which is destroyed when dropped.
struct ShopCluster(Cli);

impl ShopCluster {
    fn new() -> Self {
        let cli = Cli::new();
        cli.write("my/front/service.yaml", BALANCER);
        cli.write("my/shop/service.yaml", SHOP);
        Self(cli)
    }

    /// Writes an inventory with a new certificate that is valid for this many days.
    fn renew_certificate(&self, days: u32) {
        let script = format!(
            "openssl req -x509 -newkey ed25519 -nodes -keyout key.pem -subj /CN=shop -days {days}"
        );
        let pem = run_with_timeout(&mut self.0.shell(&script), 60).assert_success();
        self.0.write_inventory(&format!(
            "cluster: c\nhosts:\n  a: {{ connection: local, address: 127.0.9.21 }}\n\
             services:\n  front: {{}}\n  shop: {{ certificate_secret: {:?} }}\n",
            pem.stdout.replace('\n', " ")
        ));
    }

    fn run(&self, command: &str) -> CommandOutput {
        self.0.run(&[command, "--templates", "my", "--yes"])
    }
}

impl Drop for ShopCluster {
    fn drop(&mut self) {
        self.run("destroy");
    }
}

#[test]
fn status_names_the_deployed_certificate_of_a_route_until_its_renewal_is_deployed() {
    sdtd_testkit::require_programs(&["openssl"]);
    let cluster = ShopCluster::new();
    let note = "the certificate of the route to shop expires in";
    cluster.renew_certificate(10);
    cluster.run("deploy").assert_success();
    let status = cluster.run("status").assert_success();
    assert!(
        !status
            .assert_contains(&[note])
            .stdout
            .contains("all is well")
    );

    cluster.renew_certificate(90);
    cluster.run("status").assert_contains(&[note]);
    cluster.run("deploy").assert_success();
    let status = cluster.run("status").assert_success().stdout;
    assert!(!status.contains("certificate"), "{status}");

    cluster.run("rollback").assert_success();
    cluster.run("status").assert_contains(&[note]);

    let file = "local/c/a/var/lib/sdtd/c/units/front-server/route-certificates";
    cluster.0.write(file, "shop expires at 1000\n");
    let status = cluster.run("status").assert_code(4);
    status.assert_contains(&["the certificate of the route to shop expired"]);
}
