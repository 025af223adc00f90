//! `sdtd dashboard` and `sdtd watch` on a cluster that was never deployed. The lab tests cover
//! running clusters.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::time::Duration;

use sdtd::dashboard::list_routes;

use crate::support::cli::{Cli, run_with_timeout};
use crate::support::dashboard::{DashboardProcess, PASSWORD_HEADER, WebhookReceiver};

/// The routes that need no authentication, because they reveal nothing about the cluster.
pub const PUBLIC_ROUTES: [&str; 6] = [
    "/dashboard.js",
    "/dashboard.css",
    "/icon.svg",
    "/login",
    "/ready",
    "/welcome",
];

/// Returns a machine with the inventory of a local cluster that was never deployed.
fn cli_with_cluster() -> Cli {
    let cli = Cli::new();
    cli.write_inventory(
        "cluster: hidden-name\ndrills: allowed\nhosts:\n  n1: { connection: local, address: 127.99.0.1, memory: 1G }\n\
         services:\n  zookeeper: { servers: 1 }\n  kafka: { brokers: 1 }\n",
    );
    cli
}

fn start_dashboard(cli: &Cli, ip: &str, options: &[&str]) -> DashboardProcess {
    let dashboard = DashboardProcess::start(cli.sdtd(&["dashboard"]).args(options), ip);
    dashboard.wait_for_text("/", "is not deployed");
    dashboard
}

#[test]
fn every_route_rejects_unauthorized_requests_and_get_changes_nothing() {
    let cli = cli_with_cluster();
    let dashboard = start_dashboard(&cli, "127.0.0.1", &[]);
    let (origin, script) = (
        format!("Origin: http://{}", dashboard.address),
        "X-Sdtd-Request: 1",
    );
    let form = "kind=start&target=zookeeper";
    let routes = list_routes();
    assert!(routes.len() > 30);

    for path in routes.iter().map(String::as_str).chain([
        "/nothing",
        "//metrics",
        "/%6detrics",
        "/dashboard.js/../metrics",
    ]) {
        for method in ["GET", "HEAD", "POST", "PUT", "DELETE"] {
            let mut refusals = vec![
                (
                    421,
                    vec![
                        PASSWORD_HEADER,
                        script,
                        "Host: evil.example",
                        "Origin: http://evil.example",
                    ],
                ),
                (421, vec![PASSWORD_HEADER, "Host: 192.0.2.1"]),
                (
                    403,
                    vec![PASSWORD_HEADER, script, "Origin: http://evil.example"],
                ),
                (
                    403,
                    vec![PASSWORD_HEADER, script, "Origin: http://127.0.0.1:1"],
                ),
                (403, vec![PASSWORD_HEADER, script, "Origin: null"]),
            ];
            if !PUBLIC_ROUTES.contains(&path) {
                refusals.push((401, vec![&origin, script]));
            }
            if !["GET", "HEAD"].contains(&method) {
                refusals.extend([
                    (403, vec![PASSWORD_HEADER, script]),
                    (403, vec![PASSWORD_HEADER, &origin]),
                ]);
            }

            for (status, headers) in refusals {
                let response = dashboard.request(&format!("{method} {path}"), &headers, form);
                assert_eq!(response.status, status, "{method} {path} {headers:?}");
                assert!(
                    !response.text().contains("hidden-name")
                        && response.head.contains("default-src 'none'")
                );
            }
        }

        let query = if path.ends_with(".events") {
            String::new()
        } else {
            format!("?{form}")
        };
        let response = dashboard.request(
            &format!("GET {path}{query}"),
            &[PASSWORD_HEADER, &origin, script],
            form,
        );
        // These two routes query the brokers, which are down.
        let is_unavailable = ["/chart-form", "/topic-settings"].contains(&path);
        let is_error = if is_unavailable {
            response.status != 503
        } else {
            response.status >= 500 || response.text().contains("template error")
        };
        assert!(!is_error, "{path}: {}", response.text());
    }

    assert!(!dashboard.fetch("/actions").text().contains("id=\"action\""));
    assert!(!cli.path("state/hidden-name/runs").exists());

    assert_eq!(dashboard.post_form("/start-action", form).status, 204);
    dashboard.wait_for_text("/actions", "sdtd start --only zookeeper");
    let page = dashboard.wait_for_text("/actions", "name=\"question\"");
    let question = page
        .split("id=\"question-")
        .nth(1)
        .unwrap()
        .split('"')
        .next()
        .unwrap();
    dashboard.post_form("/answer-action", &format!("question={question}&answer=no"));
    dashboard.wait_for_text("/actions", "nothing was changed");
}

#[test]
fn a_chart_appears_when_the_inventory_is_saved() {
    let cli = cli_with_cluster();
    let dashboard = start_dashboard(&cli, "127.0.0.1", &[]);

    let inventory = std::fs::read_to_string(cli.path("inventory.yaml")).unwrap();
    let chart = "charts: { Gusts: { topic: weather, value: wind_kmh } }";
    cli.write_inventory(&format!("{inventory}{chart}\n"));

    dashboard.wait_for_text("/charts", "Gusts");
}

