//! The load generator for QUIC.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use portolan_testkit::wait::{TEST_TIMEOUT, clock};
use quinn::crypto::rustls::QuicClientConfig;
use quinn::{ClientConfig, Connection, Endpoint, NoneTokenStore, RecvStream};
use tokio::time::timeout;

use super::encrypted::{self, CONNECTIONS, SHORTEST};
use super::generator::QueryGenerator;
use super::spec::LoadResults;
use crate::names::ZONE;

/// The most queries on one connection. Knot DNS 3.4 allows 1,024 streams, and never more.
const MAX_STREAMS: usize = 1_000;

/// Like [`encrypted::run_load`], with a stream for each query.
pub(super) fn run_load(
    plain: SocketAddr,
    queries: &mut QueryGenerator,
    length: Duration,
) -> anyhow::Result<LoadResults> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    let load = send_queries(encrypted::address(plain), queries, length.max(SHORTEST));
    runtime.block_on(async { timeout(length + TEST_TIMEOUT, load).await? })
}

async fn send_queries(
    server: SocketAddr,
    queries: &mut QueryGenerator,
    length: Duration,
) -> anyhow::Result<LoadResults> {
    let crypto = QuicClientConfig::try_from(encrypted::client_config(Some("doq"))?)?;
    let mut config = ClientConfig::new(Arc::new(crypto));
    // With the token of an earlier connection, Knot DNS 3.4 sends connection IDs that quinn rejects.
    config.token_store(Arc::new(NoneTokenStore));
    let mut connections = Vec::new();
    for _ in 0..CONNECTIONS {
        let endpoint = Endpoint::client((Ipv4Addr::LOCALHOST, 0).into())?;
        let connection = endpoint.connect_with(config.clone(), server, ZONE)?.await?;
        let response = send(&connection, queries).await?;
        connections.push((connection, response));
    }

    let start = clock();
    let mut counts = LoadResults::default();
    for _ in 1..MAX_STREAMS {
        if start.elapsed() >= length {
            break;
        }
        for (connection, response) in &mut connections {
            let frame = response.read_to_end(1_500).await?;
            counts.add(queries, frame.get(2..).context("an empty response")?);
            *response = send(connection, queries).await?;
        }
    }
    counts.duration = start.elapsed();
    for (connection, _) in &connections {
        connection.close(0_u8.into(), b"");
    }
    // The tasks of the connections have yet to send that.
    tokio::task::yield_now().await;
    Ok(counts)
}

/// Sends the next query with the ID 0 (RFC 9250 §4.2.1), and returns the stream of its response.
async fn send(connection: &Connection, queries: &mut QueryGenerator) -> anyhow::Result<RecvStream> {
    queries.fill_one();
    let query = queries.octets();
    let frame = [
        &u16::try_from(query.len())?.to_be_bytes(),
        &[0, 0],
        &query[2..],
    ]
    .concat();
    let (mut request, response) = connection.open_bi().await?;
    request.write_all(&frame).await?;
    request.finish()?;
    Ok(response)
}
