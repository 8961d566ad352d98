use portolan_proto::{Class, Message, Query, Rcode, Rtype};
use portolan_runtime::Tasks;
use portolan_testkit::upstream::{ReceivedQuery, ReplyBuilder};
use prometheus::Registry;

use super::*;
use crate::ForwardMetrics;
use crate::question::UpstreamProtocol;

#[test]
fn ttls_are_clamped_in_the_first_reply_and_count_down() {
    // Upstream TTL, `cache` TTL, TTL of the first reply, TTL 4 s later.
    for (upstream, max, first, later) in [
        (60, 3600, 60, Some(56)),
        (3600, 10, 10, Some(6)),
        (2, 3600, 5, Some(1)),
        (1, 3600, 5, Some(1)),
        (4000, 30, 30, Some(26)),
    ] {
        let cache = CacheFixture::new(|config| config.success.max_ttl = max);
        let question = question("a.example");
        let stored = cache.store(&question, reply(&question).a([192, 0, 2, 1], upstream), 0.0);
        assert_eq!(ttl(&stored), first, "TTL {upstream}, at most {max}");
        let hit = cache.hit(&question, 4.0);
        assert_eq!(
            hit.map(|answer| ttl(&answer.message)),
            later,
            "TTL {upstream}"
        );
    }
}

#[test]
fn a_ttl_of_0_is_passed_on_and_not_cached() {
    let cache = CacheFixture::new(|_| {});
    let question = question("a.example");
    let cached = cache.store(&question, reply(&question).a([192, 0, 2, 1], 0), 0.0);
    assert_eq!(ttl(&cached), 0);
    assert!(cache.hit(&question, 0.0).is_none());
}

#[test]
fn a_minimum_of_0_raises_nothing() {
    let cache = CacheFixture::new(|config| config.success.min_ttl = 0);
    let question = question("a.example");
    let cached = cache.store(&question, reply(&question).a([192, 0, 2, 1], 2), 0.0);
    assert_eq!(ttl(&cached), 2);
}

#[test]
fn an_entry_ends_with_its_ttl() {
    let cache = CacheFixture::new(|_| {});
    let question = question("a.example");
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
    assert_eq!(ttl(&cache.hit(&question, 59.9).unwrap().message), 1);
    assert!(cache.hit(&question, 60.0).is_none());
}

#[test]
fn keepttl_does_not_count_down() {
    let cache = CacheFixture::new(|config| config.keepttl = true);
    let question = question("a.example");
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
    assert_eq!(ttl(&cache.hit(&question, 50.0).unwrap().message), 60);
    assert!(cache.hit(&question, 60.0).is_none());
}

#[test]
fn an_entry_expires_with_its_lowest_record_ttl() {
    let cache = CacheFixture::new(|_| {});
    let question = question("a.example");
    let other = "b.example".parse().unwrap();
    let reply =
        reply(&question)
            .a([192, 0, 2, 1], 300)
            .additional(&other, Rtype::A, 20, &[192, 0, 2, 2]);
    cache.store(&question, reply, 0.0);
    let hit = cache.hit(&question, 7.5).unwrap();
    let ttls: Vec<u32> = hit.message.records().map(|record| record.ttl).collect();
    assert_eq!(ttls, [293, 13]);
    assert!(cache.hit(&question, 20.0).is_none());
    let other = question.with_name(&other);
    assert!(
        cache.hit(&other, 0.0).is_none(),
        "additional data answers nothing"
    );
}

#[test]
fn names_are_case_insensitive() {
    let cache = CacheFixture::new(|_| {});
    let question = question("WwW.ExAmple");
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
    assert!(cache.hit(&self::question("wWw.example"), 1.0).is_some());
}

#[test]
fn do_and_cd_queries_are_cached_separately() {
    let cache = CacheFixture::new(|_| {});
    let plain = question("a.example");
    cache.store(&plain, reply(&plain).a([192, 0, 2, 1], 60), 0.0);
    let mut other = plain.clone();
    other.dnssec_ok = true;
    assert!(cache.hit(&other, 0.0).is_none());
    let mut other = plain;
    other.checking_disabled = true;
    assert!(cache.hit(&other, 0.0).is_none());
}

#[test]
fn an_unvalidated_answer_to_cd_is_not_served_from_the_cache() {
    let cache = CacheFixture::new(|_| {});
    let mut disabled = question("a.example");
    disabled.checking_disabled = true;
    let unverified = || reply(&disabled).a([192, 0, 2, 1], 60);
    let cached = cache.store(&disabled, unverified(), 0.0);
    assert_eq!(ttl(&cached), 60);
    assert!(cache.hit(&disabled, 0.0).is_none());
    assert_eq!(cache.len(), 0);
    let denied = reply(&disabled).rcode(Rcode::NXDOMAIN).soa(60, 60);
    cache.store(&disabled, denied, 0.0);
    assert!(cache.hit(&disabled, 0.0).is_none());

    let verified = unverified().flags(Flags::AUTHENTIC_DATA);
    cache.store(&disabled, verified, 1.0);
    assert!(cache.hit(&disabled, 1.0).is_some());
    // Failures are cached regardless of validation.
    let failing = disabled.with_name(&"b.example".parse().unwrap());
    cache.store(&failing, reply(&failing).rcode(Rcode::SERVFAIL), 1.0);
    assert!(cache.hit(&failing, 1.0).is_some());
}

