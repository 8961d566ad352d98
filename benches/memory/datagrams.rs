//! UDP loads: queries for unique names, and for names whose upstreams never answer.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::thread;
use std::time::Duration;

use anyhow::Context as _;
use portolan_testkit::wait::{clock, pause};

use super::client::{address, datagrams_from, receive};
use super::question::QueryKind;
use super::tally::OutcomeCounts;

/// The number of concurrent clients.
const CLIENTS: u8 = 8;

/// The number of queries in flight per client.
const WINDOW: u32 = 32;

/// The timeout of one attempt. Queries are retried because datagrams are lost when socket buffers
/// overflow.
const ATTEMPT: Duration = Duration::from_millis(1_500);
const ATTEMPTS: usize = 4;

/// The timeout for a query to a silent upstream. The server gives up after 3 s.
const SILENCE: Duration = Duration::from_secs(6);

/// Queries each of the names in `numbers` once.
pub(crate) fn once(server: SocketAddr, numbers: Range<u32>) -> anyhow::Result<OutcomeCounts> {
    share(numbers, |client, numbers| {
        let mut tally = OutcomeCounts::default();
        for start in numbers.clone().step_by(usize::try_from(WINDOW)?) {
            let end = (start + WINDOW).min(numbers.end);
            tally += window(server, client, start..end)?;
        }
        Ok(tally)
    })
}

/// Sends queries for all `numbers` at once, and retries the unanswered ones.
fn window(server: SocketAddr, client: u8, numbers: Range<u32>) -> anyhow::Result<OutcomeCounts> {
    let socket = datagrams_from(address(client), server, ATTEMPT / 10)?;
    let mut left: BTreeMap<u16, u32> = (0..).zip(numbers).collect();
    let mut tally = OutcomeCounts::default();
    let mut buffer = [0; 512];
    for _ in 0..ATTEMPTS {
        for (&id, &number) in &left {
            socket.send(&QueryKind::Once.query(id, number))?;
        }
        let deadline = clock() + ATTEMPT;
        while !left.is_empty()
            && let Some((id, response)) =
                receive(&socket, &mut buffer, deadline, |id| left.contains_key(&id))
        {
            let number = left.remove(&id).context("an id that is wanted")?;
            tally.add(QueryKind::Once.classify(number, response));
        }
        if left.is_empty() {
            break;
        }
    }
    tally.lost += left.len();
    Ok(tally)
}

/// Queries names whose upstreams never answer, all at once, and waits for each SERVFAIL.
pub(crate) fn silent(server: SocketAddr, numbers: Range<u32>) -> anyhow::Result<OutcomeCounts> {
    share(numbers, |client, numbers| {
        let socket = datagrams_from(address(client), server, Duration::from_millis(100))?;
        let asking = socket.try_clone()?;
        let mut left: BTreeMap<u16, u32> = (0..).zip(numbers).collect();
        let queries: Vec<Vec<u8>> = left
            .iter()
            .map(|(id, number)| QueryKind::Silent.query(*id, *number))
            .collect();
        thread::scope(|scope| {
            scope.spawn(move || {
                for (position, query) in queries.iter().enumerate() {
                    drop(asking.send(query));
                    // Pause so that the socket buffers do not overflow.
                    if position % 32 == 31 {
                        pause(Duration::from_millis(4));
                    }
                }
            });
            let mut tally = OutcomeCounts::default();
            let mut buffer = [0; 512];
            let deadline = clock() + SILENCE;
            while !left.is_empty()
                && let Some((id, response)) =
                    receive(&socket, &mut buffer, deadline, |id| left.contains_key(&id))
            {
                let number = left.remove(&id).context("an id that is wanted")?;
                tally.add(QueryKind::Silent.classify(number, response));
            }
            tally.lost += left.len();
            Ok(tally)
        })
    })
}

/// Splits `numbers` among the client threads and sums their results.
fn share(
    numbers: Range<u32>,
    ask: impl Fn(u8, Range<u32>) -> anyhow::Result<OutcomeCounts> + Sync,
) -> anyhow::Result<OutcomeCounts> {
    let part = (numbers.end - numbers.start).div_ceil(u32::from(CLIENTS));
    let part_of = |client: u8| {
        let start = (numbers.start + u32::from(client) * part).min(numbers.end);
        start..(start + part).min(numbers.end)
    };
    thread::scope(|scope| {
        let ask = &ask;
        let threads: Vec<_> = (0..CLIENTS)
            .map(|client| {
                let numbers = part_of(client);
                scope.spawn(move || ask(client + 1, numbers))
            })
            .collect();
        let mut tally = OutcomeCounts::default();
        for thread in threads {
            tally += thread.join().ok().context("a client")??;
        }
        Ok(tally)
    })
}
