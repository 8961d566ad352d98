//! Upstreams from a file in the format of resolv.conf(5).

use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use portolan_client::ResolvConf;

use crate::problems::UpstreamOutage;

/// The interval at which resolv.conf files that list upstreams are read again.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Maximum number of ignored lines that are reported per file.
const MAX_SKIPPED: usize = 16;

/// A watched resolv.conf file, with the result of its last read.
#[derive(Debug)]
pub(crate) struct ResolvConfFile {
    pub(crate) path: PathBuf,
    /// The upstreams from the last read that found any.
    pub(crate) addrs: Vec<SocketAddr>,
    /// The reason why the file currently yields no upstreams, if so.
    pub(crate) outage: Option<UpstreamOutage>,
    /// The line number and the address text of each `nameserver` line that is ignored.
    pub(crate) skipped: Vec<(usize, String)>,
}

impl ResolvConfFile {
    /// Reads a file for the first time. It may be missing or empty until the network is up.
    pub(crate) async fn open(path: PathBuf) -> Self {
        let mut followed = Self {
            path,
            addrs: Vec::new(),
            outage: None,
            skipped: Vec::new(),
        };
        followed.addrs = followed.read().await;
        followed
    }

    /// Reads the file again. If it is missing or has no upstreams, the previous ones are kept.
    pub(crate) async fn check(&mut self) {
        let addrs = self.read().await;
        if !addrs.is_empty() && addrs != self.addrs {
            tracing::info!(
                plugin = "forward",
                file = %self.path.display(),
                upstreams = addrs.len(),
                "upstreams changed"
            );
            self.addrs = addrs;
        }
    }

    async fn read(&mut self) -> Vec<SocketAddr> {
        let (conf, error) = match read(&self.path).await {
            Ok(conf) => (conf, None),
            Err(error) => (ResolvConf::default(), Some(error)),
        };
        self.skipped = conf.skipped.into_iter().take(MAX_SKIPPED).collect();
        self.outage = conf
            .name_servers
            .is_empty()
            .then(|| UpstreamOutage::for_file(&self.path, error.as_ref()));
        conf.name_servers
    }
}

async fn read(path: &Path) -> io::Result<ResolvConf> {
    let path = path.to_owned();
    tokio::task::spawn_blocking(move || ResolvConf::read(&path)).await?
}
