//! A minimal HTTP client for the admin endpoints.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, SocketAddr, TcpStream};

use anyhow::Context as _;
use portolan_testkit::wait::TEST_TIMEOUT;

/// A parsed HTTP response.
#[derive(Clone, Debug)]
pub(crate) struct HttpResponse {
    pub(crate) status: u16,
    /// The header fields, with lowercase names.
    pub(crate) fields: Vec<(String, String)>,
    pub(crate) body: Vec<u8>,
}

impl HttpResponse {
    /// Returns the value of a header field. `name` must be lowercase.
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        let found = self.fields.iter().find(|(field, _)| field == name);
        found.map(|(_, value)| value.as_str())
    }
}

/// Sends a GET request to a loopback port and returns the status and body.
pub(crate) fn get(port: u16, path: &str) -> anyhow::Result<(u16, String)> {
    let answer = request(port, "GET", path, &[])?;
    Ok((answer.status, String::from_utf8(answer.body)?))
}

/// Sends a request with additional header `fields`.
pub(crate) fn request(
    port: u16,
    method: &str,
    path: &str,
    fields: &[&str],
) -> anyhow::Result<HttpResponse> {
    request_with_host(port, "localhost", method, path, fields)
}

/// Sends a request with `host` as the `Host` header. It uses HTTP/1.0, so the body ends when
/// the connection closes.
pub(crate) fn request_with_host(
    port: u16,
    host: &str,
    method: &str,
    path: &str,
    fields: &[&str],
) -> anyhow::Result<HttpResponse> {
    exchange(port, host, method, path, fields, "")
}

/// Submits a form, whose fields are already encoded in `form`.
pub(crate) fn post_form(
    port: u16,
    path: &str,
    fields: &[&str],
    form: &str,
) -> anyhow::Result<HttpResponse> {
    let length = format!("Content-Length: {}", form.len());
    let kind = "Content-Type: application/x-www-form-urlencoded";
    let fields = [fields, &[&length, kind]].concat();
    exchange(port, "localhost", "POST", path, &fields, form)
}

/// Sends a request with a body.
pub(crate) fn send(
    port: u16,
    method: &str,
    path: &str,
    fields: &[&str],
    body: &str,
) -> anyhow::Result<HttpResponse> {
    let length = format!("Content-Length: {}", body.len());
    let fields = [fields, &[&length]].concat();
    exchange(port, "localhost", method, path, &fields, body)
}

fn exchange(
    port: u16,
    host: &str,
    method: &str,
    path: &str,
    fields: &[&str],
    body: &str,
) -> anyhow::Result<HttpResponse> {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let mut stream = TcpStream::connect_timeout(&address, TEST_TIMEOUT)?;
    stream.set_read_timeout(Some(TEST_TIMEOUT))?;
    let fields: String = fields.iter().map(|field| format!("{field}\r\n")).collect();
    let request = format!("{method} {path} HTTP/1.0\r\nHost: {host}\r\n{fields}\r\n{body}");
    stream.write_all(request.as_bytes())?;
    let mut octets = Vec::new();
    stream.read_to_end(&mut octets)?;
    let end = octets
        .windows(4)
        .position(|four| four == b"\r\n\r\n")
        .context("no head")?;
    let body = octets.split_off(end + 4);
    let head = String::from_utf8(octets)?;
    let status = head.split(' ').nth(1).context("no status")?.parse()?;
    let fields = head.lines().skip(1).filter_map(|line| {
        let (name, value) = line.split_once(':')?;
        Some((name.to_ascii_lowercase(), value.trim().to_owned()))
    });
    Ok(HttpResponse {
        status,
        fields: fields.collect(),
        body,
    })
}
