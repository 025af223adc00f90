//! Routes: virtual hosts, certificates, forwarded headers, sticky sessions, zero-downtime updates.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::cli::{Cli, RunningCommand};
use crate::support::harness::report_progress;
use crate::support::lab::Lab;

use super::{shell, try_shell, write_inventory};

const APPS: &str = r#"services: { haproxy: {} }
apps:
  shop:
    from: shop
    run: npm start
    needs: [node]
    on: 2
    port: 8000
    health: /up
    route: { host: shop.test }
    env: { HTTP_PORT: "${PORT}" }
    ready_within: 30s
  chat:
    from: chat
    run: HTTP_PORT=${PORT} node server.js
    needs: [node]
    on: 2
    port: 8001
    route: { host: chat.test, port: 80, sticky: true }
  vault:
    from: vault
    run: HTTP_PORT=$PORT node server.js
    needs: [node]
    port: 8002
    route: { host: vault.test, certificate: [vault/chain.pem, vault/key.pem] }
  site: { from: site, static: true, fallback: index.html, port: 8090, route: {} }
"#;

/// Creates an npm tool that finds its library only if `.bin/serve` stays a symlink to its real
/// path.
const NODE_MODULES: &str = r#"cd shop
echo '{ "scripts": { "start": "serve" } }' >package.json
mkdir -p node_modules/.bin node_modules/serve/bin
printf '#!/usr/bin/env node\nrequire("../lib.js");\n' >node_modules/serve/bin/cli.js
echo 'require(process.cwd() + "/server.js");' >node_modules/serve/lib.js
chmod +x node_modules/serve/bin/cli.js
ln -s ../serve/bin/cli.js node_modules/.bin/serve"#;

const NEW_CERTIFICATE: &str = "openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=vault.test \
    -addext subjectAltName=DNS:vault.test -keyout vault/key.pem -out vault/chain.pem";

const GET_VAULT: &str = "curl -sSf --noproxy '*' --resolve vault.test:443:10.77.0.2 \
    --cacert vault/chain.pem https://vault.test/";

pub fn routes_behave_like_a_reverse_proxy(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = &Cli::new();
    for app in ["shop", "chat", "vault"] {
        cli.write(&format!("{app}/server.js"), include_str!("server.js"));
        write_settings(cli, app, "first", &format!("{app}.test"), "0.0.0.0");
    }
    cli.write("site/index.html", "the site");
    cli.write("site/app.mjs", "export {};");
    shell(cli, NODE_MODULES);
    shell(cli, NEW_CERTIFICATE);
    write_inventory(cli, APPS);

    let deployed = try_shell(cli, "sdtd deploy --yes --verbose").assert_success();
    let key = std::fs::read_to_string(cli.path("vault/key.pem")).unwrap();
    assert!(!deployed.combined().contains(key.lines().nth(5).unwrap()));
    deployed.assert_contains(&["https://vault.test:443/", "left out: chain.pem, key.pem"]);
    cli.assert_up_to_date(&cli.path("inventory.yaml"));

    assert_forwarded_headers(cli);
    assert_static_site(cli);
    assert_sticky_clients(cli);
    assert_web_socket();

    shell(cli, NEW_CERTIFICATE);
    shell(cli, &format!("sdtd deploy --yes; {GET_VAULT}"));

    write_settings(cli, "shop", "second", "shop.test", "0.0.0.0");
    assert_eq!(deploy_under_slow_posts(cli, 0, &[]), ["first", "second"]);

    write_settings(cli, "shop", "third", "other.test", "0.0.0.0");
    let messages = [
        "shop.app@pi",
        "`Host: shop.test` answers with status 400",
        "the earlier version runs again",
    ];
    assert_eq!(deploy_under_slow_posts(cli, 1, &messages), ["second"]);

    // This version listens only on loopback, which only the load balancers can detect.
    write_settings(cli, "shop", "fourth", "shop.test", "127.0.0.1");
    let messages = ["sends it no requests", "the earlier version runs again"];
    assert_eq!(deploy_under_slow_posts(cli, 1, &messages), ["second"]);

    write_settings(cli, "shop", "second", "shop.test", "0.0.0.0");
    cli.write(
        "shop/package.json",
        r#"{ "scripts": { "start": "missing-tool" } }"#,
    );
    try_shell(cli, "sdtd deploy --yes")
        .assert_code(1)
        .assert_contains(&["missing-tool: not found"]);
    shell(cli, "sdtd status; sdtd destroy --yes");
}

