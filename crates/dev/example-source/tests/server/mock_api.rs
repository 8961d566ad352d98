//! An API that lists machines.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc::{self, Sender, TryRecvError};
use std::thread;

use serde_json::Value;

/// An HTTP server on loopback, which gives every request the response that was set last.
pub(crate) struct MockApi {
    address: SocketAddr,
    responses: Sender<String>,
}

impl MockApi {
    pub(crate) fn start(machines: &Value) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let (responses, changes) = mpsc::channel();
        let api = Self {
            address: listener.local_addr()?,
            responses,
        };
        api.list(machines);
        thread::spawn(move || {
            let mut response = String::new();
            for stream in listener.incoming().flatten() {
                loop {
                    match changes.try_recv() {
                        Ok(changed) => response = changed,
                        Err(TryRecvError::Empty) => break,
                        Err(TryRecvError::Disconnected) => return,
                    }
                }
                // The server hangs up when it stops, or when the response is too large.
                drop(respond(&stream, &response));
            }
        });
        Ok(api)
    }

    /// Returns the directive that reads this API.
    pub(crate) fn directive(&self) -> String {
        format!("machines {} home.arpa", self.address)
    }

    pub(crate) fn list(&self, machines: &Value) {
        self.set_response("200 OK", &machines.to_string());
    }

    pub(crate) fn fail(&self) {
        self.set_response("503 Service Unavailable", "");
    }

    fn set_response(&self, status: &str, body: &str) {
        let length = body.len();
        let response = format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\n\r\n{body}");
        assert!(self.responses.send(response).is_ok(), "the API has ended");
    }
}

fn respond(mut stream: &TcpStream, response: &str) -> io::Result<()> {
    for line in BufReader::new(stream).lines() {
        if line?.is_empty() {
            break;
        }
    }
    stream.write_all(response.as_bytes())
}
