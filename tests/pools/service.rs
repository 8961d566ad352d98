//! A TCP service that behaves as it is told.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::os::fd::AsRawFd as _;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;

use nix::sys::socket::{Shutdown, shutdown};

/// Answers each request with one text. Its port is closed when it is dropped.
pub(crate) struct FakeHttpService {
    /// The socket.
    listener: TcpListener,
    /// The response; without one, connections are closed at once.
    response: Arc<Mutex<String>>,
    /// How many connections there were.
    connections: Arc<AtomicUsize>,
}

// === impl Service ===

impl FakeHttpService {
    /// Listens, and answers with status 200.
    pub(crate) fn start(address: &str, port: u16) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((address, port))?;
        let service = Self {
            listener: listener.try_clone()?,
            response: Arc::default(),
            connections: Arc::default(),
        };
        service.respond("200 OK", "");
        let (response, connections) = (
            Arc::clone(&service.response),
            Arc::clone(&service.connections),
        );
        thread::spawn(move || {
            for mut stream in listener.incoming().map_while(Result::ok) {
                connections.fetch_add(1, Ordering::Relaxed);
                let response = response
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .clone();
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

    /// Answers with this status, perhaps followed by fields, and this body from now on.
    pub(crate) fn respond(&self, head: &str, body: &str) {
        let response = format!(
            "HTTP/1.1 {head}\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        );
        *self.response.lock().unwrap_or_else(PoisonError::into_inner) = response;
    }

    /// Closes connections at once from now on.
    pub(super) fn hang_up(&self) {
        self.response
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clear();
    }

    /// Its URL.
    pub(crate) fn url(&self) -> anyhow::Result<String> {
        Ok(format!("http://{}/", self.listener.local_addr()?))
    }

    /// How many connections there were.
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