#[test]
fn an_unvalidated_answer_to_cd_is_served_stale_during_an_outage() {
    for mode in [
        ServeStaleMode::Immediate,
        ServeStaleMode::Verify {
            timeout: Duration::ZERO,
        },
    ] {
        let cache = CacheFixture::new(|config| {
            config.serve_stale = Some(ServeStaleConfig {
                mode,
                recheck: Duration::from_secs(30),
                ..ServeStaleConfig::default()
            });
        });
        let mut disabled = question("a.example");
        disabled.checking_disabled = true;
        cache.store(&disabled, reply(&disabled).a([192, 0, 2, 1], 60), 0.0);
        let lookup = cache.lookup(&disabled, 1.0);
        assert!(
            matches!(lookup, CacheLookup::Verify),
            "{mode:?}: {lookup:?}"
        );
        let entry = cache.0.find_stale(&disabled, cache.at(1.0)).unwrap();
        let answer = cache.0.stale_answer(&entry);
        assert_eq!(answer.ede, Some(ExtendedDnsError::STALE_ANSWER));
        assert_eq!(answer.message.records().count(), 1);
        // RFC 8767 §5: after a failure, no other attempt for a while.
        entry.end_refresh(false, cache.at(1.0), Duration::from_secs(30));
        assert!(cache.hit(&disabled, 2.0).is_some());
    }
}

#[test]
fn flags_are_kept() {
    let cache = CacheFixture::new(|_| {});
    let question = question("a.example");
    let flags = Flags::AUTHENTIC_DATA | Flags::AUTHORITATIVE;
    cache.store(
        &question,
        reply(&question).a([192, 0, 2, 1], 60).flags(flags),
        0.0,
    );
    let answer = cache.hit(&question, 0.0).unwrap();
    assert!(answer.message.flags().has(flags));
}

#[test]
fn a_denial_is_cached_for_the_lower_of_soa_ttl_and_minimum() {
    for (rcode, soa_ttl, minimum, expected) in [
        (Rcode::NXDOMAIN, 300, 60, Some(60)),
        (Rcode::NXDOMAIN, 30, 600, Some(30)),
        (Rcode::NOERROR, 300, 60, Some(60)),
        (Rcode::NXDOMAIN, 9000, 9000, Some(1800)),
        (Rcode::NOERROR, 300, 2, Some(5)),
        (Rcode::NXDOMAIN, 300, 0, None),
    ] {
        let cache = CacheFixture::new(|_| {});
        let question = question("a.example");
        let reply = reply(&question).rcode(rcode).soa(soa_ttl, minimum);
        cache.store(&question, reply, 0.0);
        let hit = cache.hit(&question, 0.0);
        assert_eq!(
            hit.map(|answer| ttl(&answer.message)),
            expected,
            "{rcode} {soa_ttl} {minimum}"
        );
    }
}

#[test]
fn uncacheable_responses_are_not_cached() {
    type Make = fn(ReplyBuilder) -> ReplyBuilder;
    let cases: [(&str, Make); 7] = [
        ("NXDOMAIN without SOA", |r| r.rcode(Rcode::NXDOMAIN)),
        ("NODATA without SOA", |r| r),
        ("truncated", |r| r.a([192, 0, 2, 1], 60).truncated()),
        ("REFUSED", |r| r.rcode(Rcode::REFUSED)),
        ("FORMERR", |r| r.rcode(Rcode::FORMERR)),
        ("an alias to nowhere", |r| {
            r.answer(Rtype::CNAME, 60, b"\x01b\x07example\0")
        }),
        ("an address of another name", |r| {
            r.answer_of(&"x.example".parse().unwrap(), Rtype::A, 60, &[192, 0, 2, 1])
        }),
    ];
    for (what, make) in cases {
        let cache = CacheFixture::new(|_| {});
        let question = question("a.example");
        cache.store(&question, make(reply(&question)), 0.0);
        assert!(cache.hit(&question, 0.0).is_none(), "{what}");
    }
}

#[test]
fn an_alias_is_cached_with_its_target_records() {
    let cache = CacheFixture::new(|_| {});
    let question = question("a.example");
    let reply = reply(&question)
        .answer(Rtype::CNAME, 60, b"\x01b\x07example\0")
        .answer_of(&"b.example".parse().unwrap(), Rtype::A, 30, &[192, 0, 2, 1]);
    cache.store(&question, reply, 0.0);
    assert_eq!(
        cache.hit(&question, 0.0).unwrap().message.records().count(),
        2
    );
}

