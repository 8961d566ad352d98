//! Tests of the guards of the stanzas that a query reaches by `next` or `next_on_nodata`.

use std::net::IpAddr;

use futures_util::future::join_all;
use portolan_forward::{AllowFrom, CacheConfig, ForwardConfig};
use portolan_proto::{Rcode, Section};
use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder};

use crate::support::{ResolverFixture, config, question};

/// The response codes with which the first stanza passes a query on.
const NEGATIVE_RCODES: [Rcode; 2] = [Rcode::NXDOMAIN, Rcode::NOERROR];

#[tokio::test(start_paused = true)]
async fn a_client_gets_no_answer_from_a_stanza_that_it_may_not_use() {
    let [outside, inside]: [IpAddr; 2] = ["192.168.1.30", "10.8.0.5"].map(|ip| ip.parse().unwrap());
    for rcode in NEGATIVE_RCODES {
        let first = negative(rcode).await;
        let office = FakeUpstream::answering().await.unwrap();
        let restricted = config(&[&office], |config| {
            config.allow_from = Some(AllowFrom::Networks(vec!["10.8.0.0/16".parse().unwrap()]));
        });
        let stanzas = [config(&[&first], pass_on), restricted];
        let setup = &ResolverFixture::with_stanzas(Some(CacheConfig::default()), &stanzas).await;
        let has_address = |client| async move {
            let mut question = question("wiki.example");
            assert!(setup.resolver.admit(&mut question, client));
            let message = setup.query(&question).await.unwrap().message;
            message
                .records()
                .any(|record| record.section == Section::Answer)
        };
        // The clients share neither a query in flight nor, in the second round, a cached answer.
        for _ in 0..2 {
            assert_eq!(
                join_all([inside, outside].map(has_address)).await,
                [true, false]
            );
        }
        assert_eq!((first.count(), office.count()), (2, 1), "{rcode:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_special_name_reaches_only_the_stanzas_that_forward_it() {
    for rcode in NEGATIVE_RCODES {
        let tor = negative(rcode).await;
        let other = FakeUpstream::answering().await.unwrap();
        let for_onion = config(&[&tor], |config| {
            config.from = "onion".parse().unwrap();
            pass_on(config);
        });
        let stanzas = [for_onion, config(&[&other], |_| {})];
        let setup = ResolverFixture::with_stanzas(None, &stanzas).await;
        let answer = setup.ask("x.onion").await;
        assert_eq!(answer.message.rcode(), rcode);
        assert_eq!((tor.count(), other.count()), (1, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn a_special_name_passes_a_stanza_that_does_not_forward_it() {
    let first = negative(Rcode::NXDOMAIN).await;
    let tor = FakeUpstream::answering().await.unwrap();
    let for_onion = config(&[&tor], |config| config.from = "onion".parse().unwrap());
    let setup = ResolverFixture::with_stanzas(None, &[config(&[&first], pass_on), for_onion]).await;
    let answer = setup.ask("x.onion").await;
    assert_eq!(answer.message.rcode(), Rcode::NOERROR);
    assert_eq!((first.count(), tor.count()), (0, 1));
    assert_eq!(
        setup.resolver.preview(&question("x.onion")).unwrap().stanza,
        1
    );
}

/// Starts an upstream whose responses have no answer.
async fn negative(rcode: Rcode) -> FakeUpstream {
    FakeUpstream::start(move |query| ReplyBuilder::to(query).rcode(rcode).soa(60, 60).send())
        .await
        .unwrap()
}

fn pass_on(config: &mut ForwardConfig) {
    config.next.extend([Rcode::NXDOMAIN]);
    config.next_on_nodata = true;
}
