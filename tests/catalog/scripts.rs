//! Every script that reaches a host passes `shellcheck`, and quotes its values.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::process::{Command, Stdio};

use sdtd_catalog::is_shell_script;
use sdtd_facts::FactsRequest;
use sdtd_host::{HostStatePaths, steps_script};
use sdtd_inventory::HostConnection;
use sdtd_plan::{PlanInput, ShellCommand, assumed_facts, planned_placement, service_shell_script};
use sdtd_plan_model::{FolderClaim, Step, UnitChange};
use sdtd_testkit::ShellTest;

use crate::support::golden::{list_files, project_path};
use crate::support::plans::{catalog, cluster};
use crate::support::rendered::{Rendered, local};
use crate::support::service_cases::{read_case, service_folders};

/// Returns the scripts that the service cases put on hosts, by path.
fn rendered_scripts() -> BTreeMap<String, String> {
    let catalog = catalog();
    let mut scripts = BTreeMap::new();
    for folder in service_folders() {
        for path in list_files(&folder.join("cases"), "yaml") {
            let case = read_case(&path);
            let local = local(&cluster(&case.inventory, &catalog));
            let rendered = Rendered::new(&local, &catalog, &case.host, &case.memory);
            let is_script = |text: &str| text.starts_with("#!/bin/sh");
            let files = rendered
                .files()
                .into_iter()
                .filter(|(_, text)| is_script(text));
            scripts.extend(files.map(|(path, text)| (path.to_owned(), text.to_owned())));
            scripts.extend(
                rendered
                    .tools()
                    .into_iter()
                    .map(|(path, text)| (path, text.to_owned())),
            );
        }
    }
    scripts
}

fn sysctl_step() -> Step {
    Step::Sysctl {
        key: "vm.x".to_owned(),
        before: "60".to_owned(),
        after: "1".to_owned(),
    }
}

fn distribution_step() -> Step {
    Step::Distribution {
        package: "p-headless".to_owned(),
        uploaded: Some("0".to_owned()),
        quiet: vec!["p.service".to_owned()],
    }
}

/// Returns one step of each kind.
fn sample_steps() -> Vec<Step> {
    let text = |text: &str| Some(text.to_owned());
    let path = || "/a b/it's".to_owned();
    let tools = BTreeMap::from([("bin/t".to_owned(), "#!/bin/sh\nexec true\n".to_owned())]);
    let file = |before, after: &str| Step::File {
        path: path(),
        before,
        after: after.to_owned(),
        owner: text("me"),
        mode: "0644".to_owned(),
        is_internal: false,
    };
    let unit = |to| Step::Unit {
        unit: "u".to_owned(),
        to,
        within: 3,
    };

    vec![
        Step::User {
            name: "me".to_owned(),
        },
        Step::Dir {
            path: path(),
            owner: None,
            mode: "0755".to_owned(),
            claim: FolderClaim::Folder,
        },
        file(None, "SDTD_END\n"),
        file(text("old"), "no end"),
        file(text("old"), ""),
        Step::Block {
            path: path(),
            name: "b".to_owned(),
            before: None,
            after: text("x"),
        },
        Step::Block {
            path: path(),
            name: "b".to_owned(),
            before: text("x"),
            after: None,
        },
        Step::Package {
            links: BTreeMap::new(),
            private: false,
            name: "p".to_owned(),
            version: "1".to_owned(),
            sha256: "0".repeat(64),
            store: "/opt/store/p".to_owned(),
            size: 1,
            strip: 1,
            gzip: true,
            owner: text("me"),
            tools,
        },
        distribution_step(),
        Step::Link {
            path: path(),
            before: None,
            to: "/opt/store/p".to_owned(),
        },
        Step::Once {
            name: "o".to_owned(),
            hook: "/hooks/o".to_owned(),
            marker: "/state/o".to_owned(),
            user: text("me"),
            env: [("A".to_owned(), "b'c".to_owned())].into(),
            within: 3,
        },
        sysctl_step(),
        unit(UnitChange::Start),
        unit(UnitChange::Stop),
        unit(UnitChange::Restart),
        unit(UnitChange::Reload),
        unit(UnitChange::Enable),
        unit(UnitChange::Disable),
        Step::Remove {
            path: path(),
            data: true,
        },
        Step::RequireEmpty {
            path: path(),
            service: "app".parse().unwrap(),
        },
        Step::RemoveEmpty { path: path() },
    ]
}

