//! What is made of the answers of a server.

use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering;

use portolan_feed::Wish;
use portolan_proto::Rtype;
use tokio::io::AsyncReadExt as _;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpListener;

use super::*;
use crate::model::Model;
use crate::plan::plan;
use crate::plan::tests::settings;
use crate::plan::tests::wishes;

/// Where the question of a message begins.
const HEADER: usize = 12;

/// A publisher for a server of `example.org`, which answers each message with the code that
/// `judge` gives.
#[expect(clippy::disallowed_methods, reason = "it ends with its test")]
async fn with(judge: impl Fn(&[u8]) -> Rcode + Send + Sync + 'static) -> Rfc2136 {
    let judge = Arc::new(judge);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let judge = Arc::clone(&judge);
            tokio::spawn(async move {
                while let Ok(length) = stream.read_u16().await {
                    let mut asked = vec![0; length.into()];
                    stream.read_exact(&mut asked).await.unwrap();
                    let answer = answer(&asked, judge(&asked));
                    let length = u16::try_from(answer.len()).unwrap().to_be_bytes();
                    let framed = [&length[..], &answer].concat();
                    stream.write_all(&framed).await.unwrap();
                }
            });
        }
    });
    Rfc2136::new(Config {
        servers: vec![Server {
            host: "127.0.0.1".to_owned(),
            port,
        }],
        key: None,
        reread: None,
        owner: "home".to_owned(),
        timeout: Duration::from_secs(10),
        no_transfer: false,
        is_encrypted: false,
        authorities: None,
    })
}

/// Whether a message is about a type.
fn is_about(asked: &[u8], rtype: Rtype) -> bool {
    let end = question_end(asked);
    asked[end - 4..end - 2] == rtype.0.to_be_bytes()
}

/// Whether a message changes something.
fn is_update(asked: &[u8]) -> bool {
    asked[2] >> 3 == 5
}

/// Whether a message has a label.
fn has(asked: &[u8], label: &str) -> bool {
    asked
        .windows(label.len())
        .any(|part| part == label.as_bytes())
}

/// Where the question of a message ends.
fn question_end(asked: &[u8]) -> usize {
    let mut at = HEADER;
    while asked[at] != 0 {
        at += 1 + usize::from(asked[at]);
    }
    at + 5
}

/// An answer, with an empty zone where that is asked for.
fn answer(asked: &[u8], rcode: Rcode) -> Vec<u8> {
    let soa = (Rtype::SOA, vec![0; 22]);
    let ns = (Rtype::NS, b"\x02ns\0".to_vec());
    let records = match rcode {
        Rcode::NOERROR if is_update(asked) => vec![],
        Rcode::NOERROR if is_about(asked, Rtype::SOA) => vec![soa],
        Rcode::NOERROR if is_about(asked, Rtype::AXFR) => vec![soa.clone(), ns, soa],
        _ => vec![],
    };
    let code = u8::try_from(rcode.0).unwrap();
    // A response with authority.
    let [high, low, flags, ..] = *asked else {
        panic!("{asked:?}");
    };
    let mut answer = vec![high, low, flags | 0x84, code, 0, 1, 0];
    answer.push(u8::try_from(records.len()).unwrap());
    answer.extend([0; 4]);
    answer.extend(&asked[HEADER..question_end(asked)]);
    for (rtype, rdata) in records {
        answer.extend(Model::apex().as_wire());
        answer.extend(rtype.0.to_be_bytes());
        answer.extend([0, 1, 0, 0, 1, 44, 0, u8::try_from(rdata.len()).unwrap()]);
        answer.extend(rdata);
    }
    answer
}

/// The octets of a record that deletes an RRset of `app`, or all of them.
fn deletion(rtype: Rtype) -> Vec<u8> {
    let name: Name = "app.example.org".parse().unwrap();
    [name.as_wire(), &rtype.0.to_be_bytes(), &[0, 255]].concat()
}

/// The changes that make names in an empty zone.
fn changes(labels: &[&str]) -> Vec<Change> {
    let name = |label: &&str| format!("{label}.example.org").parse().unwrap();
    let wanted = labels.iter().flat_map(|label| wishes(&name(label), "A 1"));
    let wanted: Vec<Wish> = wanted.collect();
    plan(&wanted, &Model::new().zone(), &settings()).changes
}

#[tokio::test]
async fn what_was_made_before_a_failure_is_known() {
    let mut server = with(|asked| match is_update(asked) && has(asked, "n060") {
        true => Rcode::SERVFAIL,
        false => Rcode::NOERROR,
    })
    .await;
    let labels: Vec<String> = (0..120).map(|n| format!("n{n:03}")).collect();
    let labels: Vec<&str> = labels.iter().map(String::as_str).collect();
    let apex = Model::apex();
    server.list(&apex, &Questions::default()).await.unwrap();
    let applied = server.apply(&apex, &changes(&labels), false).await;
    assert_eq!(applied.outcomes, [const { Outcome::Done }; MOST_NAMES]);
    assert!(
        matches!(applied.failure, Some(Failure::Server(Rcode::SERVFAIL))),
        "{applied:?}"
    );
}