#[test]
fn an_alias_to_a_name_without_the_type_is_a_denial() {
    let cache = CacheFixture::new(|_| {});
    let question = question("a.example");
    let reply = reply(&question)
        .answer(Rtype::CNAME, 60, b"\x01b\x07example\0")
        .soa(60, 60);
    cache.store(&question, reply, 0.0);
    assert!(cache.hit(&question, 0.0).is_some());
    assert_eq!(cache.0.denial.len(), 1);
}

#[test]
fn answers_about_another_name_are_dropped_and_counted() {
    let cache = CacheFixture::new(|_| {});
    let question = question("a.example");
    let other = reply(&question)
        .about(&"b.example".parse().unwrap())
        .a([192, 0, 2, 1], 60);
    cache.store(&question, other, 0.0);
    assert!(cache.hit(&question, 0.0).is_none());
    assert_eq!(cache.0.metrics.drops.get(), 1);
}

#[test]
fn answers_without_recursion_are_not_cached() {
    let cache = CacheFixture::new(|_| {});
    let mut question = question("a.example");
    question.recursion_desired = false;
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
    assert_eq!(cache.len(), 0);
}

#[test]
fn expired_signatures_are_not_cached_for_do_queries() {
    for (dnssec_ok, expiration, cached) in [
        (true, EPOCH - 1, false),
        (true, EPOCH + 60, true),
        (false, EPOCH - 1, true),
    ] {
        let cache = CacheFixture::new(|_| {});
        let mut question = question("a.example");
        question.dnssec_ok = dnssec_ok;
        let mut signature = vec![0, 1, 8, 2, 0, 0, 0, 60];
        signature.extend_from_slice(&expiration.to_be_bytes());
        signature.extend_from_slice(&[0; 7]);
        let reply = reply(&question)
            .a([192, 0, 2, 1], 60)
            .answer(Rtype::RRSIG, 60, &signature);
        cache.store(&question, reply, 0.0);
        assert_eq!(
            cache.hit(&question, 0.0).is_some(),
            cached,
            "DO {dnssec_ok}"
        );
    }
}

#[test]
fn servfail_is_cached_for_the_configured_time() {
    for (servfail, at, expected) in [(5, 4.9, true), (5, 5.0, false), (0, 0.0, false)] {
        let cache = CacheFixture::new(|config| config.servfail = Duration::from_secs(servfail));
        let question = question("a.example");
        cache.store(&question, reply(&question).rcode(Rcode::SERVFAIL), 0.0);
        let hit = cache.hit(&question, at);
        assert_eq!(hit.is_some(), expected, "servfail {servfail}s at {at}");
        if let Some(answer) = hit {
            assert_eq!(answer.message.rcode(), Rcode::SERVFAIL);
            assert_eq!(answer.ede, Some(ExtendedDnsError::CACHED_ERROR));
        }
    }
}

#[test]
fn servfail_is_cached_with_its_extended_error() {
    let cache = CacheFixture::new(|_| {});
    let question = question("a.example");
    let reply = reply(&question).rcode(Rcode::SERVFAIL).ede(6);
    cache.store(&question, reply, 0.0);
    let answer = cache.hit(&question, 1.0).unwrap();
    assert_eq!(answer.ede, Some(ExtendedDnsError(6)));
}

#[test]
fn servfail_does_not_shadow_a_positive_answer() {
    let cache = CacheFixture::new(|_| {});
    let question = question("a.example");
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
    cache.store(&question, reply(&question).rcode(Rcode::SERVFAIL), 1.0);
    assert_eq!(
        cache.hit(&question, 2.0).unwrap().message.rcode(),
        Rcode::NOERROR
    );
}

#[test]
fn a_failure_does_not_replace_a_denial() {
    for (serve_stale, at, expected) in [
        (false, 59.0, Rcode::NXDOMAIN),
        (false, 61.0, Rcode::SERVFAIL),
        (true, 61.0, Rcode::NXDOMAIN),
        (true, 3661.0, Rcode::SERVFAIL),
    ] {
        for is_ours in [false, true] {
            let cache = CacheFixture::new(|config| {
                config.serve_stale = serve_stale.then(ServeStaleConfig::default);
            });
            let question = question("a.example");
            let absent = reply(&question).rcode(Rcode::NXDOMAIN).soa(60, 60);
            cache.store(&question, absent, 0.0);
            if is_ours {
                cache.0.store_failure(&question, cache.at(at));
            } else {
                cache.store(&question, reply(&question).rcode(Rcode::SERVFAIL), at);
            }
            let rcode = cache.hit(&question, at).unwrap().message.rcode();
            assert_eq!(rcode, expected, "{serve_stale} {at} {is_ours}");
        }
    }
}