/// Returns the scripts that the engine itself sends to hosts.
fn engine_scripts() -> BTreeMap<String, String> {
    let mut scripts = BTreeMap::new();
    for pidfiles in [false, true] {
        let (state, incoming) = ("/state".to_owned(), "/incoming".to_owned());
        let state_paths = HostStatePaths {
            state,
            incoming,
            pidfiles,
        };
        scripts.insert(
            format!("steps, pidfiles {pidfiles}"),
            steps_script(&state_paths, 1, &sample_steps()),
        );
    }

    let list = |name: &str| [format!("/{name}"), format!("/{name} 2")].into();
    let request = FactsRequest {
        keys: list("key"),
        state: "/state".to_owned(),
        store: "/store".to_owned(),
        paths: list("path"),
        shared_files: list("shared"),
        disks: list("disk"),
        sizes: list("size"),
        users: list("user"),
        units: list("unit"),
        markers: list("marker"),
        names: ["pi1.local".to_owned()].into(),
        pidfiles: false,
    };
    scripts.insert("facts".to_owned(), request.to_script());

    scripts.insert(
        "apt-ask.sh".to_owned(),
        sdtd_packages::DESCRIBE_HOST_SCRIPT.to_owned(),
    );
    // The only script that runs on the operator's machine.
    scripts.insert("apt.sh".to_owned(), sdtd_packages::FETCH_SCRIPT.to_owned());
    scripts
}

