//! A blocking HTTP client for tests and benchmarks.
//!
//! It speaks HTTP/1.0, so a body is never chunked and ends when the server closes the connection.
//! The functions send common requests to a loopback port, and [`HttpRequest`] builds all others.

use std::io::{BufRead as _, BufReader, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::time::Duration;

use anyhow::{Context as _, ensure};

use crate::wait::TEST_TIMEOUT;

/// Sends a GET request to a loopback port, and returns the status and the body.
///
/// # Errors
///
/// Fails if there is no response, or if its body is not UTF-8.
pub fn get(port: u16, path: &str) -> anyhow::Result<(u16, String)> {
    let response = HttpRequest::get(path).send(port)?;
    Ok((response.status, String::from_utf8(response.body)?))
}

/// Sends a request without a body to a loopback port. Each of `fields` is a `Name: value` line.
///
/// # Errors
///
/// Fails if there is no response.
pub fn request(
    port: u16,
    method: &str,
    path: &str,
    fields: &[&str],
) -> anyhow::Result<HttpResponse> {
    HttpRequest::new(method, path).fields(fields).send(port)
}

/// Like [`request`], with a body.
///
/// # Errors
///
/// Fails if there is no response.
pub fn send(
    port: u16,
    method: &str,
    path: &str,
    fields: &[&str],
    body: &str,
) -> anyhow::Result<HttpResponse> {
    let request = HttpRequest::new(method, path).fields(fields);
    request.body(body).send(port)
}

/// Submits a form to a loopback port. The values in `form` are already encoded.
///
/// # Errors
///
/// Fails if there is no response.
pub fn post_form(
    port: u16,
    path: &str,
    fields: &[&str],
    form: &str,
) -> anyhow::Result<HttpResponse> {
    let kind = "Content-Type: application/x-www-form-urlencoded";
    send(port, "POST", path, &[fields, &[kind]].concat(), form)
}

/// An HTTP request.
#[derive(Clone, Debug)]
#[must_use]
pub struct HttpRequest {
    method: String,
    path: String,
    host: String,
    fields: Vec<String>,
    body: Option<String>,
    timeout: Duration,
}

impl HttpRequest {
    /// Creates a request for the host `localhost`, without other header fields or a body.
    pub fn new(method: &str, path: &str) -> Self {
        Self {
            method: method.to_owned(),
            path: path.to_owned(),
            host: "localhost".to_owned(),
            fields: Vec::new(),
            body: None,
            timeout: TEST_TIMEOUT,
        }
    }

    /// Creates a GET request.
    pub fn get(path: &str) -> Self {
        Self::new("GET", path)
    }

    /// Sets the `Host` field.
    pub fn host(mut self, host: &str) -> Self {
        host.clone_into(&mut self.host);
        self
    }

    /// Adds header fields, each of the form `Name: value`.
    pub fn fields(mut self, fields: &[&str]) -> Self {
        self.fields
            .extend(fields.iter().copied().map(str::to_owned));
        self
    }

    /// Sets the body, and with it the `Content-Length` field.
    pub fn body(mut self, body: &str) -> Self {
        self.body = Some(body.to_owned());
        self
    }

    /// Sets the time to wait for the connection and for each read, instead of [`TEST_TIMEOUT`]. It
    /// does not apply to a stream that the caller provides.
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    /// Sends the request to a loopback port and reads the whole response.
    ///
    /// # Errors
    ///
    /// Fails if there is no response.
    pub fn send(&self, port: u16) -> anyhow::Result<HttpResponse> {
        self.send_to((Ipv4Addr::LOCALHOST, port).into())
    }

    /// Sends the request to `address` and reads the whole response.
    ///
    /// # Errors
    ///
    /// Fails if there is no response.
    pub fn send_to(&self, address: SocketAddr) -> anyhow::Result<HttpResponse> {
        self.send_over(self.connect(address)?)
    }

    /// Sends the request over a connected stream, such as a Unix socket, and reads the whole
    /// response.
    ///
    /// # Errors
    ///
    /// Fails if there is no response.
    pub fn send_over(&self, stream: impl Read + Write) -> anyhow::Result<HttpResponse> {
        let (mut response, mut body) = self.open_over(stream)?;
        body.read_to_end(&mut response.body)?;
        Ok(response)
    }

    /// Sends the request to `address` and reads only the head of the response. Returns the head and
    /// a reader of the body, which may be an endless stream of events.
    ///
    /// # Errors
    ///
    /// Fails if there is no response.
    pub fn open(
        &self,
        address: SocketAddr,
    ) -> anyhow::Result<(HttpResponse, BufReader<TcpStream>)> {
        self.open_over(self.connect(address)?)
    }

    /// Like [`Self::open`], over a connected stream.
    ///
    /// # Errors
    ///
    /// Fails if there is no response.
    pub fn open_over<S: Read + Write>(
        &self,
        mut stream: S,
    ) -> anyhow::Result<(HttpResponse, BufReader<S>)> {
        stream.write_all(self.encode().as_bytes())?;
        let mut reader = BufReader::new(stream);
        Ok((HttpResponse::read_head(&mut reader)?, reader))
    }

    fn connect(&self, address: SocketAddr) -> anyhow::Result<TcpStream> {
        let stream = TcpStream::connect_timeout(&address, self.timeout)?;
        stream.set_read_timeout(Some(self.timeout))?;
        Ok(stream)
    }

    fn encode(&self) -> String {
        let mut lines = vec![
            format!("{} {} HTTP/1.0", self.method, self.path),
            format!("Host: {}", self.host),
        ];
        lines.extend_from_slice(&self.fields);
        if let Some(body) = &self.body {
            lines.push(format!("Content-Length: {}", body.len()));
        }
        lines.extend([String::new(), self.body.clone().unwrap_or_default()]);
        lines.join("\r\n")
    }
}

/// An HTTP response.
#[derive(Clone, Debug)]
pub struct HttpResponse {
    /// The status code.
    pub status: u16,
    /// The header fields, with lowercase names.
    pub fields: Vec<(String, String)>,
    /// The body.
    pub body: Vec<u8>,
}

impl HttpResponse {
    /// Returns the value of a header field. `name` must be lowercase.
    pub fn field(&self, name: &str) -> Option<&str> {
        self.fields
            .iter()
            .find(|(field, _)| field == name)
            .map(|(_, value)| value.as_str())
    }

    /// Returns the body of a response with the status 200.
    ///
    /// # Errors
    ///
    /// Fails if the status is another, or if the body is not UTF-8.
    pub fn success(self) -> anyhow::Result<String> {
        let body = String::from_utf8(self.body)?;
        ensure!(self.status == 200, "HTTP status {}: {body}", self.status);
        Ok(body)
    }

    fn read_head(reader: &mut BufReader<impl Read>) -> anyhow::Result<Self> {
        let mut lines = reader.lines();
        let first = lines.next().context("no response")??;
        let status = first.split(' ').nth(1).and_then(|code| code.parse().ok());
        let mut response = Self {
            status: status.with_context(|| format!("no status in {first:?}"))?,
            fields: Vec::new(),
            body: Vec::new(),
        };
        loop {
            let line = lines.next().context("the head is incomplete")??;
            if line.is_empty() {
                return Ok(response);
            }
            let (name, value) = line
                .split_once(':')
                .with_context(|| format!("not a header field: {line:?}"))?;
            let field = (name.to_ascii_lowercase(), value.trim().to_owned());
            response.fields.push(field);
        }
    }
}