#[test]
fn positive_and_negative_answers_replace_each_other() {
    let cache = CacheFixture::new(|_| {});
    let question = question("a.example");
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
    cache.store(
        &question,
        reply(&question).rcode(Rcode::NXDOMAIN).soa(60, 60),
        1.0,
    );
    assert_eq!(
        cache.hit(&question, 2.0).unwrap().message.rcode(),
        Rcode::NXDOMAIN
    );
    cache.store(&question, reply(&question).a([192, 0, 2, 2], 60), 3.0);
    assert_eq!(
        cache.hit(&question, 4.0).unwrap().message.rcode(),
        Rcode::NOERROR
    );
    assert_eq!(cache.len(), 1);
}

#[test]
fn our_own_failure_is_cached_for_a_second() {
    let cache = CacheFixture::new(|_| {});
    let question = question("a.example");
    cache.0.store_failure(&question, cache.at(0.0));
    assert_eq!(
        cache.hit(&question, 0.9).unwrap().message.rcode(),
        Rcode::SERVFAIL
    );
    assert!(cache.hit(&question, 1.0).is_none());
    let cache = CacheFixture::new(|config| config.servfail = Duration::ZERO);
    cache.0.store_failure(&question, cache.at(0.0));
    assert!(cache.hit(&question, 0.0).is_none());
}

#[test]
fn only_configured_zones_that_are_not_disabled_are_cached() {
    let cache = CacheFixture::new(|config| {
        config.zones = vec!["example".parse().unwrap()];
        config.disable_success = vec!["s.example".parse().unwrap()];
        config.disable_denial = vec!["d.example".parse().unwrap()];
    });
    for (name, success, denial) in [
        ("a.example", true, true),
        ("a.s.example", false, true),
        ("a.d.example", true, false),
        ("a.org", false, false),
    ] {
        let question = question(name);
        cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
        assert_eq!(cache.hit(&question, 0.0).is_some(), success, "{name}");
        cache.flush_all();
        cache.store(
            &question,
            reply(&question).rcode(Rcode::NXDOMAIN).soa(60, 60),
            0.0,
        );
        assert_eq!(cache.hit(&question, 0.0).is_some(), denial, "{name}");
        cache.flush_all();
        cache.0.store_failure(&question, cache.at(0.0));
        assert_eq!(cache.hit(&question, 0.0).is_some(), denial, "{name}");
    }
}

#[test]
fn stale_answers_are_served_immediately_within_their_window() {
    let cache = CacheFixture::new(|config| config.serve_stale = Some(ServeStaleConfig::default()));
    let question = question("a.example");
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
    let CacheLookup::Hit {
        hit: cached,
        refresh,
    } = cache.lookup(&question, 61.0)
    else {
        panic!("a stale answer");
    };
    let answer = cached.to_answer();
    assert_eq!(ttl(&answer.message), 1);
    assert_eq!(answer.ede, Some(ExtendedDnsError::STALE_ANSWER));
    let entry = refresh.expect("a refresh begins");
    let CacheLookup::Hit { refresh: None, .. } = cache.lookup(&question, 61.5) else {
        panic!("one refresh at a time");
    };
    entry.end_refresh(false, cache.at(62.0), Duration::ZERO);
    let CacheLookup::Hit {
        hit: cached,
        refresh,
    } = cache.lookup(&question, 62.0)
    else {
        panic!("a stale answer");
    };
    assert!(refresh.is_some(), "another refresh begins");
    // RFC 8767 §4: a quick retry by the client would not get a better answer.
    assert_eq!(ttl(&cached.to_answer().message), 30);
    assert!(matches!(
        cache.lookup(&question, 60.0 + 3600.0),
        CacheLookup::Miss
    ));
    assert_eq!(cache.0.metrics.stale.get(), 3);
}

#[test]
fn stale_answers_have_the_ttl_of_the_settings() {
    let cache = CacheFixture::new(|config| {
        config.serve_stale = Some(ServeStaleConfig {
            reply_ttl: Some(0),
            ..ServeStaleConfig::default()
        });
    });
    let question = question("a.example");
    cache.store(
        &question,
        reply(&question).rcode(Rcode::NXDOMAIN).soa(60, 60),
        0.0,
    );
    let answer = cache.hit(&question, 61.0).unwrap();
    assert_eq!(ttl(&answer.message), 0);
    assert_eq!(answer.ede, Some(STALE_NXDOMAIN));
}

