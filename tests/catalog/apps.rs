//! Apps as services, without any host: how their code and wheels are identified, and what is
//! rendered.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::os::unix::net::UnixListener;
use std::path::Path;

use serde_json::Value as Json;
use tempfile::TempDir;

use sdtd_catalog::Catalog;
use sdtd_inventory::{
    Cluster, ExtraFile, FileSource, InventoryVariables, ReadContext, check_inventory,
};
use sdtd_plan::{PlanDetail, PlanInput, changes_text, missing_packages, planned_placement};
use sdtd_plan_model::{ResourceChange, RoleRef};

use crate::support::plans::{bare, catalog, cluster};
use crate::support::rendered::Rendered;

/// The folder of an app with Python requirements.
struct AppFolder(TempDir);

impl AppFolder {
    fn new() -> Self {
        let folder = Self(tempfile::tempdir().unwrap());
        folder.write("main.py", "print(1)\n");
        folder.write("requirements.lock", "mill==1 --hash=sha256:aa\n");
        folder
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    /// Reads an inventory in which the app `api` has these further keys.
    fn read_cluster(&self, keys: &str) -> (Cluster, Catalog) {
        let text = format!(
            "cluster: c\nhosts: {{ a: a.local, b: b.local }}\nservices: {{ zookeeper: {{ servers: [b] }} }}\n\
             apps:\n  api: {{ from: {}, python: requirements.lock, run: x, on: 2, {keys} }}\n",
            self.0.path().display()
        );
        let mut catalog = catalog();
        let cluster = cluster(&text, &catalog);
        catalog.add_apps(&cluster.apps).unwrap();
        (cluster, catalog)
    }

    /// Returns a JSON file of the app on the first host.
    fn render(&self, keys: &str, file: &str) -> Json {
        let (cluster, catalog) = self.read_cluster(keys);
        let files = Rendered::new(&cluster, &catalog, &"a".parse().unwrap(), &BTreeMap::new());
        serde_json::from_str(files.file(file)).unwrap()
    }

    /// Returns the folders of the app's code and of its wheels on the first host.
    fn folders_on_host(&self) -> [Json; 2] {
        let instance = self.render("", "instance.json");
        [instance["code"].clone(), instance["packages"].clone()]
    }
}

#[test]
fn code_and_wheels_are_identified_by_their_content() {
    let app = AppFolder::new();
    let first = app.folders_on_host();
    assert_eq!(AppFolder::new().folders_on_host(), first);
    for ignored in [
        ".env",
        "c.secrets.yaml",
        "__pycache__/a.pyc",
        "env/pyvenv.cfg",
    ] {
        app.write(ignored, "x");
        assert_eq!(app.folders_on_host(), first, "{ignored}");
    }

    app.write("main.py", "print(2)\n");
    let edited = app.folders_on_host();
    assert_ne!(edited[0], first[0]);
    assert_eq!(edited[1], first[1], "the wheels are not sent again");

    let executable = fs::Permissions::from_mode(0o755);
    fs::set_permissions(app.0.path().join("main.py"), executable).unwrap();
    assert_ne!(app.folders_on_host()[0], edited[0]);

    app.write("requirements.lock", "mill==2 --hash=sha256:bb\n");
    assert_ne!(app.folders_on_host()[1], first[1]);
}

#[test]
fn the_file_of_a_secret_is_excluded_from_the_code() {
    let app = AppFolder::new();
    let code = app.folders_on_host()[0].clone();
    app.write("key.pem", "a long secret\n");
    let file = app.0.path().join("key.pem");
    let keys = format!("secrets: {{ KEY: {{ file: {} }} }}", file.display());
    let instance = app.render(&keys, "instance.json");
    assert_eq!(instance["hidden"]["secret KEY"], "a long secret");
    assert_eq!(instance["code"], code);
}

#[test]
fn the_secrets_file_of_the_cluster_is_excluded_from_the_code() {
    let app = AppFolder::new();
    app.write("private/prod.yaml", "passwords: {}\n");
    symlink("private/prod.yaml", app.0.path().join("link.yaml")).unwrap();
    let folder = app.0.path().display();
    let text = format!(
        "cluster: c\nhosts: {{ a: a.local }}\nsecrets: {{ file: {folder}/private/prod.yaml }}\n\
         apps:\n  site: {{ from: {folder}, static: true, port: 8090 }}\n"
    );

    let cluster = cluster(&text, &catalog());
    let files = &cluster.services["site"].process.files;
    let names: Vec<&str> = files.keys().map(String::as_str).collect();
    assert_eq!(names, ["code/main.py", "code/requirements.lock"]);
}

#[test]
fn an_escaped_reference_is_plain_text() {
    let app = AppFolder::new();
    let keys = r#"env: { PLAIN: "$${a.b} $${zookeeper.quorum}", PRICE: "$$${cluster.name}" }"#;
    assert_eq!(
        app.render(keys, "app.json")["env"]["PLAIN"],
        "${a.b} ${zookeeper.quorum}"
    );
    assert_eq!(
        app.render(keys, "instance.json")["references"],
        serde_json::json!({ "cluster.name": "c" })
    );
}

#[test]
fn references_are_resolved_and_other_text_is_unchanged() {
    let app = AppFolder::new();
    let keys = r#"env: { PEERS: "${zookeeper.quorum}", ODD: "{{ é }} {% \" \\ <" }, secrets: { KEY: "a <long> one", NONE: "" }"#;
    let instance = app.render(keys, "instance.json");
    assert_eq!(instance["references"]["zookeeper.quorum"], "b.local:2181");
    assert_eq!(
        instance["hidden"],
        serde_json::json!({ "secret KEY": "a <long> one" })
    );
    assert_eq!(
        app.render(keys, "app.json")["env"]["ODD"],
        r#"{{ é }} {% " \ <"#
    );
    let (cluster, _) = app.read_cluster(keys);
    let mut needs = cluster.services["api"].needs.iter();
    assert!(needs.any(|name| name.as_str() == "zookeeper"));
}

#[test]
fn an_app_starts_after_the_topics_exist() {
    let (cluster, catalog) = AppFolder::new().read_cluster("");
    let hosts = cluster.hosts.keys();
    let facts = hosts.map(|host| (host.clone(), bare(host, 1024))).collect();
    let role = RoleRef::of_instance(&"zookeeper.server@b".parse().unwrap());
    let any_change = serde_yaml::from_str("driver/action").unwrap();
    let resources = [ResourceChange::after_restart(&role, &any_change)];
    let input = PlanInput {
        resources: &resources,
        ..PlanInput::of_new_hosts(&cluster, &catalog, &facts)
    };

    let waves = sdtd_plan::plan(input).unwrap().waves;
    let index_of = |title: &str| waves.iter().position(|wave| wave.title == title).unwrap();
    let app_start = &waves[index_of("start api.app")];
    assert!(app_start.after.contains(&index_of("topics")));
}

#[test]
fn each_host_gets_the_wheels_for_its_own_python() {
    let (cluster, catalog) = AppFolder::new().read_cluster("");
    let mut facts = BTreeMap::new();
    for (host, release) in cluster.hosts.keys().zip(["bookworm", "trixie"]) {
        facts
            .entry(host.clone())
            .or_insert(bare(host, 1024))
            .release = release.to_owned();
    }

    let placement = planned_placement(PlanInput::of_new_hosts(&cluster, &catalog, &facts));
    let pythons: Vec<String> = missing_packages(&cluster, &catalog, &placement, &facts)
        .into_iter()
        .filter(|(service, _)| service.as_str() == "api")
        .map(|(_, platform)| platform.python_version)
        .collect();
    assert_eq!(pythons, ["3.11", "3.13"]);
}

/// Returns the causes and helps of an invalid inventory's findings.
fn findings_of(text: &str) -> String {
    let context = ReadContext {
        catalog: &catalog(),
        variables: &InventoryVariables::new(),
        folder: Path::new("/inventories"),
    };
    format!(
        "{:?}",
        check_inventory(text, &context).map(drop).unwrap_err()
    )
}

#[test]
fn excluded_files_are_left_out_and_listed_in_the_plan() {
    let app = AppFolder::new();
    for name in [
        ".env",
        ".next/page.js",
        "tests/a.py",
        "lib/tests/b.py",
        "lib/debug.log",
    ] {
        app.write(name, "x");
    }
    app.write("node_modules/.package-lock.json", "{}");
    app.write("node_modules/tool/cli.js", "x");
    fs::create_dir(app.0.path().join("node_modules/.bin")).unwrap();
    symlink(
        "../tool/cli.js",
        app.0.path().join("node_modules/.bin/tool"),
    )
    .unwrap();

    let (cluster, catalog) = app.read_cluster(r#"exclude: [./tests, "*.log", "!.next"]"#);
    let files = &cluster.services["api"].process.files;
    assert_eq!(
        files
            .keys()
            .map(|name| &name["code/".len()..])
            .collect::<Vec<_>>(),
        [
            ".next/page.js",
            "lib/tests/b.py",
            "main.py",
            "node_modules/.bin/tool",
            "node_modules/.package-lock.json",
            "node_modules/tool/cli.js",
            "requirements.lock"
        ]
    );
    let link = &files["code/node_modules/.bin/tool"];
    assert!(matches!(
        link,
        ExtraFile::Opaque {
            from: FileSource::Link(_),
            ..
        }
    ));

    let hosts = cluster.hosts.keys();
    let facts = hosts.map(|host| (host.clone(), bare(host, 1024))).collect();
    let plan = sdtd_plan::plan(PlanInput::of_new_hosts(&cluster, &catalog, &facts)).unwrap();
    let text = changes_text(&plan, PlanDetail::Usual);
    assert!(
        text.contains("left out: .env, lib/debug.log, tests"),
        "{text}"
    );
}

#[test]
fn a_folder_that_cannot_be_uploaded_is_rejected_with_the_cause() {
    type Spoil = fn(&Path);
    let cases: [(Spoil, &str); 4] = [
        (
            |odd| symlink("gone", odd).unwrap(),
            "is a link to `gone`, which does not exist",
        ),
        (
            |odd| symlink(".", odd).unwrap(),
            "is a link to a folder above itself",
        ),
        (
            |odd| drop(UnixListener::bind(odd).unwrap()),
            "it is not a regular file",
        ),
        (
            |odd| {
                fs::create_dir(odd).unwrap();
                (0..20_000).for_each(|n| fs::write(odd.join(n.to_string()), "").unwrap());
            },
            "more than 20000 files, most of them in `odd`",
        ),
    ];
    for (spoil, cause) in cases {
        let app = AppFolder::new();
        spoil(&app.0.path().join("odd"));
        let findings = findings_of(&format!(
            "cluster: c\nhosts: {{ a: a.local }}\napps:\n  api: {{ from: {}, run: x }}\n",
            app.0.path().display()
        ));
        assert!(findings.contains(cause), "{findings}");
        assert!(findings.contains(r#"exclude: [\"/odd\"]"#), "{findings}");
        app.read_cluster(r#"exclude: ["/odd"]"#);
    }
}

#[test]
fn variables_of_the_hosts_are_not_replaced_by_those_of_this_machine() {
    let app = AppFolder::new();
    let text = format!(
        "cluster: c\nhosts: {{ a: a.local }}\napps:\n  api:\n    from: {}\n    \
         run: x ${{PORT}} ${{PORT:-1}} $${{BIND}} ${{OWN}} ${{HOME}}\n    env: {{ OWN: '${{APP_DATA}}/db' }}\n",
        app.0.path().display()
    );
    let definition = &cluster(&text, &catalog()).apps["api"];
    assert_eq!(
        definition.command.as_deref(),
        Some("x ${PORT} ${PORT:-1} ${BIND} ${OWN} /home/me")
    );
    assert_eq!(definition.env["OWN"], "${APP_DATA}/db");
}

#[test]
fn each_database_has_a_url_with_one_host_and_its_owners_login() {
    let app = AppFolder::new();
    let text = format!(
        r#"cluster: c
hosts: {{ a: a.local, b: b.local }}
services:
  zookeeper: {{ servers: 1 }}
  haproxy: {{}}
  postgresql:
    servers: 2
    database_password: "the/first@password"
    databases: {{ shop: {{ password: a-second-password }}, archive: {{ owner: shop }} }}
apps:
  api:
    from: {}
    run: x ${{postgresql.primary}} ${{postgresql.archive.primary}} ${{postgresql.shop.jdbc}}
    on: 2
"#,
        app.0.path().display()
    );
    let mut catalog = catalog();
    let cluster = cluster(&text, &catalog);
    catalog.add_apps(&cluster.apps).unwrap();
    let files = Rendered::new(&cluster, &catalog, &"a".parse().unwrap(), &BTreeMap::new());
    let instance: Json = serde_json::from_str(files.file("instance.json")).unwrap();
    assert_eq!(
        instance["references"],
        serde_json::json!({
            "postgresql.primary": "postgresql://app:the%2ffirst%40password@127.0.0.1:5000/app",
            "postgresql.archive.primary": "postgresql://shop:a-second-password@127.0.0.1:5000/archive",
            "postgresql.shop.jdbc": "jdbc:postgresql://a.local:5432,b.local:5432/shop?targetServerType=primary&connectTimeout=3",
        })
    );

    let findings =
        findings_of(&text.replace("archive: { owner: shop", "archiv: { owner: postgres"));
    assert!(
        findings.contains("`postgresql.archiv.primary`"),
        "{findings}"
    );
    assert!(findings.contains("`postgres` is reserved"), "{findings}");
}

#[test]
fn routes_share_a_port_and_a_path_only_with_different_host_names() {
    let app = AppFolder::new();
    let folder = app.0.path().display();
    let text = format!(
        "cluster: c\nhosts: {{ a: a.local }}\nservices: {{ haproxy: {{}} }}\napps:\n  \
         one: {{ from: {folder}, static: true, port: 8001, route: {{ host: [a.test, b.test] }} }}\n  \
         two: {{ from: {folder}, static: true, port: 8002, route: {{ host: c.test }} }}\n  \
         any: {{ from: {folder}, static: true, port: 8003, route: {{}} }}\n"
    );
    cluster(&text, &catalog());
    let findings = findings_of(&text.replace("c.test", "B.test"));
    assert!(findings.contains("port 80 is used twice"), "{findings}");
}

#[test]
fn a_certificate_needs_the_matching_key() {
    sdtd_testkit::require_programs(&["openssl"]);
    let app = AppFolder::new();
    for name in ["one", "two"] {
        let arguments = format!(
            "req -x509 -newkey ed25519 -nodes -subj /CN=a.test -keyout {name}.key -out {name}.pem"
        );
        let mut openssl = std::process::Command::new("openssl");
        let made = openssl.args(arguments.split(' ')).current_dir(app.0.path());
        assert!(made.output().unwrap().status.success());
    }
    let folder = app.0.path().display();
    let text = format!(
        "cluster: c\nhosts: {{ a: a.local }}\nservices: {{ haproxy: {{}} }}\napps:\n  site:\n    from: {folder}\n    \
         static: true\n    port: 8001\n    route: {{ certificate: [{folder}/one.pem, {folder}/one.key] }}\n"
    );
    let files = &cluster(&text, &catalog()).services["site"].process.files;
    assert!(!files.contains_key("code/one.key"));

    for (file, cause) in [
        ("two.key", "does not belong"),
        ("two.pem", "has no private key"),
    ] {
        let findings = findings_of(&text.replace("one.key", file));
        assert!(findings.contains(cause), "{findings}");
    }
}

#[test]
fn a_job_with_a_connector_that_is_not_installed_needs_jars() {
    let app = AppFolder::new();
    app.write(
        "job.sql",
        "-- 'connector' = 'hbase'\nCREATE TABLE a WITH ('connector' = 'kafka');\nCREATE TABLE b WITH ('connector'='jdbc');\n",
    );
    app.write("jars/connector.jar", "x");
    let folder = app.0.path().display();
    let text = format!(
        "cluster: c\nhosts: {{ a: a.local, b: b.local, c: c.local }}\nservices: {{ zookeeper: {{}}, hdfs: {{}}, flink: {{}} }}\n\
         jobs:\n  copy:\n    file: {folder}/job.sql\n"
    );
    let findings = findings_of(&text);
    assert!(
        findings.contains("line 3 of this file needs `jdbc`"),
        "{findings}"
    );

    let cluster = cluster(&format!("{text}    jars: {folder}/jars\n"), &catalog());
    assert!(cluster.jobs["copy"].definition.jar_package.is_some());
}

/// The worker's template only sets a plugin folder if the app's list of plugins is not empty.
#[test]
fn a_plugin_that_is_only_a_lock_file_is_listed_for_templates() {
    let app = AppFolder::new();
    app.write("plugins/one.lock", &format!("a:b:1 {}\n", "0".repeat(64)));
    let text = format!(
        "cluster: c\nhosts: {{ a: a.local }}\nservices: {{ kafka: {{ mode: kraft, combined: true, brokers: 1 }}, \
         connect: {{ workers: 1, plugins: {}/plugins }} }}\n",
        app.0.path().display()
    );
    let settings = &cluster(&text, &catalog()).services["connect"].settings;
    assert_eq!(settings["plugins"], serde_json::json!(["one"]));
}

/// Returns an inventory with Spark and a job with these keys. `FOLDER` stands for the app's folder.
fn inventory_with_job(app: &AppFolder, keys: &str) -> String {
    let text = format!(
        "cluster: c\nhosts: {{ a: a.local }}\nservices: {{ spark: {{ masters: 1, workers: 1, python: true }}, postgresql: {{ servers: 1 }} }}\n\
         jobs:\n  etl: {{ {keys} }}\n"
    );
    text.replace("FOLDER", &app.0.path().display().to_string())
}

#[test]
fn the_references_of_a_job_are_checked_and_become_dependencies() {
    let app = AppFolder::new();
    app.write("job.py", "print(1)");
    app.write("job.sql", "SELECT 1;\nSELECT '${postgresql.hots}';");
    for (keys, cause) in [
        (
            "file: FOLDER/job.py, args: ['${kafka.bootstrap}']",
            "job `etl` needs `kafka`",
        ),
        (
            "file: FOLDER/job.py, env: { A: '${postgresql.hots}' }",
            "did you mean `postgresql.host`",
        ),
        (
            "file: FOLDER/job.sql",
            "`postgresql.hots` (line 2 of this file)",
        ),
        (
            "file: FOLDER/job.py, config: { spark.jars.packages: 'a.b:c:1' }",
            "`jars: [postgresql]`",
        ),
        (
            "file: FOLDER/job.py, jars: ['a.b:c:1']",
            "write `a.b:c:1` into a file jars.roots",
        ),
    ] {
        let findings = findings_of(&inventory_with_job(&app, keys));
        assert!(findings.contains(cause), "{keys}: {findings}");
    }

    let keys =
        "file: FOLDER/job.py, args: ['${postgresql.host}', '${job.name}', '${A}'], env: { A: b }";
    let cluster = cluster(&inventory_with_job(&app, keys), &catalog());
    assert!(
        cluster.services["spark"]
            .references
            .contains("postgresql.host")
    );
    assert_eq!(
        cluster.jobs["etl"].definition.args,
        ["${postgresql.host}", "etl", "${A}"]
    );
}

#[test]
fn the_record_of_a_job_has_no_secret_and_its_folder_no_secret_file() {
    let app = AppFolder::new();
    app.write("job.py", "print(1)");
    app.write("key.txt", "the-secret-value");
    app.write("tests/test.py", "");
    app.write(
        "requirements.lock",
        "pyspark==3.5.1 \\\n  --hash=sha256:aa\npyspark-extras==1 --hash=sha256:bb\n",
    );
    let keys = "from: FOLDER, file: job.py, exclude: [tests], python: requirements.lock, secrets: { KEY: { file: FOLDER/key.txt } }";
    let cluster = cluster(&inventory_with_job(&app, keys), &catalog());

    let job = &cluster.jobs["etl"];
    assert!(
        !serde_json::to_string(job)
            .unwrap()
            .contains("the-secret-value")
    );
    let sent = |name: &str| job.folder_files.contains_key(name);
    assert!(sent("job.py") && !sent("key.txt") && !sent("tests/test.py"));

    // Spark has its own PySpark, of 300 MB.
    let libraries = serde_json::to_string(&cluster.services["spark"].libraries).unwrap();
    assert!(libraries.contains("pyspark-extras") && !libraries.contains("pyspark=="));
}
