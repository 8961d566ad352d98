//! Tests of the answers for which an ACME client waits.

use portolan_forward::{ForwardAnswer, Question};
use portolan_proto::{Name, Rcode, Rtype};
use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder};

use crate::caching::{in_seconds, with_cache};
use crate::support::{ResolverFixture, question, question_with_type, scripted};

const TARGET: &str = "d420.auth.example.net";

#[tokio::test(start_paused = true)]
async fn denials_and_old_tokens_last_five_seconds_whatever_the_minimum_is() {
    let upstream = provider().await;
    let setup = with_cache(&upstream, |cache| {
        cache.success.min_ttl = 300;
        cache.denial.min_ttl = 300;
    })
    .await;
    for name in [
        "_acme-challenge.missing.example.org",
        "_ACME-Challenge.old.example.org",
        "_ujmmovf2vn55tgye._acme-challenge.example.org",
    ] {
        assert_eq!(
            lifetime(&setup, &txt_question(name)).await,
            (5, false),
            "{name}"
        );
    }
    for name in ["missing.example.org", "_dmarc.example.org"] {
        assert_eq!(
            lifetime(&setup, &txt_question(name)).await,
            (1800, true),
            "{name}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_target_of_an_alias_is_as_short_lived_even_if_it_was_cached_before() {
    let upstream = provider().await;
    let setup = with_cache(&upstream, |_| {}).await;
    assert_eq!(lifetime(&setup, &txt_question(TARGET)).await, (1800, true));

    let alias = question_with_type("_acme-challenge.alias.example.org", Rtype::CNAME);
    assert_eq!(lifetime(&setup, &alias).await, (5, false));
    assert_eq!(lifetime(&setup, &txt_question(TARGET)).await, (5, false));
    assert_eq!(lifetime(&setup, &question(TARGET)).await, (1800, true));
}

#[tokio::test(start_paused = true)]
async fn clients_get_the_short_ttl_without_a_cache_too() {
    let upstream = provider().await;
    let setup = ResolverFixture::new(&[&upstream], |_| {}).await;
    let answer = setup
        .query(&txt_question("_acme-challenge.example.org"))
        .await;
    assert_eq!(longest_ttl(&answer.unwrap()), 5);
}

/// Starts an upstream whose answers all last 30 minutes.
async fn provider() -> FakeUpstream {
    let target: Name = TARGET.parse().unwrap();
    scripted(move |query| {
        let reply = ReplyBuilder::to(query);
        match &*query.qname.to_string() {
            "_acme-challenge.old.example.org." => reply.answer(Rtype::TXT, 1800, b"\x03old").send(),
            "_acme-challenge.alias.example.org." => {
                reply.answer(Rtype::CNAME, 1800, target.as_wire()).send()
            }
            _ => reply.rcode(Rcode::NXDOMAIN).soa(1800, 1800).send(),
        }
    })
    .await
}

/// Returns the TTL that a client gets, and whether the answer is still cached after 6 s.
async fn lifetime(setup: &ResolverFixture, question: &Question) -> (u32, bool) {
    let answer = setup.query(question).await.unwrap();
    let later = setup.resolver.cached(question, in_seconds(6));
    (longest_ttl(&answer), later.is_some())
}

fn longest_ttl(answer: &ForwardAnswer) -> u32 {
    answer
        .message
        .records()
        .map(|record| record.ttl)
        .max()
        .unwrap()
}

fn txt_question(name: &str) -> Question {
    question_with_type(name, Rtype::TXT)
}
