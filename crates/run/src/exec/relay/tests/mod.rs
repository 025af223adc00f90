//! Tests of the choice of upstream peers, and of the fallback to a direct upload.

mod scripts;

use std::collections::BTreeMap;
use std::time::Duration;

use sdtd_model::id::HostName;
use sdtd_plan::RelayChain;

use super::host_answer::{
    RelayHostAnswer, RelayPublicKey, authorized_key_line, choose_upstream_peers,
};
use super::speed_check::{PeerSwitchReason, RelaySpeedCheck, UplinkSpeed, is_large_upload};

const MB: u64 = 1 << 20;

fn host(n: usize) -> HostName {
    format!("h{n}").parse().unwrap()
}

fn seconds(n: u64) -> Duration {
    Duration::from_secs(n)
}

#[test]
fn short_upload_is_not_relayed() {
    let chain = |mb, hosts: usize| RelayChain {
        sha256: String::new(),
        size: mb * MB,
        hosts: (1..=hosts).map(host).collect(),
    };
    let five = [chain(40, 5), chain(90, 5)];
    assert!(!is_large_upload(&five, 60 * MB), "11 s");
    assert!(is_large_upload(&five, 12 * MB), "54 s");
    assert!(is_large_upload(&[chain(60, 20)], 60 * MB), "20 s");
    assert!(is_large_upload(&five, 0), "nobody knows");
}

fn answer(n: usize) -> RelayHostAnswer {
    let mut answer = RelayHostAnswer::default();
    let lines = [
        "@fan user pi".to_owned(),
        "@fan port 22".to_owned(),
        format!("@fan address 10.0.0.{n}"),
        "@fan address 127.0.0.1".to_owned(),
        "@fan address fd00::$(reboot)".to_owned(),
        "@fan client".to_owned(),
        "@fan serves".to_owned(),
        "@fan key ssh-ed25519 AAAAC3Nz".to_owned(),
        "@fan key ssh-ed25519 \",command=".to_owned(),
        "Welcome to this host!".to_owned(),
    ];
    for line in lines {
        assert!(!answer.read_line(&line));
    }
    assert!(answer.read_line("@fan told"));
    answer
}

#[test]
fn malformed_addresses_and_host_keys_are_ignored() {
    let answer = answer(1);
    assert_eq!((answer.user.as_str(), answer.port), ("pi", Some(22)));
    assert_eq!(answer.addresses.len(), 2);
    assert_eq!(
        answer.keys.iter().collect::<Vec<_>>(),
        ["ssh-ed25519 AAAAC3Nz"]
    );
}

#[test]
fn chain_skips_hosts_that_cannot_serve_or_download() {
    let mut answers: BTreeMap<HostName, RelayHostAnswer> =
        (1..=6).map(|n| (host(n), answer(n))).collect();
    answers.get_mut(&host(2)).unwrap().serves = false;
    answers.get_mut(&host(4)).unwrap().client = false;
    answers.remove(&host(5));
    let chain = RelayChain {
        sha256: "a".to_owned(),
        size: 100 * MB,
        hosts: (1..=6).map(host).collect(),
    };
    let pairs = [(2, 1), (3, 1), (6, 4)].map(|(child, before)| (host(child), host(before)));
    assert_eq!(
        choose_upstream_peers(&[chain], &answers),
        [BTreeMap::from(pairs)]
    );
}

#[test]
fn relay_key_is_restricted_to_peer_addresses_and_one_command() {
    let child = answer(2);
    let text = authorized_key_line(
        "10.0.0.1",
        "/in",
        &[&child],
        RelayPublicKey {
            text: "ssh-ed25519 KEY",
            cluster: "c",
            run: "r1",
        },
    )
    .unwrap();
    assert!(
        text.starts_with("restrict,from=\"10.0.0.2\",command=\"exec sh -c '"),
        "{text}"
    );
    assert!(text.ends_with("'\" ssh-ed25519 KEY sdtd-fan-out c r1"));
    assert_eq!(text.matches(['"', '\'']).count(), 6, "{text}");
    assert!(!text.contains('\n') && text.contains("f=/in/$1.fan-r1;"));
    // Hosts that are all on one machine reach each other by its own address.
    let local = authorized_key_line(
        "127.0.0.5",
        "/in",
        &[&child],
        RelayPublicKey {
            text: "k",
            cluster: "c",
            run: "r1",
        },
    )
    .unwrap();
    assert!(local.contains("from=\"10.0.0.2,127.0.0.1\""), "{local}");
    assert_eq!(
        authorized_key_line(
            "10.0.0.1",
            "/in",
            &[&RelayHostAnswer::default()],
            RelayPublicKey {
                text: "k",
                cluster: "c",
                run: "r1"
            }
        ),
        None
    );
}

#[test]
fn concurrent_uploads_add_up_to_the_uplink_speed() {
    let mut uplink = UplinkSpeed::default();
    assert_eq!(uplink.bytes_per_second(), 0);
    for _ in 0..10 {
        uplink.note_upload(MB, seconds(1), seconds(2));
    }
    assert_eq!(uplink.bytes_per_second(), 10 * MB);
    uplink.note_upload(MB, seconds(60), seconds(61));
    assert_eq!(uplink.bytes_per_second(), 10 * MB, "later and slower");
    uplink.note_upload(40 * MB, seconds(60), seconds(62));
    assert_eq!(
        uplink.bytes_per_second(),
        20 * MB,
        "one host that is faster than all were"
    );
}