#[test]
fn an_uncacheable_response_removes_older_entries() {
    type Make = fn(ReplyBuilder) -> ReplyBuilder;
    let exists = |reply: ReplyBuilder| reply.a([192, 0, 2, 1], 60);
    let absent = |reply: ReplyBuilder| reply.rcode(Rcode::NXDOMAIN).soa(60, 60);
    let cases: [(&str, Make, Make, bool); 11] = [
        ("TTL 0", exists, |r| r.a([192, 0, 2, 2], 0), true),
        (
            "TTL 0 after NXDOMAIN",
            absent,
            |r| r.a([192, 0, 2, 2], 0),
            true,
        ),
        (
            "NXDOMAIN without SOA",
            exists,
            |r| r.rcode(Rcode::NXDOMAIN),
            true,
        ),
        ("NODATA without SOA", exists, |r| r, true),
        ("a denial of a minimum of 0", exists, |r| r.soa(60, 0), true),
        ("an expired signature", exists, expired_signature, true),
        ("truncated", exists, |r| r.truncated(), false),
        ("SERVFAIL", exists, |r| r.rcode(Rcode::SERVFAIL), false),
        ("REFUSED", exists, |r| r.rcode(Rcode::REFUSED), false),
        ("FORMERR", exists, |r| r.rcode(Rcode::FORMERR), false),
        (
            "an answer to another question",
            exists,
            |r| r.about(&"b.example".parse().unwrap()),
            false,
        ),
    ];
    for (what, before, now, ends) in cases {
        let cache = CacheFixture::new(|config| {
            config.serve_stale = Some(ServeStaleConfig::default());
            config.servfail = Duration::ZERO;
        });
        let mut question = question("a.example");
        question.dnssec_ok = true;
        cache.store(&question, before(reply(&question)), 0.0);
        assert!(cache.hit(&question, 61.0).is_some(), "{what}");
        cache.store(&question, now(reply(&question)), 62.0);
        assert_eq!(cache.hit(&question, 62.0).is_none(), ends, "{what}");
    }
}

#[test]
fn a_response_of_a_disabled_kind_removes_older_entries() {
    for (disables_success, before, now) in [
        (true, Rcode::NXDOMAIN, Rcode::NOERROR),
        (false, Rcode::NOERROR, Rcode::NXDOMAIN),
    ] {
        let cache = CacheFixture::new(|config| {
            config.serve_stale = Some(ServeStaleConfig::default());
            let disabled = if disables_success {
                &mut config.disable_success
            } else {
                &mut config.disable_denial
            };
            disabled.push(Name::root());
        });
        let question = question("a.example");
        let make = |rcode| match rcode {
            Rcode::NOERROR => reply(&question).a([192, 0, 2, 1], 60),
            rcode => reply(&question).rcode(rcode).soa(60, 60),
        };
        cache.store(&question, make(before), 0.0);
        assert!(cache.hit(&question, 61.0).is_some(), "{before}");
        cache.store(&question, make(now), 62.0);
        assert!(cache.hit(&question, 62.0).is_none(), "{now}");
    }
}

#[test]
fn a_failed_refresh_is_not_repeated_before_recheck() {
    let cache = CacheFixture::new(|config| {
        config.serve_stale = Some(ServeStaleConfig {
            recheck: Duration::from_secs(30),
            ..ServeStaleConfig::default()
        });
    });
    let question = question("a.example");
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
    let CacheLookup::Hit {
        refresh: Some(entry),
        ..
    } = cache.lookup(&question, 61.0)
    else {
        panic!("a refresh begins");
    };
    entry.end_refresh(false, cache.at(62.0), Duration::from_secs(30));
    for (at, begins) in [(63.0, false), (91.9, false), (92.0, true)] {
        let CacheLookup::Hit { refresh, .. } = cache.lookup(&question, at) else {
            panic!("a stale answer");
        };
        assert_eq!(refresh.is_some(), begins, "at {at}");
    }
}

#[test]
fn verify_mode_queries_upstream_first_except_right_after_a_failure() {
    let cache = CacheFixture::new(|config| {
        config.serve_stale = Some(ServeStaleConfig {
            mode: ServeStaleMode::Verify {
                timeout: Duration::ZERO,
            },
            ..ServeStaleConfig::default()
        });
    });
    let question = question("a.example");
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
    assert!(matches!(cache.lookup(&question, 61.0), CacheLookup::Verify));
    let entry = cache.0.find_stale(&question, cache.at(61.0)).unwrap();
    entry.end_refresh(false, cache.at(62.0), Duration::from_secs(5));
    assert!(matches!(
        cache.lookup(&question, 63.0),
        CacheLookup::Hit { refresh: None, .. }
    ));
    assert!(matches!(cache.lookup(&question, 67.0), CacheLookup::Verify));
}

#[test]
fn a_failure_does_not_hide_a_stale_answer() {
    let cache = CacheFixture::new(|config| config.serve_stale = Some(ServeStaleConfig::default()));
    let question = question("a.example");
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
    cache.store(&question, reply(&question).rcode(Rcode::SERVFAIL), 61.0);
    let answer = cache.hit(&question, 62.0).unwrap();
    assert_eq!(answer.message.rcode(), Rcode::NOERROR);
    assert_eq!(answer.ede, Some(ExtendedDnsError::STALE_ANSWER));
}