fn write_settings(cli: &Cli, app: &str, version: &str, name: &str, address: &str) {
    let settings = json!({ "version": version, "names": [name], "address": address });
    cli.write(&format!("{app}/settings.json"), &settings.to_string());
}

fn curl(arguments: &str) -> String {
    format!("curl -sS --noproxy '*' --max-time 20 {arguments}")
}

fn assert_forwarded_headers(cli: &Cli) {
    let forged =
        "-H 'X-Forwarded-Proto: https' -H 'X-Forwarded-For: 1.2.3.4' -H 'Forwarded: for=x'";
    let response = shell(
        cli,
        &curl(&format!("{forged} -H 'Host: shop.test' http://10.77.0.1/")),
    );
    let seen: Value = serde_json::from_str(&response).unwrap();
    assert_eq!(seen["x-forwarded-proto"], "http");
    assert_eq!(seen["x-forwarded-host"], "shop.test");
    assert!(
        seen["x-forwarded-for"]
            .as_str()
            .unwrap()
            .starts_with("10.77.")
    );
    assert_eq!(seen["forwarded"], Value::Null);

    let seen: Value = serde_json::from_str(&shell(cli, GET_VAULT)).unwrap();
    assert_eq!(seen["x-forwarded-proto"], "https");
    assert_eq!(seen["x-forwarded-port"], "443");
    let plain = shell(cli, &curl("-I -H 'Host: vault.test' http://10.77.0.1:443/"));
    assert!(plain.contains("location: https://vault.test/"), "{plain}");
}

fn assert_static_site(cli: &Cli) {
    let module = shell(cli, &curl("-I http://10.77.0.1/app.mjs"));
    assert!(module.contains("content-type: text/javascript"), "{module}");
    assert_eq!(
        shell(cli, &curl("-f http://10.77.0.1/deep/link")),
        "the site"
    );
}

/// A client without cookies stays with one instance, whichever load balancer it connects to.
fn assert_sticky_clients(cli: &Cli) {
    let instances = |name: &str| {
        let requests = ["10.77.0.1", "10.77.0.2"].repeat(6).into_iter();
        let instances = requests.map(|address| {
            let response = shell(cli, &curl(&format!("-H 'Host: {name}' http://{address}/")));
            serde_json::from_str::<Value>(&response).unwrap()["instance"].to_string()
        });
        instances.collect::<BTreeSet<_>>()
    };
    assert_eq!(instances("chat.test").len(), 1);
    assert_eq!(instances("shop.test").len(), 2);
}

fn assert_web_socket() {
    let mut stream = TcpStream::connect("10.77.0.1:80").unwrap();
    stream
        .set_read_timeout(Some(Duration::from_secs(20)))
        .unwrap();
    let request = "GET / HTTP/1.1\r\nHost: chat.test\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\
                   Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n\r\n";
    stream.write_all(request.as_bytes()).unwrap();
    let mut lines = BufReader::new(stream.try_clone().unwrap())
        .lines()
        .map(Result::unwrap);
    let head: Vec<_> = lines.by_ref().take_while(|line| !line.is_empty()).collect();
    assert!(head[0].contains(" 101 "), "{head:?}");
    stream.write_all(b"echo\n").unwrap();
    assert_eq!(lines.next().unwrap(), "echo");
}

/// Deploys while four requests of 3 s begin each second. Returns the distinct responses.
fn deploy_under_slow_posts(cli: &Cli, code: i32, messages: &[&str]) -> Vec<String> {
    let mut deploy = RunningCommand::start(&mut cli.sdtd(&["deploy", "--yes"]));
    let mut posts = Vec::new();
    while !deploy.has_exited() {
        let address = format!("10.77.0.{}", 1 + posts.len() % 2);
        let post = curl(&format!(
            "-d order -H 'Host: shop.test' http://{address}/ 2>&1"
        ));
        let mut post = cli.shell(&post);
        posts.push(std::thread::spawn(move || post.output().unwrap().stdout));
        std::thread::sleep(Duration::from_millis(250));
    }
    deploy.wait(10).assert_code(code).assert_contains(messages);

    report_progress(&format!("{} slow requests during a deploy", posts.len()));
    let responses = posts.into_iter().map(|post| post.join().unwrap());
    let responses = responses.map(|body| String::from_utf8_lossy(&body).trim().to_owned());
    responses.collect::<BTreeSet<_>>().into_iter().collect()
}
