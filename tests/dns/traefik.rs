//! Tests of `traefik-externals`, which serves names from the rules in Traefik's files.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::Query;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::wait::{
    TEST_TIMEOUT, clock, eventually, eventually_within, pause, time_limit,
};

use super::answer::{addresses, ips, soa};
use super::upstream::ScriptedUpstream;
use crate::server::TestServer;
use crate::support::portolan;

/// Joyride's default Corefile with other ports and paths. `docker-cluster` has no fallthrough, and
/// its socket does not exist. `health` and `prometheus` are omitted; `docker::image` tests the
/// complete file.
const JOYRIDE: &str = "\
.:@dns {
    hosts hosts {
        fallthrough
    }
    docker-cluster {
        docker_socket unix:///nonexistent/docker.sock
        host_ip 0.0.0.0
        label coredns.host.name
        label joyride.host.name
        ttl 60
    }
    traefik-externals {
        directory external-enabled
        host_ip 0.0.0.0
        ttl 60
        fallthrough
    }
    errors
}
";

/// The deadline for serving a change on an idle machine.
const UPDATE_DEADLINE: Duration = Duration::from_secs(1);

/// The time to wait before concluding that a query was dropped.
const SILENCE: Duration = Duration::from_millis(300);

/// The address that Traefik's names resolve to.
const HOST_IP: &str = "192.0.2.10";

#[test]
fn a_literal_host_is_answered_with_the_corefile_of_joyride() -> anyhow::Result<()> {
    let fixture = TraefikFixture::start(|| joyride().file("external-enabled/a.yml", &rule("nas")))?;
    fixture.serves_soon("nas")?;
    for client in fixture.server.both() {
        let response = client.query("NAS.example.org", RecordType::A)?;
        ensure!(addresses(&response) == ips(&[HOST_IP]), "{response:?}");
        ensure!(response.metadata.authoritative, "{response:?}");
        ensure!(response.answers[0].ttl == 60, "{response:?}");
        for qtype in [RecordType::AAAA, RecordType::HTTPS, RecordType::TXT] {
            let response = client.query("nas.example.org", qtype)?;
            ensure!(response.answers.is_empty(), "{response:?}");
            let expected = Some(("nas.example.org.".to_owned(), 30, 30));
            ensure!(soa(&response) == expected, "{response:?}");
        }
    }
    ensure!(fixture.is_silent("unknown.example.org")?, "nobody knows it");
    ensure!(
        !fixture.server.output().contains("has no effect"),
        "{}",
        fixture.server.output()
    );
    Ok(())
}

#[test]
fn yaml_and_toml_are_read_and_what_is_excluded_is_not_served() -> anyhow::Result<()> {
    let yaml = "\
http:
  routers:
    v2: { rule: 'Host(`one.example.org`, `two.example.org`) && PathPrefix(`/`)' }
    not: { rule: '!Host(`no.example.org`) && Host(`three.example.org`)' }
    # gone: { rule: Host(`comment.example.org`) }
    wide: { rule: 'Host(`*.apps.example.org`)' }
    regexp: { rule: 'HostRegexp(`.+`)' }
tcp:
  routers:
    any: { rule: 'HostSNI(`*`)' }
    db: { rule: 'HostSNI(`db.example.org`)' }
";
    let toml = "[http.routers.t]\nrule = \"Host(\\\"toml.example.org\\\")\"\n";
    let launch = || {
        joyride()
            .file("external-enabled/a.yaml", yaml)
            .file("external-enabled/b.toml", toml)
            .file("external-enabled/middleware.yml", &rule("middleware"))
    };
    let fixture = TraefikFixture::start(launch)?;
    for label in ["one", "two", "three", "x.apps", "db", "toml"] {
        fixture.serves_soon(label)?;
    }
    for label in ["no", "comment", "middleware", "x.y.apps"] {
        ensure!(
            fixture.is_silent(&format!("{label}.example.org"))?,
            "{label}"
        );
    }
    let lines = fixture.server.process.lines();
    let warnings = lines.iter().filter(|line| line.contains("HostRegexp"));
    ensure!(warnings.count() == 1, "{}", fixture.server.output());
    Ok(())
}

