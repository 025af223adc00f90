//! What a host that was broken into may report.

use std::sync::Arc;

use sdtd_facts::{ExternalPath, HostAccess, HostRecord, RoleFootprint, ServiceFootprint};
use sdtd_model::OutsideAddress;
use sdtd_model::id::HostName;
use sdtd_model::security::{AuthorityCertificate, SecurityPhase, SecurityRecord, SecurityState};

/// Returns a valid record in which no field is empty, with a removed host and a removed service that
/// never existed. `folder` is where their files would be. No field is left to a default, so that a
/// new one has to be added here, and is then walked by the tests.
pub fn record_with_all_fields(honest: &HostRecord, folder: &str) -> HostRecord {
    let name = |text: &str| text.parse::<HostName>().unwrap();
    let mut record = honest.clone();

    let over_ssh = HostAccess {
        address: "127.0.0.9".to_owned(),
        outside: Some(OutsideAddress {
            address: "localhost".to_owned(),
            port: Some(1),
        }),
        user: Some("pi".parse().unwrap()),
        port: Some(1),
        root: None,
        rack: Some("shelf".to_owned()),
        memory_mb: Some(1024),
    };
    let local = HostAccess {
        root: Some(format!("{folder}/older")),
        ..over_ssh.clone()
    };
    Arc::make_mut(&mut record.hosts).extend([(name("old"), over_ssh), (name("older"), local)]);
    Arc::make_mut(&mut record.fixed)
        .insert("ghost.id".to_owned().try_into().unwrap(), "1".to_owned());
    record.versions.insert("ghost".to_owned(), "1".to_owned());
    record.numbers.insert("ghost.server".to_owned(), 7);

    let store = honest.services.keys().last().unwrap().clone();
    let ghost = ServiceFootprint {
        is_removed: false,
        needs: vec![store.clone()],
        roles: vec![RoleFootprint {
            name: "server".parse().unwrap(),
            stop_within: 1,
            has_data: true,
        }],
        user: Some("ghost".to_owned()),
        paths: [format!("{folder}/ghost/config")].into(),
        data: [format!("{folder}/ghost/data")].into(),
        external: vec![ExternalPath {
            store,
            path: "/precious".to_owned(),
            is_data: false,
        }],
    };
    record.services.insert("ghost".parse().unwrap(), ghost);

    let secured = SecurityState {
        phase: SecurityPhase::Open,
        authorities: vec![AuthorityCertificate {
            id: "ca-1".to_owned(),
            expires_at: 1,
            pem: "AAAA".to_owned(),
        }],
        issuer: 0,
    };
    HostRecord {
        format: record.format,
        cluster: record.cluster,
        host: record.host,
        placement: record.placement,
        numbers: record.numbers,
        finalized: record.versions.clone(),
        versions: record.versions,
        release: "trixie".to_owned(),
        fixed: record.fixed,
        security: SecurityRecord {
            state: record.security.state,
            previous: Some(secured),
        },
        owns: record.owns,
        data: record.data,
        units: record.units,
        ports: [1].into(),
        prefix: record.prefix,
        hosts: record.hosts,
        is_relocating: true,
        missed_relocation: [name("h2")].into(),
        replaced: [(name("old"), honest.host.clone())].into(),
        renamed: [(name("former"), honest.host.clone())].into(),
        topics: ["precious".to_owned()].into(),
        services: record.services,
    }
}