#[test]
fn a_login_token_is_single_use() {
    let cli = cli_with_cluster();
    let dashboard = start_dashboard(&cli, "127.0.0.1", &[]);
    let token = dashboard.link.split('#').nth(1).unwrap();
    assert_eq!(dashboard.post_form("/login", "token=").status, 401);

    let login = dashboard.post_form("/login", token);
    let head = &login.head;
    let cookie = head
        .lines()
        .find_map(|line| line.strip_prefix("set-cookie: "))
        .expect(head);
    let cookie = format!(
        "Cookie: {}",
        cookie.strip_suffix("; HttpOnly; SameSite=Strict").unwrap()
    );
    assert_eq!(dashboard.post_form("/login", token).status, 401);

    let origin = format!("Origin: http://{}", dashboard.address);
    for (secret, status) in [("1", 401), (login.text().as_str(), 400)] {
        let script = format!("X-Sdtd-Request: {secret}");
        let headers = [&cookie, &origin, &script].map(String::as_str);
        assert_eq!(
            dashboard
                .request("POST /start-action", &headers, "kind=drill")
                .status,
            status
        );
    }

    let page = dashboard
        .request("GET /", &[&cookie, "Accept-Language: fr-FR"], "")
        .text();
    assert!(page.contains("est pas déployé"), "{page}");
    assert_eq!(
        dashboard
            .request("GET /", &[&format!("{cookie}0")], "")
            .status,
        401
    );
}

#[test]
fn options_and_public_addresses_disable_actions_and_messages() {
    let cli = cli_with_cluster();
    cli.run(&["dashboard", "--listen", "0.0.0.0:0"])
        .assert_code(2)
        .assert_contains(&["SDTD-WATCH-02"]);

    for (ip, options) in [
        ("127.0.0.1", &["--read-only", "--no-messages"][..]),
        ("0.0.0.0", &[]),
    ] {
        let dashboard = start_dashboard(&cli, ip, options);
        for path in [
            "/actions",
            "/actions.events",
            "/messages",
            "/search?topic=a",
            "/message",
            "/charts",
            "/chart-form?name=a",
            "/chart-values.events?name=a&value=b",
        ] {
            assert_eq!(dashboard.fetch(path).status, 403, "{path}");
        }
        assert_eq!(
            dashboard
                .post_form("/start-action", "kind=rebalance")
                .status,
            403
        );
        assert!(!dashboard.fetch("/").text().contains("href=\"actions\""));
        cli.run(&["dashboard", "--listen", &dashboard.address])
            .assert_code(1)
            .assert_contains(&["SDTD-WATCH-01"]);
    }
}

#[test]
fn text_has_enough_contrast_in_both_themes() {
    let styles = std::fs::read_to_string(crate::support::golden::project_path(
        "src/dashboard/web/dashboard.css",
    ))
    .unwrap();
    for theme in styles
        .split("color-scheme: ")
        .filter(|theme| theme.contains("--page: #"))
    {
        for text in [
            "text", "faint", "accent", "second", "good", "warning", "bad",
        ] {
            for background in ["page", "card", "sunken"] {
                let ratio = (luminance(theme, text) + 0.05) / (luminance(theme, background) + 0.05);
                assert!(
                    ratio.max(1.0 / ratio) >= 4.5,
                    "{text} on {background} in {theme:.5}: {ratio}"
                );
            }
        }
    }
}

/// Returns the relative luminance of a theme's color, by WCAG 2.2.
fn luminance(theme: &str, name: &str) -> f64 {
    let digits = theme.split(&format!("--{name}: #")).nth(1).unwrap();
    let channels = [(0, 0.2126), (2, 0.7152), (4, 0.0722)].map(|(at, weight)| {
        let value = f64::from(u8::from_str_radix(&digits[at..at + 2], 16).unwrap()) / 255.0;
        weight
            * if value <= 0.04045 {
                value / 12.92
            } else {
                ((value + 0.055) / 1.055).powf(2.4)
            }
    });
    channels.iter().sum()
}

#[test]
fn an_alert_is_retried_until_it_is_delivered_once() {
    let cli = cli_with_cluster();
    let check = ["watch", "--once", "--alert-after", "1s", "--command"];
    cli.run(&[&check[..], &["false"]].concat())
        .assert_code(1)
        .assert_contains(&["SDTD-WATCH-03"]);

    let append = r#"echo "$SDTD_ALERT_STATE $SDTD_ALERT_SUBJECT $(cat)" >>sent"#;
    for _ in 0..2 {
        cli.run(&[&check[..], &[append]].concat()).assert_code(4);
    }
    let sent = std::fs::read_to_string(cli.path("sent")).unwrap();
    let expected =
        "firing hidden-name hidden-name: hidden-name is not deployed. Run `sdtd deploy`.\n";
    assert_eq!(sent.matches(expected).count(), 1, "{sent}");
}