#[test]
fn expired_failures_are_never_served() {
    let cache = CacheFixture::new(|config| config.serve_stale = Some(ServeStaleConfig::default()));
    let question = question("a.example");
    cache.store(&question, reply(&question).rcode(Rcode::SERVFAIL), 0.0);
    assert!(matches!(cache.lookup(&question, 6.0), CacheLookup::Miss));
}

#[test]
fn prefer_positive_overrides_a_denial_within_the_stale_window() {
    for (prefer_positive, expected) in [(false, Rcode::NXDOMAIN), (true, Rcode::NOERROR)] {
        let cache = CacheFixture::new(|config| {
            config.serve_stale = Some(ServeStaleConfig {
                prefer_positive,
                ..ServeStaleConfig::default()
            });
        });
        let question = question("a.example");
        cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
        cache.store(
            &question,
            reply(&question).rcode(Rcode::NXDOMAIN).soa(60, 60),
            60.0,
        );
        let CacheLookup::Hit {
            hit: cached,
            refresh,
        } = cache.lookup(&question, 61.0)
        else {
            panic!("an answer");
        };
        assert_eq!(cached.message().rcode(), expected);
        assert!(refresh.is_none(), "upstreams have just been asked");
        assert_eq!(
            cache.hit(&question, 130.0).unwrap().message.rcode(),
            expected
        );
        // An uncacheable denial does not remove the positive entry either; only another positive
        // answer does.
        cache.store(&question, reply(&question).rcode(Rcode::NXDOMAIN), 131.0);
        assert_eq!(cache.hit(&question, 132.0).is_some(), prefer_positive);
        cache.store(&question, reply(&question).a([192, 0, 2, 2], 0), 133.0);
        assert!(cache.hit(&question, 134.0).is_none());
    }
}

#[test]
fn popular_entries_are_refreshed_once_before_they_expire() {
    let cache = CacheFixture::new(|config| config.prefetch = Some(PrefetchConfig::new(3)));
    let question = question("a.example");
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 100), 0.0);
    let begins = |at| {
        matches!(
            cache.lookup(&question, at),
            CacheLookup::Hit {
                refresh: Some(_),
                ..
            }
        )
    };
    assert!(!begins(1.0), "first hit");
    assert!(!begins(50.0), "second hit");
    assert!(!begins(80.0), "popular, with 20 % left");
    assert!(begins(90.0), "popular, with 10 % left");
    assert!(!begins(91.0), "one at a time");
    assert_eq!(cache.0.metrics.prefetches.get(), 1);
}

#[test]
fn a_long_gap_ends_popularity() {
    let cache = CacheFixture::new(|config| config.prefetch = Some(PrefetchConfig::new(2)));
    let question = question("a.example");
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 100), 0.0);
    let begins = |at| {
        matches!(
            cache.lookup(&question, at),
            CacheLookup::Hit {
                refresh: Some(_),
                ..
            }
        )
    };
    assert!(!begins(35.0));
    assert!(!begins(95.0), "a minute later");
    assert!(begins(96.0));
}

#[test]
fn popularity_outlives_a_refresh() {
    let cache = CacheFixture::new(|config| config.prefetch = Some(PrefetchConfig::new(3)));
    let question = question("a.example");
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 10), 0.0);
    for at in [1.0, 2.0] {
        cache.hit(&question, at);
    }
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 10), 3.0);
    assert!(matches!(
        cache.lookup(&question, 12.5),
        CacheLookup::Hit {
            refresh: Some(_),
            ..
        }
    ));
}

#[test]
fn entries_are_bounded_and_evictions_counted() {
    let cache = CacheFixture::new(|config| config.success.capacity = 100);
    for index in 0..1000 {
        let question = question(&format!("n{index}.example"));
        cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
    }
    let metrics = cache.0.success.metrics();
    assert!(cache.len() <= 128, "{}", cache.len());
    assert!(metrics.evictions.get() >= 872);
    assert_eq!(metrics.entries.get(), i64::try_from(cache.len()).unwrap());
}

#[test]
fn the_memory_limit_includes_per_entry_overhead() {
    for (capacity, max_size, most) in [
        // 840 octets per entry in both stores, one of which is unused.
        (1_024, None, 1_024 * 840),
        (9_984, Some(1 << 20), 1 << 19),
        (1_000_000, Some(1 << 20), 1 << 20),
    ] {
        let cache = CacheFixture::new(|config| {
            config.success.capacity = capacity;
            config.max_size = max_size;
        });
        for index in 0..2000 {
            let question = question_of(&format!("n{index}.example"), Rtype::TXT);
            cache.store(&question, txt(&question, 20), 0.0);
        }
        let metrics = cache.0.success.metrics();
        let messages = cache.len() * 20 * 256;
        let size = usize::try_from(metrics.size.get()).unwrap();
        assert!(size <= most, "{size} octets of {most}");
        assert!(size > most * 3 / 4, "{size} octets of {most} are used");
        assert!(size > messages, "{size} for messages of {messages}");
        assert!(cache.len() > 20 && metrics.evictions.get() > 0);
        cache.flush_all();
        assert_eq!((metrics.size.get(), metrics.entries.get()), (0, 0));
    }
}

