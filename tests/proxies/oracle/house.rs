//! A LAN without a route out, in which a client asks the host of a proxy for pages.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpStream};
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context as _;
use hickory_proto::rr::RecordType;
use portolan_testkit::http::HttpRequest;
use portolan_testkit::netns::VirtualNetwork;
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::servers::{self, OutsideServer};
use portolan_testkit::tls::{CertificateValidity, TestAuthority};
use portolan_testkit::wait::TEST_TIMEOUT;
use tempfile::TempDir;
use tokio_rustls::rustls::ClientConfig;

use super::Site;
use crate::dns::answer::addresses;
use crate::encrypted::fixture::{client_config, encrypt};
use crate::proxies::write;
use crate::server::TestServer;

/// A host with three addresses, a backend and a directory of files, and a client.
pub(super) struct House {
    network: VirtualNetwork,
    directory: TempDir,
    authority: TestAuthority,
    tls: Arc<ClientConfig>,
    _backend: OutsideServer,
}

/// The address of the host that Portolan detects.
pub(super) const FIRST: &str = "10.99.0.1";

/// Another private address of the host, as in a VPN.
pub(super) const SECOND: &str = "10.98.0.1";

/// The global address of the host, at which the client is outside of all private ranges.
const GLOBAL: &str = "2001:db8:1::1";

/// The number of directories, from `/p1` on, that have the page at any depth.
pub(super) const DIRECTORY_COUNT: usize = 100;

/// The content of the files, and the response of the backend.
const PAGE: &str = "the page";

const HOST: usize = 0;
const CLIENT: usize = 1;
const BACKEND_PORT: u16 = 3000;

impl House {
    pub(super) fn start() -> anyhow::Result<Self> {
        let network = VirtualNetwork::start(2)?;
        for (host, last) in [(HOST, 1), (CLIENT, 2)] {
            let commands = format!(
                "addr add 10.98.0.{last}/24 dev eth0\n\
                 addr add 2001:db8:1::{last}/64 dev eth0 nodad\n\
                 route add ::/0 via 2001:db8:1::ff\n"
            );
            let namespace = network.namespace(host);
            namespace.run(&["ip", "-batch", "-"], &commands)?;
        }
        let backend = servers::nginx()
            .at((Ipv4Addr::LOCALHOST, BACKEND_PORT).into())
            .config(&format!("return 200 '{PAGE}';"));
        let backend = network.namespace(HOST).enter(|| backend.start())?;

        let directory = TempDir::new()?;
        write(directory.path(), "files/index.html", PAGE)?;
        write(directory.path(), "files/page", PAGE)?;
        for number in 1..=DIRECTORY_COUNT {
            symlink(".", directory.path().join(format!("files/p{number}")))?;
        }
        let authority = TestAuthority::new()?;
        Ok(Self {
            network,
            directory,
            tls: client_config(&authority, None)?,
            authority,
            _backend: backend,
        })
    }

    /// Writes a file of the proxy, and returns its path.
    ///
    /// The text may have the addresses `FIRST`, `SECOND`, `GLOBAL` and `BACKEND`, the directory `FILES`, and the file
    /// `PEM`, which has a certificate and its key.
    pub(super) fn write(&self, file: &str, text: &str) -> anyhow::Result<PathBuf> {
        let directory = self.directory.path().display();
        let text = text
            .replace("FIRST", FIRST)
            .replace("SECOND", SECOND)
            .replace("GLOBAL", &format!("[{GLOBAL}]"))
            .replace("BACKEND", &format!("127.0.0.1:{BACKEND_PORT}"))
            .replace("FILES", &format!("{directory}/files"))
            .replace("PEM", &format!("{directory}/identity.pem"));
        write(&self.proxy_directory(), file, &text)?;
        Ok(self.proxy_directory().join(file))
    }

    /// Issues the certificate for `sites`, and starts a proxy on the host. It serves once it has logged `ready`.
    pub(super) fn start_proxy(
        &self,
        proxy: ProcessBuilder,
        ready: &str,
        sites: &[Site],
    ) -> anyhow::Result<TestProcess> {
        let names: Vec<_> = sites
            .iter()
            .flat_map(|site| [site.domain.clone(), format!("*.{}", site.domain)])
            .collect();
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        let identity = self.authority.issue(&names, CertificateValidity::Current)?;
        let pem = identity.certificate + &identity.key;
        write(self.directory.path(), "identity.pem", &pem)?;

        let process = self.network.namespace(HOST).enter(|| proxy.start())?;
        process.wait_for_line(ready)?;
        Ok(process)
    }

    /// Starts a server on the host that reads the files of the proxy.
    pub(super) fn start_portolan(&self, variables: &[(&str, &str)]) -> anyhow::Result<TestServer> {
        let corefile = format!(
            ".:@dns {{\nbind 127.0.0.1\nproxy-names {}\n}}",
            self.proxy_directory().display()
        );
        self.network.namespace(HOST).enter(|| {
            TestServer::start_with(&corefile, |launch, _| {
                variables
                    .iter()
                    .fold(launch, |launch, (name, value)| launch.env(name, value))
            })
        })
    }

    /// Returns the addresses that `server` has for a name.
    pub(super) fn answer(
        &self,
        server: &TestServer,
        name: &str,
    ) -> anyhow::Result<BTreeSet<IpAddr>> {
        self.network.namespace(HOST).enter(|| {
            let mut found = BTreeSet::new();
            for kind in [RecordType::A, RecordType::AAAA] {
                found.extend(addresses(&server.udp().query(name, kind)?));
            }
            Ok(found)
        })
    }

    /// Returns the addresses of the host at which the client gets the page for a name and one of `paths`.
    pub(super) fn addresses_with_page(
        &self,
        name: &str,
        paths: &[String],
    ) -> anyhow::Result<BTreeSet<IpAddr>> {
        self.network.namespace(CLIENT).enter(|| {
            let mut found = BTreeSet::new();
            for address in [FIRST, SECOND, GLOBAL] {
                let address = address.parse()?;
                let has_page = |port| {
                    paths.iter().any(|path| {
                        let body = self.fetch(SocketAddr::new(address, port), name, path);
                        body.is_ok_and(|body| body == PAGE)
                    })
                };
                if has_page(80) || has_page(443) {
                    found.insert(address);
                }
            }
            Ok(found)
        })
    }

    fn fetch(&self, address: SocketAddr, name: &str, path: &str) -> anyhow::Result<String> {
        let request = HttpRequest::get(path).host(name);
        if address.port() != 443 {
            return request.send_to(address)?.success();
        }
        let stream = TcpStream::connect_timeout(&address, TEST_TIMEOUT).context("no connection")?;
        let stream = encrypt(Arc::clone(&self.tls), name, stream)?;
        request.send_over(stream)?.success()
    }

    fn proxy_directory(&self) -> PathBuf {
        self.directory.path().join("proxy")
    }
}