#[test]
fn a_webhook_gets_json_and_its_address_stays_secret() {
    let cli = cli_with_cluster();
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    // The query is the template with which ntfy shows the text, instead of the JSON.
    let path = "/secret-path?tpl=1&m={{.text}}";
    let url = format!("http://{}{path}", listener.local_addr().unwrap());
    let server = std::thread::spawn(move || {
        ["204 No Content", "302 Found"].map(|status| {
            let (mut stream, mut request, mut byte) =
                (listener.accept().unwrap().0, Vec::new(), [0]);
            while !request.ends_with(b"\"}") {
                stream.read_exact(&mut byte).unwrap();
                request.extend(byte);
            }
            write!(stream, "HTTP/1.1 {status}\r\ncontent-length: 0\r\n\r\n").unwrap();
            String::from_utf8(request).unwrap()
        })
    });

    for code in [0, 1] {
        let mut command = cli.sdtd(&["watch", "--test"]);
        let output = run_with_timeout(command.env("SDTD_WEBHOOK", &url).env("NO_PROXY", "*"), 60)
            .assert_code(code);
        assert!(
            !output.combined().contains("secret-path"),
            "{}",
            output.combined()
        );
    }

    let [request, _] = server.join().unwrap();
    assert!(
        request.starts_with(&format!("POST {path} "))
            && request.contains(r#""text":"hidden-name: this is a test"#),
        "{request}"
    );
}

#[test]
fn the_heartbeat_is_withheld_while_an_alert_reaches_nobody() {
    let receiver = WebhookReceiver::start("127.0.0.1");
    let check = |options: &[&str]| {
        let cli = cli_with_cluster();
        let mut command = cli.sdtd(&["watch", "--once", "--alert-after", "1s"]);
        command.args(options).env("SDTD_HEARTBEAT", &receiver.url);
        run_with_timeout(command.env("NO_PROXY", "*"), 300)
    };

    std::thread::scope(|scope| {
        scope.spawn(|| check(&["--command", "false"]).assert_contains(&["could not be delivered"]));
        scope.spawn(|| check(&[]).assert_contains(&["no heartbeat, since an alert is open"]));
        let delivered = check(&["--command", "true"]).assert_code(4);
        assert!(!delivered.combined().contains("heartbeat"));
    });

    assert_eq!(receiver.count_heartbeats(), 1);
}

#[test]
fn a_test_calls_the_heartbeat_and_its_address_stays_secret() {
    let (cli, receiver) = (cli_with_cluster(), WebhookReceiver::start("127.0.0.1"));
    for (url, code) in [
        (format!("{}/secret-path", receiver.url), 0),
        ("http://127.0.0.1:1/secret-path".to_owned(), 1),
        ("127.0.0.1/secret-path".to_owned(), 2),
    ] {
        let mut command = cli.sdtd(&["watch", "--test", "--heartbeat", &url]);
        command.env("NO_PROXY", "*").env("SDTD_LOG", "trace");
        let output = run_with_timeout(&mut command, 60).assert_code(code);
        let output = output.assert_contains(&["heartbeat"]).combined();
        assert!(!output.contains("secret-path"), "{output}");
    }
    assert_eq!(receiver.count_heartbeats(), 1);
}

#[test]
fn connections_with_unfinished_headers_are_closed_and_lock_nobody_out() {
    let cli = cli_with_cluster();
    let dashboard = start_dashboard(&cli, "127.0.0.1", &[]);

    let mut slow = Vec::new();
    for _ in 0..300 {
        let mut stream = TcpStream::connect(&dashboard.address).unwrap();
        stream.write_all(b"GET / HTTP/1.1\r\nX: ").unwrap();
        slow.push(stream);
    }
    assert_eq!(dashboard.fetch("/").status, 200);

    for mut stream in slow {
        stream
            .set_read_timeout(Some(Duration::from_secs(30)))
            .unwrap();
        let end = stream
            .read_to_end(&mut Vec::new())
            .map_err(|error| error.kind());
        assert_ne!(end, Err(std::io::ErrorKind::WouldBlock), "it is still open");
    }
}

#[test]
fn password_guesses_are_rate_limited() {
    let cli = cli_with_cluster();
    let dashboard = start_dashboard(&cli, "127.0.0.1", &[]);

    let guesses = (0..50).map(|n| {
        let disguise = format!("X-Forwarded-For: 127.1.0.{n}");
        dashboard
            .request("GET /", &["Authorization: Basic YTpi", &disguise], "")
            .status
    });
    let statuses: Vec<_> = guesses.collect();
    assert_eq!(statuses[..10], [401; 10]);
    assert!(statuses.iter().filter(|status| **status == 429).count() > 30);
    dashboard.wait_for_text("/", "is not deployed");
}
