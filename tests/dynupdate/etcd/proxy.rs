//! A TCP proxy in front of etcd that loses the response to a transaction.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use portolan_testkit::etcd::EtcdCluster;

/// A proxy that passes all requests on. From the first request that contains a certain text, it
/// drops the responses.
pub(super) struct LossyProxy {
    address: SocketAddr,
    has_lost: Arc<AtomicBool>,
}

/// The connections on which a [`LossyProxy`] drops responses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    OneConnection,
    AllConnections,
}

impl LossyProxy {
    pub(super) fn start(
        etcd: &EtcdCluster,
        text: &'static str,
        loss: Loss,
    ) -> anyhow::Result<Self> {
        let backend: SocketAddr = etcd.urls()[0].trim_start_matches("http://").parse()?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let proxy = Self {
            address: listener.local_addr()?,
            has_lost: Arc::default(),
        };
        let has_lost = Arc::clone(&proxy.has_lost);
        thread::spawn(move || -> std::io::Result<()> {
            loop {
                let client = listener.accept()?.0;
                let server = TcpStream::connect(backend)?;
                let is_muted = match loss {
                    Loss::OneConnection => Arc::default(),
                    Loss::AllConnections => Arc::clone(&has_lost),
                };
                let has_lost = Arc::clone(&has_lost);
                let mute = Arc::clone(&is_muted);
                relay(client.try_clone()?, server.try_clone()?, move |bytes| {
                    let has_text = bytes.windows(text.len()).any(|it| it == text.as_bytes());
                    if has_text && !has_lost.swap(true, Ordering::SeqCst) {
                        mute.store(true, Ordering::SeqCst);
                    }
                    true
                });
                relay(server, client, move |_| !is_muted.load(Ordering::SeqCst));
            }
        });
        Ok(proxy)
    }

    pub(super) fn endpoint_property(&self) -> String {
        format!("endpoint http://{}", self.address)
    }

    pub(super) fn has_lost(&self) -> bool {
        self.has_lost.load(Ordering::SeqCst)
    }
}

/// Copies the bytes that `passes` accepts, until either side closes.
fn relay(mut from: TcpStream, mut to: TcpStream, passes: impl Fn(&[u8]) -> bool + Send + 'static) {
    thread::spawn(move || {
        let mut buffer = [0; 16_384];
        to.set_nodelay(true)?;
        while let Ok(length @ 1..) = from.read(&mut buffer) {
            if passes(&buffer[..length]) {
                to.write_all(&buffer[..length])?;
            }
        }
        to.shutdown(Shutdown::Both)
    });
}
