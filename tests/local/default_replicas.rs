//! A topic whose replicas nobody has chosen gets three.

use crate::support::cli::{Cli, run_with_timeout};

use super::{CURRENT_VERSIONS, DestroyOnDrop, first_address, write_inventory};

pub fn a_topic_of_a_single_broker_gets_three_replicas_with_new_brokers() {
    let cli = Cli::new();
    let path = write_inventory(&cli, &CURRENT_VERSIONS, "");
    let _cluster = DestroyOnDrop(&cli, path.clone());
    let inventory = std::fs::read_to_string(&path).unwrap();
    cli.write_inventory(&inventory.replace("brokers: 3", "brokers: 1"));
    let run = |script: &str| run_with_timeout(&mut cli.shell(script), 600).assert_success();

    run("sdtd deploy --yes; sdtd topics create early --yes; sdtd scale --brokers 3 --yes");

    let listing = run(&format!("kcat -b {} -L -J -t early", first_address(&path)));
    let metadata: serde_json::Value = serde_json::from_str(&listing.stdout).unwrap();
    let replicas = &metadata["topics"][0]["partitions"][0]["replicas"];
    assert_eq!(replicas.as_array().unwrap().len(), 3, "{listing}");
    let described = run("sdtd topics describe early").stdout;
    assert!(!described.contains("min.insync.replicas=1"), "{described}");
}