#[tokio::test]
async fn one_name_that_is_refused_is_no_failure_where_others_were_taken() {
    let mut server = with(|asked| match is_update(asked) && has(asked, "bad") {
        true => Rcode::REFUSED,
        false => Rcode::NOERROR,
    })
    .await;
    let apex = Model::apex();
    server.list(&apex, &Questions::default()).await.unwrap();
    let refused = || Outcome::Refused("REFUSED".to_owned());
    for (labels, is_known, outcomes) in [
        (&["bad"][..], true, &[refused()][..]),
        (&["bad", "good"], false, &[refused(), Outcome::Done]),
        // The key may not change anything, as far as anybody can tell.
        (&["bad"], false, &[]),
    ] {
        let applied = server.apply(&apex, &changes(labels), is_known).await;
        assert_eq!(applied.outcomes, outcomes, "{labels:?}");
        let has_failed = matches!(applied.failure, Some(Failure::NoUpdate(..)));
        assert_eq!(has_failed, outcomes.is_empty(), "{applied:?}");
    }
}

#[tokio::test]
async fn a_refused_transfer_is_tried_again_after_an_hour() {
    let transfers = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&transfers);
    let mut server = with(move |asked| {
        let is_first = is_about(asked, Rtype::AXFR) && count.fetch_add(1, Ordering::Relaxed) == 0;
        if is_first {
            Rcode::REFUSED
        } else {
            Rcode::NOERROR
        }
    })
    .await;
    let apex = Model::apex();
    for (wait, expected) in [(Duration::ZERO, 1), (RELIST / 2, 1), (RELIST / 2, 2)] {
        tokio::time::pause();
        tokio::time::advance(wait).await;
        tokio::time::resume();
        server.list(&apex, &Questions::default()).await.unwrap();
        assert_eq!(transfers.load(Ordering::Relaxed), expected, "{wait:?}");
    }
}

#[tokio::test]
async fn a_zone_without_an_authoritative_soa_is_transferred_in_every_cycle() {
    for (transfer, is_usable) in [(Rcode::NOERROR, true), (Rcode::NOTAUTH, false)] {
        let transfers = Arc::new(AtomicUsize::new(0));
        let count = Arc::clone(&transfers);
        let mut server = with(move |asked| match is_about(asked, Rtype::AXFR) {
            true => {
                count.fetch_add(1, Ordering::Relaxed);
                transfer
            }
            false => Rcode::SERVFAIL,
        })
        .await;
        for _ in 0..2 {
            let listed = server.list(&Model::apex(), &Questions::default()).await;
            assert_eq!(listed.is_ok(), is_usable);
            assert_eq!(matches!(listed, Err(Failure::NoZone(..))), !is_usable);
        }
        assert_eq!(transfers.load(Ordering::Relaxed), 2);
    }
}

#[tokio::test]
async fn a_name_goes_as_a_whole_only_where_all_of_it_was_listed() {
    let name = "app.example.org".parse().unwrap();
    let mut model = Model::new();
    let address = plan(&wishes(&name, "A 1"), &model.zone(), &settings());
    model.apply(&address, "home");
    let alias = plan(&wishes(&name, "CNAME x"), &model.zone(), &settings());
    for is_listed in [true, false] {
        let (sender, updates) = std::sync::mpsc::channel();
        let mut server = with(move |asked| {
            if is_update(asked) {
                sender.send(asked.to_vec()).unwrap();
            }
            Rcode::NOERROR
        })
        .await;
        server.config.no_transfer = !is_listed;
        let apex = Model::apex();
        server.list(&apex, &Questions::default()).await.unwrap();
        let applied = server.apply(&apex, &alias.changes, true).await;
        assert_eq!(applied.outcomes, [Outcome::Done]);
        let update = updates.recv().unwrap();
        let deletes = |rtype| {
            let wanted = deletion(rtype);
            update.windows(wanted.len()).any(|part| part == wanted)
        };
        let found = (deletes(Rtype::ANY), deletes(Rtype::A));
        assert_eq!(found, (is_listed, !is_listed));
        // A server that signs the zone may need to be told of the alias again.
        let again: Vec<Vec<u8>> = updates.try_iter().collect();
        assert_eq!(again.len(), usize::from(!is_listed));
        let alias = [&Rtype::CNAME.0.to_be_bytes()[..], &[0, 1]].concat();
        let has_alias = |again: &Vec<u8>| again.windows(alias.len()).any(|part| part == alias);
        assert!(again.iter().all(has_alias));
    }
}
