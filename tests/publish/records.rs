//! Tests that published records follow containers and that other records are unchanged.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use portolan_testkit::docker::FakeContainer;
use portolan_testkit::wait::{eventually, pause};

use super::fixture::{PublisherFixture, container};
use super::peer::{UpdateServer, UpdateServerKind};

/// Returns the records of the zone that the publisher does not manage.
fn others(peer: &UpdateServer) -> anyhow::Result<BTreeSet<String>> {
    let ours = ["app.", "six.", "own.", "web.", "_portolan-"];
    let mut records = peer.records()?;
    records.retain(|record| !ours.iter().any(|name| record.starts_with(name)));
    Ok(records)
}

#[test]
#[ignore = "needs bind, dig, knot, powerdns"]
fn names_come_and_change_and_go_with_containers_and_the_rest_stays() -> anyhow::Result<()> {
    for kind in UpdateServerKind::all() {
        let peer = kind.start()?;
        let before = others(&peer)?;
        let publisher = PublisherFixture::start(peer.addr(), "")?;
        let engine = publisher.engine.control();
        let context = || format!("{kind:?}:\n{}", publisher.site.output());

        engine.run(container("a", "app.example.org", "198.51.100.7"));
        engine.run(container("b", "six.example.org", "2001:db8::7"));
        engine.run(
            FakeContainer::new("c", "coredns.host.name", "own.example.org")
                .with("portolan.publish", "true"),
        );
        let is = |name: &str, rtype: &str, wanted: &str| {
            peer.await_values(&format!("{name}.example.org"), rtype, wanted)
                .with_context(context)
        };
        is("app", "A", "198.51.100.7")?;
        is("six", "AAAA", "2001:db8::7")?;
        is("own", "A", "192.0.2.5")?;
        let ownership_record = "\"heritage=external-dns,external-dns/owner=home\"";
        is("_portolan-a.app", "TXT", ownership_record)?;

        // A second container adds the same name, and then the first is removed.
        engine.run(container("d", "app.example.org", "198.51.100.8"));
        is("app", "A", "198.51.100.7 198.51.100.8")?;
        engine.destroy("a");
        is("app", "A", "198.51.100.8")?;

        // Change the record type and change it back.
        engine.destroy("d");
        engine.run(container("e", "app.example.org", "hand.example.org"));
        is("app", "CNAME", "hand.example.org.")?;
        engine.destroy("e");
        engine.run(container("f", "app.example.org", "other.example.org"));
        is("app", "CNAME", "other.example.org.")?;
        engine.destroy("f");
        engine.run(container("g", "app.example.org", "198.51.100.9"));
        is("app", "A", "198.51.100.9")?;

        // Manually created records must not be changed.
        for (id, name, target) in [
            ("h", "hand.example.org", "198.51.100.10"),
            ("i", "alias.example.org", "198.51.100.10"),
            ("j", "ns.example.org", "hand.example.org"),
        ] {
            engine.run(container(id, name, target));
            eventually(|| publisher.site.line(&format!("\"name\":\"{name}.\"")))
                .with_context(|| format!("nothing is said of {name}: {}", context()))?;
        }
        for id in ["b", "c", "g", "h", "i", "j"] {
            engine.destroy(id);
        }
        is("app", "A", "")?;
        is("own", "A", "")?;
        is("_portolan-a.app", "TXT", "")?;
        is("six", "AAAA", "")?;
        let after = peer.records()?;
        ensure!(
            after == before,
            "{kind:?}: {after:#?} instead of {before:#?}"
        );
    }
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, knot, powerdns"]
fn zone_is_queried_name_by_name_without_axfr() -> anyhow::Result<()> {
    for kind in UpdateServerKind::all() {
        let peer = kind.start()?;
        let before = peer.records()?;
        let publisher = PublisherFixture::start(peer.addr(), "no_axfr")?;
        let engine = publisher.engine.control();
        // The second name already matches a wildcard.
        for (id, name) in [("a", "app"), ("b", "x.w")] {
            let name = format!("{name}.example.org");
            engine.run(container(id, &name, "198.51.100.7"));
            peer.await_values(&name, "A", "198.51.100.7")
                .with_context(|| format!("{kind:?}:\n{}", publisher.site.output()))?;
            engine.destroy(id);
            let wanted = if id == "a" { "" } else { "198.51.100.2" };
            peer.await_values(&name, "A", wanted)
                .with_context(|| format!("{kind:?}:\n{}", publisher.site.output()))?;
        }
        let after = peer.records()?;
        ensure!(after == before, "{kind:?}: {after:#?}");
    }
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, knot, powerdns"]
fn records_outlive_the_server_and_are_known_again() -> anyhow::Result<()> {
    for kind in UpdateServerKind::all() {
        let peer = kind.start()?;
        let mut publisher = PublisherFixture::start(peer.addr(), "")?;
        publisher
            .engine
            .control()
            .run(container("a", "app.example.org", "198.51.100.7"));
        peer.await_values("app.example.org", "A", "198.51.100.7")?;
        publisher.site.end()?;
        let serial = peer.look_up("example.org", "SOA")?;

        // Nothing is written at startup, and orphaned records are deleted after the linger time.
        let publisher = PublisherFixture::start(peer.addr(), "linger 1s")?;
        eventually(|| publisher.site.line("DNS preflight check passed"))
            .with_context(|| publisher.site.output())?;
        ensure!(peer.look_up("example.org", "SOA")? == serial, "{kind:?}");
        peer.await_values("app.example.org", "A", "")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs bind, dig"]
fn a_container_or_an_engine_that_restarts_changes_nothing() -> anyhow::Result<()> {
    let peer = UpdateServerKind::Bind.start()?;
    // Use a linger time, as the default configuration does.
    let mut publisher = PublisherFixture::start(peer.addr(), "linger 5m")?;
    let engine = publisher.engine.control();
    engine.run(container("a", "app.example.org", "198.51.100.7"));
    peer.await_values("app.example.org", "A", "198.51.100.7")?;
    let serial = peer.look_up("example.org", "SOA")?;
    engine.restart("a");
    pause(Duration::from_secs(3));
    publisher.engine.restart()?;
    pause(Duration::from_secs(3));
    ensure!(peer.look_up("example.org", "SOA")? == serial);
    ensure!(peer.look_up("app.example.org", "A")? == "198.51.100.7");
    Ok(())
}

#[test]
#[ignore = "needs bind, dig"]
fn address_gets_a_ptr_record_for_one_of_its_names() -> anyhow::Result<()> {
    let peer = UpdateServerKind::bind_with_reverse()?;
    for line in ["", "no_axfr"] {
        let lines = format!(
            "zone 2.0.192.in-addr.arpa\ntypes A PTR\ndebounce 0s\nexclude 0.example.org\n{line}"
        );
        let publisher = PublisherFixture::start(peer.addr(), &lines)?;
        let engine = publisher.engine.control();
        engine.run(container(
            "b",
            "b.example.org,*.b.example.org,0.example.org",
            "192.0.2.7,192.0.2.9",
        ));
        engine.run(container("a", "a.example.org", "192.0.2.7"));
        publisher.await_line(&["9.2.0.192.in-addr.arpa", "manual"])?;
        for id in ["a", "b"] {
            peer.await_values(
                "7.2.0.192.in-addr.arpa",
                "PTR",
                &format!("{id}.example.org."),
            )?;
            engine.destroy(id);
        }
        peer.await_values("7.2.0.192.in-addr.arpa", "PTR", "")?;
        peer.await_values("_portolan-ptr.7.2.0.192.in-addr.arpa", "TXT", "")?;
        peer.await_values("9.2.0.192.in-addr.arpa", "PTR", "hand.example.org.")?;
    }
    Ok(())
}
