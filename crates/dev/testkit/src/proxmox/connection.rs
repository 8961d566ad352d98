//! Serves one connection to a node of a fake Proxmox cluster.

use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use tokio_rustls::rustls::{ServerConnection, StreamOwned};

use super::routes::{NodeView, Reply};
use super::{ProxmoxRequest, SharedCluster};

const IDLE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_REQUESTS: usize = 100;
/// The first byte of a TLS handshake.
const HANDSHAKE: u8 = 22;

/// Serves requests until the first error. The connection always ends without `close_notify`.
pub(super) fn serve(mut stream: TcpStream, node: &str, shared: &SharedCluster) -> io::Result<()> {
    let mut state = shared.state.lock();
    state.connections += 1;
    let Some(local) = state.nodes.get(node).filter(|local| local.answers()) else {
        return Ok(());
    };
    let tls = Arc::clone(&local.certificate.tls);
    let listener = local.listener;
    drop(state);

    stream.set_nodelay(true)?;
    let mut first = [0];
    stream.peek(&mut first)?;
    if first != [HANDSHAKE] {
        read_head(&mut BufReader::new(&stream));
        let location = format!("Location: https://{listener}/");
        return write!(
            stream,
            "HTTP/1.1 301 Moved Permanently\r\n{location}\r\n\r\nUse HTTPS."
        );
    }

    let connection = ServerConnection::new(tls).map_err(io::Error::other)?;
    let mut stream = BufReader::new(StreamOwned::new(connection, stream));
    for _ in 0..MAX_REQUESTS {
        let head = read_head(&mut stream);
        let Some((line, _version)) = head.first().and_then(|line| line.rsplit_once(' ')) else {
            break;
        };
        let authorization = head.iter().find_map(|field| {
            let (name, value) = field.split_once(": ")?;
            name.eq_ignore_ascii_case("authorization").then_some(value)
        });
        let line = line.replacen(" /api2/json/", " /", 1);
        let reply = answer(&line, authorization, node, shared);

        let stream = stream.get_mut();
        stream.write_all(encode(&reply).as_bytes())?;
        stream.flush()?;
        if reply.status != 200 {
            break;
        }
        stream.sock.set_read_timeout(Some(IDLE_TIMEOUT))?;
    }
    Ok(())
}

fn read_head(stream: &mut BufReader<impl io::Read>) -> Vec<String> {
    stream
        .lines()
        .map_while(Result::ok)
        .take_while(|line| !line.is_empty())
        .collect()
}

/// Records a request, and returns its reply once that is due.
fn answer(line: &str, authorization: Option<&str>, node: &str, shared: &SharedCluster) -> Reply {
    let mut state = shared.state.lock();
    state.requests.push(ProxmoxRequest {
        node: node.to_owned(),
        line: line.to_owned(),
    });
    let view = NodeView {
        cluster: &state,
        local: node,
    };
    let reply = view.reply(line, authorization);

    let agents = usize::from(line.contains("/agent/"));
    state.agent_requests += agents;
    state.most_agent_requests = state.most_agent_requests.max(state.agent_requests);
    let delay = reply.delay.unwrap_or(state.delays.reply);
    if !delay.is_zero() {
        shared
            .stopped
            .wait_while_for(&mut state, |state| !state.is_stopped, delay);
    }
    state.agent_requests -= agents;
    reply
}

fn encode(reply: &Reply) -> String {
    let mut lines = vec![format!("HTTP/1.1 {} {}", reply.status, reply.reason)];
    if reply.is_privileged || reply.status != 200 {
        lines.push("Connection: close".to_owned());
    }
    if reply.status == 200 {
        lines.push("Connection: Keep-Alive".to_owned());
    }
    // An error without a body has no length either.
    if let Some(body) = &reply.body {
        lines.push(format!("Content-Length: {}", body.len()));
        lines.push("Content-Type: application/json;charset=UTF-8".to_owned());
    }
    let body = reply.body.as_deref().unwrap_or_default();
    format!("{}\r\n\r\n{body}", lines.join("\r\n"))
}