#[test]
fn a_rewrite_is_served_within_a_second_timing() -> anyhow::Result<()> {
    let fixture =
        TraefikFixture::start(|| joyride().file("external-enabled/a.yml", &rule("first")))?;
    fixture.serves_soon("first")?;
    // Change the file in place, then by rename, then add a new file.
    fs::write(fixture.file("a.yml"), rule("second"))?;
    fixture.serves_within(time_limit(UPDATE_DEADLINE), "second")?;
    ensure!(fixture.is_silent("first.example.org")?, "it is gone");
    fs::write(fixture.file(".new"), rule("third"))?;
    fs::rename(fixture.file(".new"), fixture.file("a.yml"))?;
    fixture.serves_within(time_limit(UPDATE_DEADLINE), "third")?;
    fs::write(
        fixture.file("b.toml"),
        "[tcp.routers.r]\nrule = 'HostSNI(`fourth.example.org`)'\n",
    )?;
    fixture.serves_within(time_limit(UPDATE_DEADLINE), "fourth")
}

#[test]
fn a_file_that_is_broken_or_half_written_keeps_its_names() -> anyhow::Result<()> {
    let launch = || {
        joyride()
            .file("external-enabled/a.yml", &rule("kept"))
            .file("external-enabled/b.yml", &rule("other"))
    };
    let fixture = TraefikFixture::start(launch)?;
    fixture.serves_soon("kept")?;
    let half = "http:\n  routers:\n    r:\n      rule: \"Host(`kep";
    for text in [half, "http:\n\trouters:\n", "http: {{ range .X }}\n"] {
        fs::write(fixture.file("a.yml"), text)?;
        let start = clock();
        while start.elapsed() < 2 * UPDATE_DEADLINE {
            fixture.serves("kept")?;
            pause(Duration::from_millis(50));
        }
        let is_warning = |line: &String| line.contains("a.yml") && line.contains("cannot be read");
        ensure!(
            eventually(|| fixture.server.process.lines().iter().any(is_warning)),
            "{text}: {}",
            fixture.server.output()
        );
    }
    fs::write(fixture.file("b.yml"), rule("changed"))?;
    fixture.serves_soon("changed")?;
    fs::write(fixture.file("a.yml"), rule("mended"))?;
    fixture.serves_soon("mended")
}

#[test]
fn links_are_followed_when_a_config_map_is_swapped() -> anyhow::Result<()> {
    let fixture = TraefikFixture::start(joyride)?;
    let directory = fixture.server.process.directory().join("external-enabled");
    for (version, label) in [("..v1", "first"), ("..v2", "second")] {
        fs::create_dir_all(directory.join(version))?;
        fs::write(directory.join(version).join("a.yml"), rule(label))?;
    }
    symlink("..v1", directory.join("..data"))?;
    symlink("..data/a.yml", directory.join("a.yml"))?;
    fixture.serves_soon("first")?;
    symlink("..v2", directory.join("..tmp"))?;
    fs::rename(directory.join("..tmp"), directory.join("..data"))?;
    fixture.serves_soon("second")?;
    ensure!(fixture.is_silent("first.example.org")?, "it is gone");
    Ok(())
}

#[test]
fn a_directory_that_appears_late_is_served() -> anyhow::Result<()> {
    let fixture = TraefikFixture::start(|| portolan().env("HOSTIP", HOST_IP))?;
    fixture
        .server
        .process
        .wait_for_line("directory does not exist yet: external-enabled")?;
    fs::create_dir(fixture.server.process.directory().join("external-enabled"))?;
    fs::write(fixture.file("a.yml"), rule("late"))?;
    fixture.serves_soon("late")
}

