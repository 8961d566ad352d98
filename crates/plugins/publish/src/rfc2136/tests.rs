//! Tests of how the RFC 2136 provider handles a server's responses.

use std::sync::atomic::{AtomicUsize, Ordering};

use portolan_client::HostPort;
use portolan_proto::Rtype;
use portolan_table::DesiredRecord;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;

use super::*;
use crate::model::ModelZone;
use crate::plan::plan;
use crate::plan::tests::{desired, settings};

const HEADER_LENGTH: usize = 12;

/// Starts a fake server for `example.org` that responds to each request with the code from
/// `rcode_for`, and returns a provider for it.
#[expect(clippy::disallowed_methods, reason = "it ends with its test")]
async fn start_provider(
    rcode_for: impl Fn(&[u8]) -> Rcode + Send + Sync + 'static,
) -> Rfc2136Provider {
    let rcode_for = Arc::new(rcode_for);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let rcode_for = Arc::clone(&rcode_for);
            tokio::spawn(async move {
                while let Ok(length) = stream.read_u16().await {
                    let mut request = vec![0; length.into()];
                    stream.read_exact(&mut request).await.unwrap();
                    let answer = answer(&request, rcode_for(&request));
                    let length = u16::try_from(answer.len()).unwrap().to_be_bytes();
                    let framed = [&length[..], &answer].concat();
                    stream.write_all(&framed).await.unwrap();
                }
            });
        }
    });
    Rfc2136Provider::new(PublisherConfig {
        servers: vec![HostPort {
            host: "127.0.0.1".to_owned(),
            port,
        }],
        plan: settings(),
        ..PublisherConfig::default()
    })
}

/// Returns whether a request's question has the type `rtype`.
fn is_about(request: &[u8], rtype: Rtype) -> bool {
    let end = question_end(request);
    request[end - 4..end - 2] == rtype.0.to_be_bytes()
}

fn is_update(request: &[u8]) -> bool {
    request[2] >> 3 == 5
}

fn contains_label(request: &[u8], label: &str) -> bool {
    request
        .windows(label.len())
        .any(|part| part == label.as_bytes())
}

fn question_end(request: &[u8]) -> usize {
    let mut at = HEADER_LENGTH;
    while request[at] != 0 {
        at += 1 + usize::from(request[at]);
    }
    at + 5
}

/// Builds a response. SOA and AXFR queries get an empty zone.
fn answer(request: &[u8], rcode: Rcode) -> Vec<u8> {
    let soa = (Rtype::SOA, vec![0; 22]);
    let ns = (Rtype::NS, b"\x02ns\0".to_vec());
    let records = match rcode {
        Rcode::NOERROR if is_update(request) => vec![],
        Rcode::NOERROR if is_about(request, Rtype::SOA) => vec![soa],
        Rcode::NOERROR if is_about(request, Rtype::AXFR) => vec![soa.clone(), ns, soa],
        _ => vec![],
    };
    let code = u8::try_from(rcode.0).unwrap();
    // An authoritative response.
    let [high, low, flags, ..] = *request else {
        panic!("{request:?}");
    };
    let mut answer = vec![high, low, flags | 0x84, code, 0, 1, 0];
    answer.push(u8::try_from(records.len()).unwrap());
    answer.extend([0; 4]);
    answer.extend(&request[HEADER_LENGTH..question_end(request)]);
    for (rtype, rdata) in records {
        answer.extend(ModelZone::apex().as_wire());
        answer.extend(rtype.0.to_be_bytes());
        answer.extend([0, 1, 0, 0, 1, 44, 0, u8::try_from(rdata.len()).unwrap()]);
        answer.extend(rdata);
    }
    answer
}

/// Returns the start of the update record that deletes an RRset of `app`, or all of them for `ANY`.
fn deletion(rtype: Rtype) -> Vec<u8> {
    let name: Name = "app.example.org".parse().unwrap();
    [name.as_wire(), &rtype.0.to_be_bytes(), &[0, 255]].concat()
}

/// Plans the creation of these names in an empty zone.
fn changes(labels: &[&str]) -> Vec<NameChange> {
    let name = |label: &&str| format!("{label}.example.org").parse().unwrap();
    let wanted: Vec<DesiredRecord> = labels
        .iter()
        .flat_map(|label| desired(&name(label), "A 1"))
        .collect();
    plan(&wanted, &ModelZone::new().zone(), &settings()).changes
}

#[tokio::test]
async fn changes_applied_before_a_failure_are_reported() {
    let mut server = start_provider(|request| {
        if is_update(request) && contains_label(request, "n060") {
            Rcode::SERVFAIL
        } else {
            Rcode::NOERROR
        }
    })
    .await;
    let labels: Vec<String> = (0..120).map(|n| format!("n{n:03}")).collect();
    let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
    let apex = ModelZone::apex();
    server
        .list(&apex, &FallbackNameLookups::default())
        .await
        .unwrap();
    let applied = server.apply(&apex, &changes(&labels), false).await;
    assert_eq!(
        applied.outcomes,
        [const { RecordChangeOutcome::Done }; MAX_BATCH_NAMES]
    );
    assert!(
        matches!(applied.failure, Some(PublishError::Server(Rcode::SERVFAIL))),
        "{applied:?}"
    );
}