#[test]
fn the_largest_answer_fits_regardless_of_the_core_count() {
    let cache = CacheFixture::new(|config| config.max_size = Some(2 << 20));
    for index in 0..16 {
        let question = question_of(&format!("n{index}.example"), Rtype::TXT);
        cache.store(&question, txt(&question, 240), 0.0);
        assert!(cache.hit(&question, 1.0).is_some(), "{index}");
    }
}

#[test]
fn one_off_names_do_not_evict_popular_ones() {
    let cache = CacheFixture::new(|config| config.max_size = Some(1 << 20));
    let popular: Vec<Question> = (0..50)
        .map(|index| question(&format!("popular{index}.example")))
        .collect();
    for question in &popular {
        cache.store(question, reply(question).a([192, 0, 2, 1], 3600), 0.0);
        assert!(cache.hit(question, 1.0).is_some());
    }
    let mut missed = 0;
    for index in 0..50_000 {
        let once = question(&format!("n{index}.example"));
        cache.store(&once, reply(&once).a([192, 0, 2, 1], 3600), 1.0);
        // Each popular name is queried once per 1,000 other names.
        if index % 20 == 0 {
            let question = &popular[index / 20 % popular.len()];
            missed += u32::from(cache.hit(question, 1.0).is_none());
        }
    }
    assert_eq!(missed, 0, "of 2,500");
}

#[test]
fn a_new_name_outlives_thousands_of_others_in_a_cache_full_of_expired_ones() {
    let cache = CacheFixture::new(|_| {});
    let store = |prefix: &str, count: usize, at: f64| {
        for index in 0..count {
            let question = question(&format!("{prefix}{index}.example"));
            cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), at);
        }
    };
    store("old", 20_000, 0.0);
    store("new", 3_000, 100.0);
    for index in 0..3_000 {
        let question = question(&format!("new{index}.example"));
        assert!(cache.hit(&question, 101.0).is_some(), "{index}");
    }
}

#[test]
fn replacing_an_entry_is_not_an_eviction() {
    let cache = CacheFixture::new(|_| {});
    let question = question("a.example");
    for second in [0.0, 60.0, 120.0] {
        cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), second);
    }
    let metrics = cache.0.success.metrics();
    assert_eq!((metrics.evictions.get(), metrics.entries.get()), (0, 1));
}

#[test]
fn entries_are_flushed_by_name_type_or_subtree() {
    let names = ["example", "a.example", "b.a.example", "ba.example"];
    let remaining_after = |flush: Option<(&str, Option<Rtype>, bool)>| {
        let cache = CacheFixture::new(|_| {});
        for name in names {
            let a = question(name);
            cache.store(&a, reply(&a).a([192, 0, 2, 1], 60), 0.0);
            let txt = question_of(name, Rtype::TXT);
            cache.store(&txt, reply(&txt).soa(60, 60), 0.0);
        }
        let dropped = flush.map_or(0, |(name, qtype, below)| {
            let name = name.parse().unwrap();
            cache.0.flush(&CacheFlushSelector { name, qtype, below })
        });
        let left: Vec<String> = names
            .iter()
            .flat_map(|name| [(name, Rtype::A), (name, Rtype::TXT)])
            .filter(|(name, qtype)| {
                let question = question_of(name, *qtype);
                cache.hit(&question, 1.0).is_some()
            })
            .map(|(name, qtype)| format!("{name} {qtype}"))
            .collect();
        assert_eq!(left.len() + dropped, 8);
        left
    };
    assert_eq!(remaining_after(None).len(), 8);
    let left = remaining_after(Some(("A.Example", None, false)));
    assert!(!left.iter().any(|entry| entry.starts_with("a.example")));
    assert_eq!(left.len(), 6);
    let left = remaining_after(Some(("a.example", Some(Rtype::A), false)));
    assert!(!left.contains(&"a.example A".to_owned()));
    assert_eq!(left.len(), 7);
    let left = remaining_after(Some(("a.example", None, true)));
    assert_eq!(
        left,
        ["example A", "example TXT", "ba.example A", "ba.example TXT"]
    );
    assert_eq!(
        remaining_after(Some((".", Some(Rtype::TXT), true))).len(),
        4
    );
    assert_eq!(remaining_after(Some((".", None, true))).len(), 0);
    assert_eq!(remaining_after(Some((".", None, false))).len(), 8);
}

