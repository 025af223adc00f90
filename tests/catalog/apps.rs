//! Apps as services, without any host: how their code and wheels are identified, and what is
//! rendered.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::Value as Json;
use tempfile::TempDir;

use sdtd_catalog::Catalog;
use sdtd_inventory::Cluster;
use sdtd_plan::PlanInput;
use sdtd_plan::packages::missing_packages;
use sdtd_plan::planning_context::planned_placement;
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
    std::os::unix::fs::symlink("private/prod.yaml", app.0.path().join("link.yaml")).unwrap();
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
    let any_change = serde_yaml::from_str("{ action: driver/action, text: change }").unwrap();
    let resources = [ResourceChange::after_restart(&role, &any_change)];
    let input = PlanInput {
        resources: &resources,
        ..PlanInput::of_facts(&cluster, &catalog, &facts)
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

    let placement = planned_placement(&cluster, &catalog, &facts);
    let pythons: Vec<String> = missing_packages(&cluster, &catalog, &placement, &facts)
        .into_iter()
        .filter(|(service, _)| service.as_str() == "api")
        .map(|(_, platform)| platform.python_version)
        .collect();
    assert_eq!(pythons, ["3.11", "3.13"]);
}
