//! Tests of upstreams over TLS: certificate verification, failures, and no fallback to plain text.

use std::error::Error as _;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use portolan_forward::{
    EncryptedTransport, ForwardConfig, ForwardStanza, StanzaBuildError, UpstreamConfig,
    UpstreamSelectionPolicy, UpstreamTlsConfig,
};
use portolan_proto::{ExtendedDnsError, Rcode};
use portolan_testkit::tls::{CertificateValidity, PemIdentity, TestAuthority, TlsFront};
use portolan_testkit::upstream::{FakeUpstream, ReplyBuilder, UpstreamAction};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::time::Instant;

use crate::support::{
    ResolverFixture, address, assert_from, context, eventually, question, random, scripted,
    sleep_ms,
};

/// The TLS server name of the upstreams.
const NAME: &str = "dns.example";

/// The longest time that a query may take when one upstream fails.
const FAILOVER: Duration = Duration::from_millis(1500);

#[tokio::test(start_paused = true)]
async fn queries_share_one_handshake() {
    let trust = TlsFixture::new();
    let backend = FakeUpstream::answering().await.unwrap();
    let front = trust.front(&backend).await;
    let setup = trust.setup(&[front.addr()], |_| {}).await;
    for index in 0..20 {
        let answer = setup
            .query(&question(&format!("n{index}.example")))
            .await
            .unwrap();
        assert_eq!(answer.message.rcode(), Rcode::NOERROR);
        assert_from(&answer, front.addr());
    }
    let questions: Vec<_> = (0..8).map(|n| question(&format!("m{n}.example"))).collect();
    let queries = questions.iter().map(|question| setup.query(question));
    let answers = futures_util::future::join_all(queries).await;
    assert!(answers.iter().all(Result::is_ok));
    let seen = front.seen();
    assert_eq!((seen.full, seen.resumed, seen.datagrams), (1, 0, 0));
    assert_eq!(backend.count(), 28);
    assert_eq!(setup.counter("portolan_forward_tls_handshakes_total"), 1.0);
}

#[tokio::test(start_paused = true)]
async fn a_reload_keeps_a_connection_unless_its_settings_or_certificates_change() {
    let trust = TlsFixture::new();
    let backend = FakeUpstream::answering().await.unwrap();
    let front = trust.front(&backend).await;
    let mut config = trust.config(&[front.addr()]);
    let mut setup = trust.setup(&[front.addr()], |_| {}).await;
    setup.ask("a.example").await;
    let mut handshakes_after_reload = async |config: &ForwardConfig| {
        setup.reload(config).await;
        setup.ask("a.example").await;
        front.seen().full
    };
    assert_eq!(handshakes_after_reload(&config).await, 1);
    config.max_fails += 1;
    assert_eq!(handshakes_after_reload(&config).await, 1);
    config.expire *= 2;
    assert_eq!(handshakes_after_reload(&config).await, 2);
    let other = TestAuthority::new().unwrap();
    let both = format!("{}{}", trust.authority.pem(), other.pem());
    std::fs::write(trust.directory.path().join("ca.pem"), both).unwrap();
    assert_eq!(handshakes_after_reload(&config).await, 3);
}

#[tokio::test(start_paused = true)]
async fn the_next_connection_resumes_the_session() {
    let trust = TlsFixture::new();
    let backend = FakeUpstream::answering().await.unwrap();
    let front = trust.front(&backend).await;
    let setup = trust
        .setup(&[front.addr()], |config| {
            config.expire = Duration::from_millis(100);
        })
        .await;
    for _ in 0..3 {
        setup.ask("a.example").await;
        sleep_ms(200).await;
    }
    let seen = front.seen();
    assert_eq!((seen.full, seen.resumed), (1, 2));
}

