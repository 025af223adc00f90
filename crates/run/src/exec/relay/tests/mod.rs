//! Tests of who is fed by whom, and of when a host gives up.

mod scripts;

use std::collections::BTreeMap;
use std::time::Duration;

use sdtd_model::id::HostName;
use sdtd_plan::packages::relay_chains::RelayChain;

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
fn what_this_machine_alone_would_soon_have_sent_is_not_passed_on() {
    let row = |mb, hosts: usize| RelayChain {
        sha256: String::new(),
        size: mb * MB,
        hosts: (1..=hosts).map(host).collect(),
    };
    let five = [row(40, 5), row(90, 5)];
    assert!(!is_large_upload(&five, 60 * MB), "11 s");
    assert!(is_large_upload(&five, 12 * MB), "54 s");
    assert!(is_large_upload(&[row(60, 20)], 60 * MB), "20 s");
    assert!(is_large_upload(&five, 0), "nobody knows");
}

fn answer(n: usize) -> RelayHostAnswer {
    let mut answer = RelayHostAnswer::default();
    let said = [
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
    for line in said {
        assert!(!answer.read_line(&line));
    }
    assert!(answer.read_line("@fan told"));
    answer
}

#[test]
fn an_answer_holds_what_has_the_form_it_should_have() {
    let answer = answer(1);
    assert_eq!((answer.user.as_str(), answer.port), ("pi", Some(22)));
    assert_eq!(answer.addresses.len(), 2);
    assert_eq!(
        answer.keys.iter().collect::<Vec<_>>(),
        ["ssh-ed25519 AAAAC3Nz"]
    );
}

#[test]
fn a_host_that_can_not_serve_or_take_is_passed_over() {
    let mut answers: BTreeMap<HostName, RelayHostAnswer> =
        (1..=6).map(|n| (host(n), answer(n))).collect();
    answers.get_mut(&host(2)).unwrap().serves = false;
    answers.get_mut(&host(4)).unwrap().client = false;
    answers.remove(&host(5));
    let row = RelayChain {
        sha256: "a".to_owned(),
        size: 100 * MB,
        hosts: (1..=6).map(host).collect(),
    };
    let pairs = [(2, 1), (3, 1), (6, 4)].map(|(child, before)| (host(child), host(before)));
    assert_eq!(
        choose_upstream_peers(&[row], &answers),
        [BTreeMap::from(pairs)]
    );
}

#[test]
fn a_key_is_let_in_from_its_children_for_one_thing() {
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
fn what_is_sent_to_several_at_once_counts_together() {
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

/// When and why the second of four hosts gives up, where it is let in at a moment and then gets `rate` bytes a second, the
/// first has all from the third second on, and this machine sends `uplink`.
fn given_up(let_in: u64, rate: u64, uplink: u64) -> Option<(u64, PeerSwitchReason)> {
    let mut race = RelaySpeedCheck::new(100 * MB, 4);
    for n in 0..60 {
        let now = seconds(n);
        if n == let_in {
            race.note_connected(&host(2), now);
        }
        race.note_arrived(&host(1), now, if n < 3 { 0 } else { 100 * MB });
        for late in 2..=4 {
            race.note_arrived(&host(late), now, n.saturating_sub(let_in.max(3)) * rate);
        }
        if let Some(why) = race.find_switch_reason(&host(2), &host(1), now, uplink) {
            return Some((n, why));
        }
    }
    None
}

#[test]
fn a_host_gives_up_where_the_star_is_clearly_faster() {
    // Three hosts wait: alone, this machine would send a third of its uplink to each.
    assert_eq!(given_up(1, 4 * MB, 12 * MB), None);
    assert_eq!(
        given_up(1, 3 * MB, 12 * MB),
        None,
        "slower, and not clearly so"
    );
    assert_eq!(given_up(1, MB, 12 * MB), Some((8, PeerSwitchReason::Slow)));
    assert_eq!(
        given_up(1, 2 * MB, 0),
        None,
        "nobody knows how fast this machine is"
    );
    assert_eq!(
        given_up(1, 18 * MB, 1000 * MB),
        None,
        "it is over in a moment"
    );
}

#[test]
fn where_nothing_comes_it_is_not_waited_for_long() {
    assert_eq!(given_up(1, 0, 0), Some((11, PeerSwitchReason::Silent)));
    assert_eq!(given_up(1, 0, 12 * MB), Some((8, PeerSwitchReason::Slow)));
    assert_eq!(
        given_up(99, 0, 12 * MB),
        Some((15, PeerSwitchReason::Silent)),
        "it is not let in"
    );
    assert_eq!(
        given_up(12, 4 * MB, 12 * MB),
        None,
        "a login may take its time"
    );
}

#[test]
fn a_host_waits_with_the_one_before_it_and_not_for_one_that_failed() {
    let mut race = RelaySpeedCheck::new(100 * MB, 4);
    race.note_connected(&host(2), seconds(0));
    race.note_connected(&host(3), seconds(0));
    let mut verdicts = (None, None);
    for n in 0..30 {
        race.note_arrived(&host(1), seconds(n), n * 3 * MB);
        race.note_arrived(&host(2), seconds(n), 0);
        race.note_arrived(&host(3), seconds(n), 0);
        let mut of = |a, b| race.find_switch_reason(&host(a), &host(b), seconds(n), 100 * MB);
        verdicts = (of(2, 1), of(3, 2));
    }
    assert!(verdicts.0.is_some());
    assert_eq!(verdicts.1, None, "the fault is not on its link");
    // The second is fed from elsewhere: what it has all at once is not yet held against its link.
    race.note_arrived(&host(2), seconds(30), 50 * MB);
    let third = |race: &mut RelaySpeedCheck, n| {
        race.find_switch_reason(&host(3), &host(2), seconds(n), 100 * MB)
    };
    assert_eq!(third(&mut race, 30), None);
    assert_eq!(third(&mut race, 34), None);
    assert_eq!(third(&mut race, 35), Some(PeerSwitchReason::Slow));
    race.exclude_host(&host(2));
    assert_eq!(third(&mut race, 30), Some(PeerSwitchReason::Silent));
}

#[test]
fn who_gets_it_as_fast_as_the_one_before_does_not_give_up() {
    let mut race = RelaySpeedCheck::new(100 * MB, 2);
    race.note_connected(&host(2), seconds(0));
    for n in 0..12 {
        race.note_arrived(&host(1), seconds(n), n * 10 * MB);
        race.note_arrived(&host(2), seconds(n), n.saturating_sub(1) * 10 * MB);
        // By itself this machine would send more than twice as much: it is not known what the link takes.
        let verdict = race.find_switch_reason(&host(2), &host(1), seconds(n), 50 * MB);
        assert_eq!(verdict, None, "after {n} s");
    }
}

#[test]
fn where_many_gave_up_all_do() {
    let mut race = RelaySpeedCheck::new(100 * MB, 8);
    race.note_arrived(&host(2), seconds(0), 0);
    let verdict =
        |race: &mut RelaySpeedCheck| race.find_switch_reason(&host(2), &host(1), seconds(1), 0);
    (0..2).for_each(|_| race.note_switch());
    assert_eq!(verdict(&mut race), None);
    race.note_switch();
    assert_eq!(verdict(&mut race), Some(PeerSwitchReason::TooManySwitches));
    race.note_arrived(&host(2), seconds(1), 100 * MB);
    assert_eq!(verdict(&mut race), None, "it has all of it");
}
