//! Fuzzes DNS-over-HTTPS requests: each is rejected, or its message is checked like any other
//! query.

#![no_main]

#[path = "../checks/query.rs"]
mod query;
#[path = "../../crates/core/server/src/listen/https/request.rs"]
mod request;

use std::net::Ipv4Addr;

use hyper::{Request, StatusCode};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|octets: &[u8]| {
    let Some((head, body)) = parse(octets).map(Request::into_parts) else {
        return;
    };
    if let Err(status) = request::forwarded_for(&head.headers) {
        assert!(status.is_client_error());
    }
    if request::wrong_path(&head, Ipv4Addr::LOCALHOST.into()).is_some() {
        assert_eq!(request::message(&head), Err(StatusCode::NOT_FOUND));
    }
    match request::message(&head) {
        Ok(message) => query::check(message.as_deref().unwrap_or(body)),
        Err(status) => assert!(status.is_client_error()),
    }
});

/// Parses an HTTP/1.1 request with the parser that hyper uses.
fn parse(octets: &[u8]) -> Option<Request<&[u8]>> {
    let mut headers = [httparse::EMPTY_HEADER; 16];
    let mut parsed = httparse::Request::new(&mut headers);
    let httparse::Status::Complete(length) = parsed.parse(octets).ok()? else {
        return None;
    };
    let mut request = Request::builder().method(parsed.method?).uri(parsed.path?);
    for header in parsed.headers {
        request = request.header(header.name, header.value);
    }
    request.body(&octets[length..]).ok()
}