#[tokio::test(start_paused = true)]
async fn no_query_is_sent_to_an_upstream_with_an_invalid_certificate() {
    let trust = TlsFixture::new();
    let unknown_authority = TestAuthority::new().unwrap();
    let issue = |names: &[&str], validity| trust.authority.issue(names, validity).unwrap();
    for (what, identity) in [
        (
            "another name",
            issue(&["other.example"], CertificateValidity::Current),
        ),
        ("expired", issue(&[NAME], CertificateValidity::Expired)),
        ("not yet valid", issue(&[NAME], CertificateValidity::Future)),
        ("self-signed", PemIdentity::self_signed(&[NAME]).unwrap()),
        (
            "an authority unknown",
            unknown_authority
                .issue(&[NAME], CertificateValidity::Current)
                .unwrap(),
        ),
    ] {
        let backend = FakeUpstream::answering().await.unwrap();
        let front = TlsFront::start(&identity, backend.addr()).await.unwrap();
        let setup = trust.setup(&[front.addr()], |_| {}).await;
        let started = Instant::now();
        let failure = setup.query(&question("secret.example")).await.unwrap_err();
        assert_eq!(failure.rcode, Rcode::SERVFAIL, "{what}");
        assert_eq!(failure.ede, Some(ExtendedDnsError::NETWORK_ERROR), "{what}");
        assert!(failure.message.contains("tls: "), "{what}: {failure}");
        assert!(
            started.elapsed() < FAILOVER,
            "{what}: {:?}",
            started.elapsed()
        );
        let seen = front.seen();
        assert!(!seen.first_octets.is_empty(), "{what}");
        assert!(seen.first_octets.iter().all(|&octet| octet == 22), "{what}");
        assert_eq!((seen.full, seen.resumed, seen.datagrams), (0, 0, 0));
        assert_eq!(backend.count(), 0, "{what}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_query_is_sent_to_a_server_without_tls() {
    let trust = TlsFixture::new();
    let clear = FakeUpstream::answering().await.unwrap();
    let setup = trust.setup(&[clear.addr()], |_| {}).await;
    let failure = setup.query(&question("secret.example")).await.unwrap_err();
    assert_eq!(failure.rcode, Rcode::SERVFAIL);
    assert_eq!(clear.count(), 0);
    assert!(clear.connections() > 0);
}

#[tokio::test(start_paused = true)]
async fn the_server_name_comes_from_the_upstream_the_stanza_or_the_address() {
    let trust = TlsFixture::new();
    let backend = FakeUpstream::answering().await.unwrap();
    for (certified, own, common, good) in [
        ("a.example", Some("a.example"), None, true),
        ("a.example", Some("b.example"), None, false),
        ("a.example", None, Some("a.example"), true),
        ("a.example", Some("a.example"), Some("b.example"), true),
        ("127.0.0.1", None, None, true),
        ("127.0.0.2", None, None, false),
        ("*.dns.example", Some("a.dns.example"), None, true),
    ] {
        let identity = trust
            .authority
            .issue(&[certified], CertificateValidity::Current)
            .unwrap();
        let front = TlsFront::start(&identity, backend.addr()).await.unwrap();
        let mut config = trust.config(&[]);
        config.tls.server_name = common.map(str::to_owned);
        config.upstreams = vec![UpstreamConfig::Encrypted {
            transport: EncryptedTransport::Tls,
            host: "127.0.0.1".into(),
            port: front.addr().port(),
            server_name: own.map(str::to_owned),
        }];
        let setup = ResolverFixture::with_stanzas(None, &[config]).await;
        let answer = setup.query(&question("a.example")).await;
        assert_eq!(answer.is_ok(), good, "{certified} {own:?} {common:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn failover_from_a_broken_upstream_is_quick() {
    let trust = TlsFixture::new();
    let backend = FakeUpstream::answering().await.unwrap();
    let good = trust.front(&backend).await;
    // Accepts connections and never responds.
    let mute = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let expired = trust
        .authority
        .issue(&[NAME], CertificateValidity::Expired)
        .unwrap();
    let expired = TlsFront::start(&expired, backend.addr()).await.unwrap();
    let refusing = TlsFront::start(&trust.identity, backend.addr())
        .await
        .unwrap();
    let refused = refusing.addr();
    refusing.stop().await;
    for bad in [mute.local_addr().unwrap(), expired.addr(), refused] {
        let setup = trust.setup(&[bad, good.addr()], |_| {}).await;
        for index in 0..5 {
            let started = Instant::now();
            let answer = setup.query(&question(&format!("n{index}.example"))).await;
            assert!(answer.is_ok(), "{bad}: {answer:?}");
            assert!(
                started.elapsed() < FAILOVER,
                "{bad}: {:?}",
                started.elapsed()
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_upstream_restart_fails_no_query() {
    let trust = TlsFixture::new();
    let backend = FakeUpstream::answering().await.unwrap();
    let front = trust.front(&backend).await;
    let addr = front.addr();
    let setup = trust.setup(&[addr], |_| {}).await;
    setup.ask("a.example").await;
    front.stop().await;
    let again = TlsFront::start_at(addr, &trust.identity, backend.addr())
        .await
        .unwrap();
    let started = Instant::now();
    setup.ask("b.example").await;
    assert!(started.elapsed() < FAILOVER, "{:?}", started.elapsed());
    assert_eq!(again.seen().datagrams, 0);
}

#[tokio::test(start_paused = true)]
async fn an_upstream_that_comes_back_is_used_within_a_second() {
    let trust = TlsFixture::new();
    let backend = FakeUpstream::answering().await.unwrap();
    let front = trust.front(&backend).await;
    let addr = front.addr();
    front.stop().await;
    let setup = trust.setup(&[addr], |_| {}).await;
    setup.query(&question("a.example")).await.unwrap_err();
    sleep_ms(2500).await;
    let back = TlsFront::start_at(addr, &trust.identity, backend.addr())
        .await
        .unwrap();
    let started = Instant::now();
    eventually("a handshake", || back.seen().full > 0).await;
    setup.ask("b.example").await;
    assert!(started.elapsed() < Duration::from_secs(1));
}

#[tokio::test(start_paused = true)]
async fn the_longest_answer_passes() {
    let trust = TlsFixture::new();
    let backend = scripted(|query| {
        let mut reply = ReplyBuilder::to(query);
        for index in 0..4000_u16 {
            let [high, low] = index.to_be_bytes();
            reply = reply.a([10, 0, high, low], 60);
        }
        reply.send()
    })
    .await;
    let front = trust.front(&backend).await;
    let setup = trust.setup(&[front.addr()], |_| {}).await;
    let answer = setup.ask("a.example").await;
    assert_eq!(answer.message.records().count(), 4000);
}

#[tokio::test(start_paused = true)]
async fn a_slow_query_does_not_hold_up_the_others() {
    let trust = TlsFixture::new();
    let backend = scripted(|query| {
        let reply = address(query);
        if query.question.starts_with(b"\x04slow") {
            return UpstreamAction::Drop;
        }
        reply
    })
    .await;
    let front = trust.front(&backend).await;
    let setup = trust.setup(&[front.addr()], random).await;
    let slow = question("slow.example");
    let others = async {
        sleep_ms(20).await;
        for index in 0..10 {
            let started = Instant::now();
            setup.ask(&format!("n{index}.example")).await;
            assert!(started.elapsed() < Duration::from_millis(200));
        }
    };
    let (slow, ()) = tokio::join!(setup.query(&slow), others);
    slow.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn tls_configuration_errors_are_reported_at_startup() {
    let trust = TlsFixture::new();
    let addr: SocketAddr = "127.0.0.1:853".parse().unwrap();
    let (context, _) = context();
    let mut config = trust.config(&[addr]);
    config.tls.authority = Some(PathBuf::from("/nowhere/ca.pem"));
    let error: StanzaBuildError = ForwardStanza::build(config, &context).await.unwrap_err();
    assert!(error.to_string().contains("/nowhere/ca.pem"), "{error}");
    assert!(error.source().is_none(), "told twice with its causes");
    let mut config = trust.config(&[addr]);
    for upstream in &mut config.upstreams {
        if let UpstreamConfig::Encrypted { server_name, .. } = upstream {
            *server_name = Some("not a name".into());
        }
    }
    let error = ForwardStanza::build(config, &context).await.unwrap_err();
    assert!(
        error.to_string().contains("not a valid TLS server name"),
        "{error}"
    );
}

/// A test CA, a server certificate that it issued, and a directory with the CA's certificate file.
pub(crate) struct TlsFixture {
    authority: TestAuthority,
    /// The certificate and key for [`NAME`].
    identity: PemIdentity,
    directory: TempDir,
}

impl TlsFixture {
    pub(crate) fn new() -> Self {
        let authority = TestAuthority::new().unwrap();
        let directory = TempDir::new().unwrap();
        std::fs::write(directory.path().join("ca.pem"), authority.pem()).unwrap();
        Self {
            identity: authority
                .issue(&[NAME], CertificateValidity::Current)
                .unwrap(),
            authority,
            directory,
        }
    }

    /// Starts a TLS front end with a valid certificate for `backend`.
    async fn front(&self, backend: &FakeUpstream) -> TlsFront {
        self.front_of(backend.addr()).await
    }

    /// Starts a TLS front end for the server at the address `backend`.
    pub(crate) async fn front_of(&self, backend: SocketAddr) -> TlsFront {
        TlsFront::start(&self.identity, backend).await.unwrap()
    }

    /// Returns a configuration that tries `addrs` in order and expects the server name [`NAME`].
    fn config(&self, addrs: &[SocketAddr]) -> ForwardConfig {
        let upstream = |addr: &SocketAddr| UpstreamConfig::Encrypted {
            transport: EncryptedTransport::Tls,
            host: addr.ip().to_string(),
            port: addr.port(),
            server_name: Some(NAME.into()),
        };
        ForwardConfig {
            upstreams: addrs.iter().map(upstream).collect(),
            policy: UpstreamSelectionPolicy::Sequential,
            tls: UpstreamTlsConfig {
                authority: Some(self.directory.path().join("ca.pem")),
                ..UpstreamTlsConfig::default()
            },
            ..ForwardConfig::default()
        }
    }

    /// Builds a resolver without a cache for the TLS upstreams at `addrs`.
    pub(crate) async fn setup(
        &self,
        addrs: &[SocketAddr],
        change: impl FnOnce(&mut ForwardConfig),
    ) -> ResolverFixture {
        let mut config = self.config(addrs);
        change(&mut config);
        ResolverFixture::with_stanzas(None, &[config]).await
    }
}