#[tokio::test]
async fn a_refused_name_is_no_failure_if_others_were_accepted() {
    let mut server = start_provider(|request| {
        if is_update(request) && contains_label(request, "bad") {
            Rcode::REFUSED
        } else {
            Rcode::NOERROR
        }
    })
    .await;
    let apex = ModelZone::apex();
    server
        .list(&apex, &FallbackNameLookups::default())
        .await
        .unwrap();
    let refused = || RecordChangeOutcome::Refused("REFUSED".to_owned());
    for (labels, is_known, outcomes) in [
        (&["bad"][..], true, &[refused()][..]),
        (
            &["bad", "good"],
            false,
            &[refused(), RecordChangeOutcome::Done],
        ),
        // It looks as if the key may not change anything.
        (&["bad"], false, &[]),
    ] {
        let applied = server.apply(&apex, &changes(labels), is_known).await;
        assert_eq!(applied.outcomes, outcomes, "{labels:?}");
        let has_failed = matches!(applied.failure, Some(PublishError::UpdateRefused(..)));
        assert_eq!(has_failed, outcomes.is_empty(), "{applied:?}");
    }
}

#[tokio::test]
async fn a_refused_transfer_is_tried_again_after_an_hour() {
    let transfers = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&transfers);
    let mut server = start_provider(move |request| {
        let is_first = is_about(request, Rtype::AXFR) && count.fetch_add(1, Ordering::Relaxed) == 0;
        if is_first {
            Rcode::REFUSED
        } else {
            Rcode::NOERROR
        }
    })
    .await;
    let apex = ModelZone::apex();
    for (wait, expected) in [
        (Duration::ZERO, 1),
        (RELIST_INTERVAL / 2, 1),
        (RELIST_INTERVAL / 2, 2),
    ] {
        tokio::time::pause();
        tokio::time::advance(wait).await;
        tokio::time::resume();
        server
            .list(&apex, &FallbackNameLookups::default())
            .await
            .unwrap();
        assert_eq!(transfers.load(Ordering::Relaxed), expected, "{wait:?}");
    }
}

#[tokio::test]
async fn a_zone_without_an_authoritative_soa_is_transferred_in_every_cycle() {
    for (transfer, is_usable) in [(Rcode::NOERROR, true), (Rcode::NOTAUTH, false)] {
        let transfers = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&transfers);
        let mut server = start_provider(move |request| {
            if is_about(request, Rtype::AXFR) {
                count.fetch_add(1, Ordering::Relaxed);
                transfer
            } else {
                Rcode::SERVFAIL
            }
        })
        .await;
        for _ in 0..2 {
            let listed = server
                .list(&ModelZone::apex(), &FallbackNameLookups::default())
                .await;
            assert_eq!(listed.is_ok(), is_usable);
            assert_eq!(
                matches!(listed, Err(PublishError::NotAuthoritative(..))),
                !is_usable
            );
        }
        assert_eq!(transfers.load(Ordering::Relaxed), 2);
    }
}

#[tokio::test]
async fn a_whole_name_is_deleted_only_if_the_zone_was_transferred() {
    let name = "app.example.org".parse().unwrap();
    let mut model = ModelZone::new();
    let address = plan(&desired(&name, "A 1"), &model.zone(), &settings());
    model.apply(&address, "home");
    let alias = plan(&desired(&name, "CNAME x"), &model.zone(), &settings());
    for is_listed in [true, false] {
        let (sender, updates) = std::sync::mpsc::channel();
        let mut server = start_provider(move |request| {
            if is_update(request) {
                sender.send(request.to_vec()).unwrap();
            }
            Rcode::NOERROR
        })
        .await;
        server.config.no_axfr = !is_listed;
        let apex = ModelZone::apex();
        server
            .list(&apex, &FallbackNameLookups::default())
            .await
            .unwrap();
        let applied = server.apply(&apex, &alias.changes, true).await;
        assert_eq!(applied.outcomes, [RecordChangeOutcome::Done]);
        let update = updates.recv().unwrap();
        let deletes = |rtype| {
            let wanted = deletion(rtype);
            update.windows(wanted.len()).any(|part| part == wanted)
        };
        let found = (deletes(Rtype::ANY), deletes(Rtype::A));
        assert_eq!(found, (is_listed, !is_listed));
        // A server that signs the zone may need the alias to be sent again.
        let again: Vec<Vec<u8>> = updates.try_iter().collect();
        assert_eq!(again.len(), usize::from(!is_listed));
        let alias = [&Rtype::CNAME.0.to_be_bytes()[..], &[0, 1]].concat();
        let has_alias = |again: &Vec<u8>| again.windows(alias.len()).any(|part| part == alias);
        assert!(again.iter().all(has_alias));
    }
}
