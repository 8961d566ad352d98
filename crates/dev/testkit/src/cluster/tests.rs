//! Tests of the cluster helpers that need no running server.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};

use hickory_proto::op::ResponseCode;

use super::{AnswerDiff, ExpectedRecords, NodeHost, NodeSettings, ProbeReply};
use crate::process::ProcessBuilder;

const ONE: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

const TWO: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 2);

/// Builds a reply with these addresses, or NXDOMAIN if there are none.
fn reply(addresses: &[Ipv4Addr]) -> ProbeReply {
    let rcode = if addresses.is_empty() {
        ResponseCode::NXDomain
    } else {
        ResponseCode::NoError
    };
    ProbeReply {
        rcode,
        addresses: addresses.iter().copied().collect(),
    }
}

/// Compares replies with expected records in which `both` has two addresses and `gone` has none.
fn compare(both: Option<ProbeReply>, gone: Option<ProbeReply>) -> AnswerDiff {
    let mut expected = ExpectedRecords::default();
    expected.add("both", ONE);
    expected.add("both", TWO);
    expected.track("gone");
    assert_eq!(expected.live(), 1);
    let mut replies = BTreeMap::new();
    for (name, reply) in [("both", both), ("gone", gone)] {
        replies.extend(reply.map(|reply| (name.to_owned(), reply)));
    }
    let mut verdict = AnswerDiff::default();
    expected.compare(7, &replies, &mut verdict);
    verdict
}

#[test]
fn correct_replies_match_the_expected_records() {
    let verdict = compare(Some(reply(&[ONE, TWO])), Some(reply(&[])));
    assert!(verdict.is_match(), "{verdict}");
    assert_eq!(verdict.queried, 2);
}

#[test]
fn stale_and_missing_addresses_are_reported_separately() {
    let verdict = compare(Some(reply(&[TWO])), Some(reply(&[TWO])));
    assert_eq!(verdict.stale, [(7, "gone".to_owned(), TWO)]);
    assert_eq!(verdict.missing, [(7, "both".to_owned(), ONE)]);
    assert!(verdict.unexpected.is_empty());
}

#[test]
fn timeouts_refusals_and_empty_answers_are_unexpected() {
    let refused = ProbeReply {
        rcode: ResponseCode::Refused,
        ..reply(&[])
    };
    let nothing = ProbeReply {
        rcode: ResponseCode::NoError,
        ..reply(&[])
    };
    for gone in [None, Some(refused), Some(nothing)] {
        let verdict = compare(Some(reply(&[ONE, TWO])), gone);
        assert_eq!(verdict.unexpected.len(), 1, "{verdict}");
        assert!(!verdict.is_match());
    }
}

#[test]
fn the_generated_corefile_reflects_the_settings() {
    let mut host = NodeHost::on_loopback(0x0102, 2);
    host.dns = SocketAddr::from((host.ip, 5301));
    let mut settings = NodeSettings::new(2);
    settings.seeds = vec!["192.0.2.9:7946".to_owned(), "seed:7947".to_owned()];
    settings.property("cluster_label lab");
    settings.set("CLUSTER_SECRET", "0123456789abcdef");
    let launch = settings.apply(ProcessBuilder::new("/bin/true"), &host, "unix:///d.sock");
    let debug_output = format!("{launch:?}");
    for part in [
        ".:5301 {",
        "bind 127.65.2.3",
        "docker_socket unix:///d.sock",
        "host_ip 192.0.2.3",
        "cluster_seeds 192.0.2.9:7946,seed:7947",
        "node_name node3",
        "cluster_bind_addr 127.65.2.3",
        "cluster_label lab",
        "health 127.65.2.3:8080",
        "CLUSTER_SECRET",
    ] {
        assert!(debug_output.contains(part), "{part}: {debug_output}");
    }
}

#[test]
fn placeholders_in_a_custom_corefile_are_substituted() {
    let mut settings = NodeSettings::new(0);
    settings.corefile = Some("a HOST_IP b DOCKER_SOCKET".to_owned());
    let host = NodeHost::on_loopback(0, 0);
    let launch = settings.apply(ProcessBuilder::new("/bin/true"), &host, "unix:///d.sock");
    let debug_output = format!("{launch:?}");
    assert!(
        debug_output.contains("a 192.0.2.1 b unix:///d.sock"),
        "{debug_output}"
    );
}
