//! The external servers that the members use.

use std::net::SocketAddr;

use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::kubernetes::FakeKubernetes;
use portolan_testkit::process::TestProcess;
use portolan_testkit::proxmox::FakeProxmox;
use portolan_testkit::servers;
use tempfile::NamedTempFile;

use super::clients::FORWARDED;
use super::member::{
    CorefileVariables, {self},
};
use crate::dns::dnssec::keys::DnssecKeyFiles;
use crate::dns::transfers::peer::{PeerKind, SECRET, TransferPeer};
use crate::pools::service::FakeHttpService;
use crate::publish;
use crate::publish::mock::MockProviders;

/// The secondaries of `example.org`, each with its port and the number of its primary member.
const SECONDARIES: [(PeerKind, u16, u16); 3] = [
    (PeerKind::Bind, 5501, 1),
    (PeerKind::Nsd, 5502, 1),
    (PeerKind::Knot, 5503, 2),
];

/// The external servers that start before the members: upstreams, a primary, DNS providers, pool
/// targets, Kubernetes and Proxmox.
pub(super) struct ExternalServices {
    /// Two dnsmasq upstreams.
    pub(super) upstreams: [TestProcess; 2],
    /// The primary of `copied.example`.
    pub(super) primary: TransferPeer,
    /// The server that receives dynamic updates.
    pub(super) updated: publish::peer::UpdateServer,
    /// The mock of the HTTP providers.
    pub(super) providers: MockProviders,
    /// The targets of the pool.
    pub(super) targets: [FakeHttpService; 2],
    pub(super) kubernetes: FakeKubernetes,
    /// The kubeconfig for `kubernetes`.
    kubeconfig: NamedTempFile,
    proxmox: FakeProxmox,
    /// The etcd with the keys of `etcd.example`.
    etcd: EtcdCluster,
    /// The HTTP service that reports the public address.
    _echo: FakeHttpService,
    /// The DNSSEC key for `example.org`.
    key: DnssecKeyFiles,
}

impl ExternalServices {
    pub(super) fn start() -> anyhow::Result<Self> {
        let providers = MockProviders::start()?;
        providers.control("webhook", "set fault hang")?;
        let echo = FakeHttpService::start("127.0.0.1", 8000)?;
        echo.respond("200 OK", "192.0.2.7");
        let copied = ["copied.example".to_owned()];
        let kubernetes = FakeKubernetes::start()?;
        let kubeconfig = NamedTempFile::new()?;
        std::fs::write(&kubeconfig, kubernetes.kubeconfig())?;
        let etcd = EtcdCluster::start(1)?;
        etcd.put("/skydns/example/etcd/www", r#"{"host":"192.0.2.8"}"#)?;
        let proxmox = FakeProxmox::start()?;
        proxmox.add_container(104, "wiki", "192.0.2.104");
        Ok(Self {
            upstreams: [upstream(5401)?, upstream(5402)?],
            primary: PeerKind::Knot.primary(&copied, &member::zone(1), member::addr(1))?,
            updated: publish::peer::UpdateServerKind::Bind.start()?,
            providers,
            targets: [
                FakeHttpService::start("127.0.1.1", 8000)?,
                FakeHttpService::start("127.0.1.2", 8000)?,
            ],
            kubernetes,
            kubeconfig,
            proxmox,
            etcd,
            _echo: echo,
            key: DnssecKeyFiles::recommended()?,
        })
    }

    /// Returns the environment variables with which a member's Corefile refers to these servers.
    pub(super) fn variables(&self, number: u16) -> CorefileVariables {
        let own: Vec<_> = SECONDARIES
            .iter()
            .filter(|(.., primary)| *primary == number)
            .map(|(_, port, _)| format!("127.0.0.1:{port}"))
            .collect();
        let mut variables = vec![
            ("SECONDARIES", own.join(" ")),
            ("SECRET", SECRET.to_owned()),
            ("PORTOLAN_RFC2136_SECRET", SECRET.to_owned()),
            ("KUBECONFIG", self.kubeconfig.path().display().to_string()),
            ("ETCD", self.etcd.urls().join(" ")),
            ("KEY", self.key.stem.clone()),
            ("PRIMARY", self.primary.addr().to_string()),
            ("UPDATED", self.updated.addr().to_string()),
            (
                "PROVIDERS",
                format!("http://127.0.0.1:{}", self.providers.port),
            ),
        ];
        variables.extend(self.proxmox.variables());
        variables
    }
}

/// Starts the secondaries and returns each with the address of its primary.
pub(super) fn secondaries() -> anyhow::Result<Vec<(TransferPeer, SocketAddr)>> {
    let start = |(kind, port, number): (PeerKind, u16, u16)| {
        let primary = member::addr(number);
        Ok((
            kind.secondary((primary.ip(), port).into(), primary, true)?,
            primary,
        ))
    };
    SECONDARIES.into_iter().map(start).collect()
}

/// Starts a dnsmasq that answers every name with `FORWARDED`.
fn upstream(port: u16) -> anyhow::Result<TestProcess> {
    let dnsmasq = servers::dnsmasq()
        .at(([127, 0, 0, 1], port).into())
        .config(&format!("local-ttl=30\nlocal=/#/\naddress=/#/{FORWARDED}"));
    Ok(dnsmasq.start()?.process)
}