/// Returns shellcheck's findings for a script, or `None` if it passes.
fn run_shellcheck(name: &str, text: &str) -> Option<String> {
    let mut child = Command::new("shellcheck")
        .args(["-s", "sh", "--format", "gcc", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(text.as_bytes()).unwrap();
    drop(stdin);

    let output = child.wait_with_output().unwrap();
    let lines = String::from_utf8_lossy(&output.stdout).into_owned();
    (!output.status.success()).then(|| format!("{name}:\n{lines}"))
}

#[test]
#[ignore = "needs HAProxy"]
fn haproxy_accepts_every_rendered_configuration() {
    sdtd_testkit::require_programs(&["haproxy"]);
    let catalog = catalog();
    let mut checked = 0;
    for path in list_files(&project_path("templates/haproxy/cases"), "yaml") {
        let case = read_case(&path);
        let rendered = Rendered::new(
            &cluster(&case.inventory, &catalog),
            &catalog,
            &case.host,
            &case.memory,
        );

        let mut file = tempfile::NamedTempFile::new().unwrap();
        let text = rendered.file("fronts.cfg");
        file.write_all(text.as_bytes()).unwrap();

        let mut haproxy = Command::new("/usr/sbin/haproxy");
        let output = haproxy
            .arg("-c")
            .arg("-f")
            .arg(file.path())
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{}: {stderr}", path.display());
        assert!(!stderr.contains("WARNING"), "{}: {stderr}", path.display());
        checked += 1;
    }
    assert!(checked > 1, "{checked}");
}

#[test]
#[ignore = "needs Keepalived"]
fn keepalived_accepts_every_rendered_configuration() {
    sdtd_testkit::require_programs(&["keepalived"]);
    // Keepalived checks that the interface exists, and rejects loopback.
    let all = std::fs::read_dir("/sys/class/net").into_iter().flatten();
    let names = all.flatten().map(|entry| entry.file_name());
    let mut names = names.map(|name| name.to_string_lossy().into_owned());
    let interface = names.find(|name| name.starts_with('e')).unwrap();

    let catalog = catalog();
    for path in list_files(&project_path("templates/keepalived/cases"), "yaml") {
        let case = read_case(&path);
        let case_cluster = cluster(&case.inventory, &catalog);
        let rendered = Rendered::new(&case_cluster, &catalog, &case.host, &case.memory);

        let mut file = tempfile::NamedTempFile::new().unwrap();
        let text = rendered.file("floating.conf");
        let text = text.replace("interface eth0", &format!("interface {interface}"));
        let text = text.replace("/usr/bin/systemctl", "/bin/true");
        file.write_all(text.as_bytes()).unwrap();

        let mut keepalived = Command::new("/usr/sbin/keepalived");
        let output = keepalived
            .arg("-t")
            .arg("-f")
            .arg(file.path())
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{}: {stderr}", path.display());
    }
}

#[test]
fn a_cluster_id_does_not_run_in_the_scripts_that_format() {
    const PAYLOAD: &str = "$(touch MARKER);touch MARKER;'\"`touch MARKER`";
    let catalog = catalog();
    for (service, case) in [("kafka", "kraft-combined"), ("hdfs", "pair-names")] {
        let case = read_case(&project_path(&format!(
            "templates/{service}/cases/{case}.yaml"
        )));
        let mut cluster = cluster(&case.inventory, &catalog);
        let settings = &mut cluster.services.get_mut(service).unwrap().settings;
        settings.insert("cluster_id".to_owned(), PAYLOAD.into());
        let rendered = Rendered::new(&cluster, &catalog, &case.host, &case.memory);

        let files = rendered.files();
        let mut scripts = files.iter().filter(|(path, _)| path.ends_with("format.sh"));
        let (_, script) = scripts.find(|(_, text)| text.contains("MARKER")).unwrap();
        for test in ShellTest::in_each_shell() {
            // In place of Java, the script prints its arguments.
            let script = script.replace("exec '", "printf %s '") + "printf %s \"$CLUSTER_ID\"";
            let output = test.run(&script);
            assert!(output.stdout.contains(PAYLOAD), "{service}: {output:?}");
            assert!(test.list("").is_empty(), "{service}");
        }
    }
}

/// Rendering fails if a template has a path at a place where no value can be quoted.
#[test]
fn every_script_can_quote_its_paths() {
    let catalog = catalog();
    let mut scripts = BTreeMap::new();
    for folder in service_folders() {
        for path in list_files(&folder.join("cases"), "yaml") {
            let case = read_case(&path);
            let mut cluster = local(&cluster(&case.inventory, &catalog));
            for (name, host) in &mut cluster.hosts {
                // Unquoted, or in the wrong quotes, this is a syntax error.
                let root = Some(format!("/{name} '\"$(;;)`").into());
                host.connection = HostConnection::Local { root };
            }

            let rendered = Rendered::new(&cluster, &catalog, &case.host, &case.memory);
            let files = rendered.files().into_iter();
            let files = files.map(|(path, text)| (path.to_owned(), text));
            let all = files.chain(rendered.tools());
            let quoting =
                all.filter(|(path, text)| is_shell_script(path, text) && text.contains(";;)"));
            scripts.extend(quoting.map(|(path, text)| (text.to_owned(), path)));
        }
    }

    assert!(scripts.len() > 50, "{}", scripts.len());
    let test = ShellTest::new(&["dash"]);
    for (text, path) in scripts {
        let output = test.run(&format!("set -n\n{text}"));
        assert!(output.is_success(), "{path}: {}", output.stderr);
    }
}

#[test]
fn the_script_of_each_shell_renders_and_parses() {
    let catalog = catalog();
    let test = ShellTest::new(&["dash"]);
    let command = ShellCommand {
        words: &[],
        terminal_type: "dumb",
    };
    let mut checked = 0;
    for (name, folder) in catalog.iter() {
        let Some(spec) = &folder.descriptor.shell else {
            continue;
        };
        for path in list_files(&project_path(&format!("templates/{name}/cases")), "yaml") {
            let case = read_case(&path);
            let cluster = cluster(&case.inventory, &catalog);
            let facts = assumed_facts(&cluster);
            let placement = planned_placement(PlanInput::of_new_hosts(&cluster, &catalog, &facts));
            // As `sdtd shell` does, take the shell's role, or else the last one that has instances.
            let mut roles = spec.role.iter().chain(folder.descriptor.roles.keys().rev());
            let Some(id) = roles.find_map(|role| {
                let mut instances = cluster
                    .hosts
                    .keys()
                    .flat_map(|host| placement.instances_on(host));
                instances.find(|id| id.service == *name && id.role == *role)
            }) else {
                continue;
            };

            let input = PlanInput::of_new_hosts(&cluster, &catalog, &facts);
            let script = service_shell_script(input, spec, id, None, command);
            let script = script.unwrap_or_else(|error| panic!("{error}")).unwrap();
            let output = test.run(&format!("set -n\n{script}"));
            assert!(output.is_success(), "{name}: {}", output.stderr);
            checked += 1;
        }
    }
    assert!(checked > 20, "{checked}");
}

#[test]
#[ignore = "slow"]
fn every_script_passes_shellcheck() {
    sdtd_testkit::require_programs(&["shellcheck"]);
    let hooks = catalog();
    let hooks = hooks.iter().flat_map(|(name, folder)| {
        let hooks = folder
            .text_files()
            .filter(|(path, _)| path.starts_with("hooks/"));
        hooks.map(move |(path, text)| (format!("{name}/{path}"), text.to_owned()))
    });

    let all: Vec<_> = rendered_scripts()
        .into_iter()
        .chain(hooks)
        .chain(engine_scripts())
        .collect();
    let findings: Vec<_> = all
        .iter()
        .filter_map(|(n, text)| run_shellcheck(n, text))
        .collect();
    assert!(findings.is_empty(), "{}", findings.join("\n"));
}
