//! A fake HTTP service with a configurable response.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::os::fd::AsRawFd as _;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use nix::sys::socket::{Shutdown, shutdown};
use parking_lot::Mutex;

/// An HTTP server that sends the same response to every request. Dropping it closes its port.
pub(crate) struct FakeHttpService {
    listener: TcpListener,
    /// The raw response. If it is empty, connections are closed immediately.
    response: Arc<Mutex<String>>,
    /// The number of accepted connections.
    connections: Arc<AtomicUsize>,
}

impl FakeHttpService {
    /// Starts a service that responds with status 200.
    pub(crate) fn start(address: &str, port: u16) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((address, port))?;
        let service = Self {
            listener: listener.try_clone()?,
            response: Arc::default(),
            connections: Arc::default(),
        };
        service.respond("200 OK", "");
        let response = Arc::clone(&service.response);
        let connections = Arc::clone(&service.connections);
        thread::spawn(move || {
            for mut stream in listener.incoming().map_while(Result::ok) {
                connections.fetch_add(1, Ordering::Relaxed);
                let response = response.lock().clone();
                if !response.is_empty() {
                    thread::spawn(move || {
                        if BufReader::new(&stream)
                            .lines()
                            .map_while(Result::ok)
                            .any(|it| it.is_empty())
                        {
                            drop(stream.write_all(response.as_bytes()));
                        }
                    });
                }
            }
        });
        Ok(service)
    }

    /// Sets the response. `head` is the status, optionally followed by header lines.
    pub(crate) fn respond(&self, head: &str, body: &str) {
        let response = format!(
            "HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        *self.response.lock() = response;
    }

    /// Makes the service close new connections immediately.
    pub(super) fn hang_up(&self) {
        self.response.lock().clear();
    }

    pub(crate) fn url(&self) -> anyhow::Result<String> {
        Ok(format!("http://{}/", self.listener.local_addr()?))
    }

    /// Returns the number of accepted connections.
    pub(super) fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }
}

impl Drop for FakeHttpService {
    fn drop(&mut self) {
        // This ends the thread that waits in accept(2).
        let _ = shutdown(self.listener.as_raw_fd(), Shutdown::Both);
    }
}
