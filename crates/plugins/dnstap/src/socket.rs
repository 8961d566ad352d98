//! A bidirectional Frame Streams connection to a dnstap collector.

use std::io;
use std::time::Duration;

use portolan_client::{ByteStream, ServerEndpoint};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::frame::ControlFrame;

/// A Frame Streams connection to a dnstap collector.
pub(crate) struct CollectorConnection(Box<dyn ByteStream>);

impl CollectorConnection {
    /// Connects and performs the READY, ACCEPT, START handshake.
    pub(crate) async fn connect(address: &ServerEndpoint) -> io::Result<Self> {
        let mut collector = Self(address.connect().await?);
        collector.write(&ControlFrame::Ready.encode()).await?;
        timeout(IO_TIMEOUT, collector.expect(ControlFrame::Accept)).await??;
        collector.write(&ControlFrame::Start.encode()).await?;
        Ok(collector)
    }

    pub(crate) async fn write(&mut self, frames: &[u8]) -> io::Result<()> {
        timeout(IO_TIMEOUT, self.0.write_all(frames)).await??;
        timeout(IO_TIMEOUT, self.0.flush()).await?
    }

    /// Waits until the collector closes the connection. It sends nothing during a stream, so any
    /// read means the end. Cancel safe.
    pub(crate) async fn closed(&mut self) -> io::Error {
        drop(self.0.read(&mut [0]).await);
        io::Error::other("the collector has closed the connection")
    }

    pub(crate) async fn finish(mut self) -> io::Result<()> {
        self.write(&ControlFrame::Stop.encode()).await?;
        self.expect(ControlFrame::Finish).await
    }

    /// Reads a control frame, and fails unless it has the given type.
    async fn expect(&mut self, control: ControlFrame) -> io::Result<()> {
        let wrong = || io::Error::other("the collector does not use the Frame Streams protocol");
        let escape = self.0.read_u32().await?;
        let length = self.0.read_u32().await?;
        if escape != 0 || length > MAX_CONTROL {
            return Err(wrong());
        }
        let mut payload = vec![0; length as usize];
        self.0.read_exact(&mut payload).await?;
        let is_right = payload.starts_with(&(control as u32).to_be_bytes());
        is_right.ok_or_else(wrong)
    }
}

/// Timeout for the collector's handshake reply and for each write.
const IO_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum length of a control frame in bytes.
const MAX_CONTROL: u32 = 512;