/// Returns when and why the second of four hosts switches to a direct upload. That host connects at
/// the second `connected_at`, and then receives `rate` bytes per second. The first host has the
/// whole package after three seconds, and this machine can upload `uplink` bytes per second.
fn simulate_switch(connected_at: u64, rate: u64, uplink: u64) -> Option<(u64, PeerSwitchReason)> {
    let mut speed_check = RelaySpeedCheck::new(100 * MB, 4);
    for n in 0..60 {
        let now = seconds(n);
        if n == connected_at {
            speed_check.note_connected(&host(2), now);
        }
        speed_check.note_arrived(&host(1), now, if n < 3 { 0 } else { 100 * MB });
        for late in 2..=4 {
            speed_check.note_arrived(
                &host(late),
                now,
                n.saturating_sub(connected_at.max(3)) * rate,
            );
        }
        if let Some(why) = speed_check.find_switch_reason(&host(2), &host(1), now, uplink) {
            return Some((n, why));
        }
    }
    None
}

#[test]
fn host_switches_if_a_direct_upload_is_clearly_faster() {
    // Three hosts wait: alone, this machine would send a third of its uplink to each.
    assert_eq!(simulate_switch(1, 4 * MB, 12 * MB), None);
    assert_eq!(
        simulate_switch(1, 3 * MB, 12 * MB),
        None,
        "slower, and not clearly so"
    );
    assert_eq!(
        simulate_switch(1, MB, 12 * MB),
        Some((8, PeerSwitchReason::Slow))
    );
    assert_eq!(
        simulate_switch(1, 2 * MB, 0),
        None,
        "nobody knows how fast this machine is"
    );
    assert_eq!(
        simulate_switch(1, 18 * MB, 1000 * MB),
        None,
        "it is over in a moment"
    );
}

#[test]
fn stalled_download_times_out() {
    assert_eq!(
        simulate_switch(1, 0, 0),
        Some((11, PeerSwitchReason::Silent))
    );
    assert_eq!(
        simulate_switch(1, 0, 12 * MB),
        Some((8, PeerSwitchReason::Slow))
    );
    assert_eq!(
        simulate_switch(99, 0, 12 * MB),
        Some((15, PeerSwitchReason::Silent)),
        "it is not let in"
    );
    assert_eq!(
        simulate_switch(12, 4 * MB, 12 * MB),
        None,
        "a login may take its time"
    );
}

#[test]
fn host_waits_for_a_stalled_peer_but_not_for_a_failed_peer() {
    let mut speed_check = RelaySpeedCheck::new(100 * MB, 4);
    speed_check.note_connected(&host(2), seconds(0));
    speed_check.note_connected(&host(3), seconds(0));
    let mut verdicts = (None, None);
    for n in 0..30 {
        speed_check.note_arrived(&host(1), seconds(n), n * 3 * MB);
        speed_check.note_arrived(&host(2), seconds(n), 0);
        speed_check.note_arrived(&host(3), seconds(n), 0);
        let mut of =
            |a, b| speed_check.find_switch_reason(&host(a), &host(b), seconds(n), 100 * MB);
        verdicts = (of(2, 1), of(3, 2));
    }
    assert!(verdicts.0.is_some());
    assert_eq!(verdicts.1, None, "the fault is not on its link");
    // Host 2 suddenly gets data by a direct upload. Host 3 has a warm-up before it is judged.
    speed_check.note_arrived(&host(2), seconds(30), 50 * MB);
    let third = |speed_check: &mut RelaySpeedCheck, n| {
        speed_check.find_switch_reason(&host(3), &host(2), seconds(n), 100 * MB)
    };
    assert_eq!(third(&mut speed_check, 30), None);
    assert_eq!(third(&mut speed_check, 34), None);
    assert_eq!(third(&mut speed_check, 35), Some(PeerSwitchReason::Slow));
    speed_check.exclude_host(&host(2));
    assert_eq!(third(&mut speed_check, 30), Some(PeerSwitchReason::Silent));
}

#[test]
fn host_that_keeps_up_with_its_peer_does_not_switch() {
    let mut speed_check = RelaySpeedCheck::new(100 * MB, 2);
    speed_check.note_connected(&host(2), seconds(0));
    for n in 0..12 {
        speed_check.note_arrived(&host(1), seconds(n), n * 10 * MB);
        speed_check.note_arrived(&host(2), seconds(n), n.saturating_sub(1) * 10 * MB);
        // A direct upload would be over twice as fast, but the link to the peer isn't the limit.
        let verdict = speed_check.find_switch_reason(&host(2), &host(1), seconds(n), 50 * MB);
        assert_eq!(verdict, None, "after {n} s");
    }
}

#[test]
fn too_many_switches_end_the_whole_chain() {
    let mut speed_check = RelaySpeedCheck::new(100 * MB, 8);
    speed_check.note_arrived(&host(2), seconds(0), 0);
    let verdict = |speed_check: &mut RelaySpeedCheck| {
        speed_check.find_switch_reason(&host(2), &host(1), seconds(1), 0)
    };
    (0..2).for_each(|_| speed_check.note_switch());
    assert_eq!(verdict(&mut speed_check), None);
    speed_check.note_switch();
    assert_eq!(
        verdict(&mut speed_check),
        Some(PeerSwitchReason::TooManySwitches)
    );
    speed_check.note_arrived(&host(2), seconds(1), 100 * MB);
    assert_eq!(verdict(&mut speed_check), None, "it has all of it");
}