#[test]
fn variables_come_from_the_process_and_from_a_file() -> anyhow::Result<()> {
    let yaml = "\
http:
  routers:
    plain: { rule: 'Host(`{{env \"APP\"}}.{{ env \"DOMAIN\" }}`)' }
    escaped: { rule: \"Host(`escaped.{{ env \\\"DOMAIN\\\" }}`)\" }
    missing: { rule: 'Host(`missing.{{ env \"NONE\" }}`) || Host(`either.example.org`)' }
    good: { rule: 'Host(`good.example.org`)' }
";
    let launch = || {
        joyride()
            .file("external-enabled/a.yml", yaml)
            .file("env", "export DOMAIN='example.org' # ours\nAPP=file\n")
            .env("APP", "app")
            .env("TRAEFIK_EXTERNALS_ENV_FILE", "env")
    };
    let fixture = TraefikFixture::start(launch)?;
    for label in ["app", "escaped", "good"] {
        fixture.serves_soon(label)?;
    }
    for label in ["missing", "either", "file"] {
        ensure!(
            fixture.is_silent(&format!("{label}.example.org"))?,
            "{label}"
        );
    }
    let lines = fixture.server.process.lines();
    let warnings = lines.iter().filter(|line| line.contains("NONE"));
    ensure!(
        warnings.clone().all(|line| line.contains("missing")),
        "the router is not named"
    );
    ensure!(warnings.count() == 1, "{}", fixture.server.output());
    let env = fixture.server.process.directory().join("env");
    fs::write(env, "DOMAIN=example.org\nNONE=example.org\n")?;
    fixture.serves_soon("missing")?;
    fixture.serves("either")
}

#[test]
fn unknown_names_are_forwarded_only_with_fallthrough() -> anyhow::Result<()> {
    let upstream = ScriptedUpstream::answering(60)?;
    for (fallthrough, expected) in [("fallthrough", true), ("", false)] {
        let corefile = format!(
            ".:@dns {{\n traefik-externals {{\n directory external-enabled\n host_ip {HOST_IP} \
             2001:db8::10\n ttl 7\n {fallthrough}\n }}\n forward . {}\n}}\n",
            upstream.addr()
        );
        let launch = || portolan().file("external-enabled/a.yml", &rule("nas"));
        let fixture = TraefikFixture {
            server: TestServer::launch(launch(), &corefile)?,
        };
        fixture.serves_soon("nas")?;
        for (qtype, address) in [(RecordType::A, HOST_IP), (RecordType::AAAA, "2001:db8::10")] {
            let response = fixture.server.udp().query("nas.example.org", qtype)?;
            ensure!(addresses(&response) == ips(&[address]), "{response:?}");
            ensure!(response.answers[0].ttl == 7, "{response:?}");
        }
        ensure!(fixture.is_silent("elsewhere.example.org")? != expected);
    }
    Ok(())
}

#[test]
fn environment_variable_disables_the_source() -> anyhow::Result<()> {
    let launch = || {
        joyride()
            .file("external-enabled/a.yml", &rule("nas"))
            .env("TRAEFIK_EXTERNALS_ENABLED", "false")
    };
    let fixture = TraefikFixture::start(launch)?;
    ensure!(fixture.is_silent("nas.example.org")?, "it is off");
    Ok(())
}

/// A server that reads Traefik files, by default with Joyride's Corefile.
struct TraefikFixture {
    server: TestServer,
}

impl TraefikFixture {
    fn start(launch: impl Fn() -> ProcessBuilder) -> anyhow::Result<Self> {
        Ok(Self {
            server: TestServer::launch(launch(), JOYRIDE)?,
        })
    }

    /// Returns the path of a file in the watched directory.
    fn file(&self, name: &str) -> PathBuf {
        let directory = self.server.process.directory();
        directory.join("external-enabled").join(name)
    }

    /// Checks that `label.example.org` is served now.
    fn serves(&self, label: &str) -> anyhow::Result<()> {
        let name = format!("{label}.example.org");
        let served = self.resolves(&name, TEST_TIMEOUT)?;
        ensure!(served, "{name}:\n{}", self.server.output());
        Ok(())
    }

    /// Waits until `label.example.org` is served, failing after `TEST_TIMEOUT`.
    fn serves_soon(&self, label: &str) -> anyhow::Result<()> {
        self.serves_within(TEST_TIMEOUT, label)
    }

    /// Waits until `label.example.org` is served, failing after `time`.
    fn serves_within(&self, time: Duration, label: &str) -> anyhow::Result<()> {
        let name = format!("{label}.example.org");
        let is_served = || {
            self.resolves(&name, Duration::from_millis(50))
                .unwrap_or(false)
        };
        ensure!(
            eventually_within(time, is_served),
            "{name} comes late:\n{}",
            self.server.output()
        );
        Ok(())
    }

    /// Returns whether `name` resolves to `HOST_IP`. No response within `time` gives `false`.
    fn resolves(&self, name: &str, time: Duration) -> anyhow::Result<bool> {
        let query = Query::new(name, RecordType::A).encode()?;
        let client = self.server.udp().timeout(time);
        if client.exchange(&query)?.is_none() {
            return Ok(false);
        }
        let response = self.server.udp().query(name, RecordType::A)?;
        Ok(addresses(&response) == ips(&[HOST_IP]))
    }

    /// Returns whether a query for `name` gets no response.
    fn is_silent(&self, name: &str) -> anyhow::Result<bool> {
        let query = Query::new(name, RecordType::A).encode()?;
        let client = self.server.udp().timeout(SILENCE);
        Ok(client.exchange(&query)?.is_none())
    }
}

/// Returns a command that starts the server as Joyride's image does, with an empty Traefik
/// directory.
fn joyride() -> ProcessBuilder {
    portolan()
        .env("HOSTIP", HOST_IP)
        .file("external-enabled/none.txt", "")
}

/// Returns a Traefik file with one router for `label.example.org`.
fn rule(label: &str) -> String {
    format!("http:\n  routers:\n    r:\n      rule: Host(`{label}.example.org`)\n")
}