#[test]
fn requests_hits_and_misses_are_counted() {
    let cache = CacheFixture::new(|_| {});
    let question = question("a.example");
    assert!(cache.hit(&question, 0.0).is_none());
    assert!(cache.hit(&question, 0.0).is_none(), "looked up again");
    cache.0.count_miss(&question);
    cache.store(&question, reply(&question).a([192, 0, 2, 1], 60), 0.0);
    assert!(cache.hit(&question, 1.0).is_some());
    let metrics = &cache.0.metrics;
    assert_eq!(metrics.requests.get(), 2);
    assert_eq!(metrics.misses.get(), 1);
    assert_eq!(metrics.success.hits.get(), 1);
    assert_eq!(metrics.denial.hits.get(), 0);
}

#[test]
fn unknown_types_are_cached_unchanged() {
    let cache = CacheFixture::new(|_| {});
    let question = question_of("a.example", Rtype(65280));
    let reply = reply(&question).answer(Rtype(65280), 60, &[0xde, 0xad, 0xbe, 0xef]);
    cache.store(&question, reply, 0.0);
    let answer = cache.hit(&question, 1.0).unwrap();
    assert_eq!(
        answer.message.records().next().unwrap().rdata(),
        [0xde, 0xad, 0xbe, 0xef]
    );
}

/// A cache under test, and the instant from which test times are counted.
struct CacheFixture(Arc<ResponseCache>, Instant);

impl CacheFixture {
    /// Creates an empty cache with the default configuration, modified by `change`.
    #[expect(clippy::disallowed_methods, reason = "a test needs some instant")]
    fn new(change: impl FnOnce(&mut CacheConfig)) -> Self {
        let mut config = CacheConfig::default();
        change(&mut config);
        let families = ForwardMetrics::register(&Registry::new()).unwrap();
        let context = ForwardContext::new(&Tasks::default(), families);
        Self(
            ResponseCache::new(config, &CacheMetricLabels::default(), &context),
            Instant::now(),
        )
    }

    fn at(&self, seconds: f64) -> Instant {
        self.1 + Duration::from_secs_f64(seconds)
    }

    /// Offers a response to the cache, and returns it as the client would see it.
    fn store(&self, question: &Question, reply: ReplyBuilder, at: f64) -> Message {
        let mut message = Message::parse(reply.build()).unwrap();
        let key = QueryKey::new(question);
        self.0
            .store_response(&key, &mut message, u32::MAX, self.at(at), || EPOCH);
        message
    }

    fn lookup(&self, question: &Question, at: f64) -> CacheLookup {
        self.0
            .lookup(question, NameForwardingState::default, self.at(at))
    }

    fn flush_all(&self) {
        self.0.flush(&CacheFlushSelector {
            name: Name::root(),
            qtype: None,
            below: true,
        });
    }

    /// Returns the number of entries in both stores.
    fn len(&self) -> usize {
        self.0.success.len() + self.0.denial.len()
    }

    fn hit(&self, question: &Question, at: f64) -> Option<ForwardAnswer> {
        match self.lookup(question, at) {
            CacheLookup::Hit { hit: cached, .. } => Some(cached.to_answer()),
            CacheLookup::Miss | CacheLookup::Verify => None,
        }
    }
}

fn question(name: &str) -> Question {
    question_of(name, Rtype::A)
}

fn question_of(name: &str, qtype: Rtype) -> Question {
    Question::new(&name.parse().unwrap(), qtype, Class::IN)
}

/// Builds an empty NOERROR response to `question`.
fn reply(question: &Question) -> ReplyBuilder {
    let mut wire = Vec::new();
    question.write_query(&mut wire, 7, Some(1232), UpstreamProtocol::Udp);
    let query = Query::read(&wire).unwrap();
    ReplyBuilder::to(&ReceivedQuery {
        id: query.id,
        flags: query.flags,
        qname: query.qname,
        qtype: query.qtype,
        question: query.question.to_vec(),
        edns_payload: Some(1232),
        dnssec_ok: query.dnssec_ok(),
        keepalive: None,
        options: Vec::new(),
        tcp: false,
        source: "127.0.0.1:1".parse().unwrap(),
        index: 0,
    })
}

/// Adds an address record with an expired signature.
fn expired_signature(reply: ReplyBuilder) -> ReplyBuilder {
    let mut signature = vec![0, 1, 8, 2, 0, 0, 0, 60];
    signature.extend_from_slice(&(EPOCH - 1).to_be_bytes());
    signature.extend_from_slice(&[0; 7]);
    reply
        .a([192, 0, 2, 2], 60)
        .answer(Rtype::RRSIG, 60, &signature)
}

/// Builds an answer with `count` TXT strings of 255 octets.
fn txt(question: &Question, count: usize) -> ReplyBuilder {
    (0..count).fold(reply(question), |reply, _| {
        reply.answer(Rtype::TXT, 60, &[255; 256])
    })
}

fn ttl(message: &Message) -> u32 {
    message.records().next().unwrap().ttl
}

/// Some time in 2023, in seconds since 1970.
const EPOCH: u32 = 1_700_000_000;
