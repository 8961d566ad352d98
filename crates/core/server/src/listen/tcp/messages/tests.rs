use std::pin::Pin;
use std::sync::atomic::Ordering;
use std::task::{Context, Poll};

use tokio_util::sync::CancellationToken;

use super::*;
use crate::clock::now;
use crate::{ClientLimits, testing};

#[test]
fn the_connection_with_the_most_unsent_bytes_is_evicted() {
    let limits = ClientLimits {
        unsent: 1000,
        ..ClientLimits::default()
    };
    let families = testing::shared(testing::table(&[])).families;
    let connections = Arc::new(ConnectionRegistry::new(limits, families));
    let unsent = connections.buffered.counter(ConnectionBufferKind::Unsent);
    let tokens: Vec<CancellationToken> = (0..3).map(|_| CancellationToken::new()).collect();
    let (senders, mut queues): (
        Vec<ResponseSender>,
        Vec<mpsc::Receiver<Box<QueuedResponse>>>,
    ) = tokens
        .iter()
        .zip(0..)
        .map(|(token, n)| {
            let buffered = Arc::<BufferedByteCounters>::default();
            let client = [192, 0, 2, n].into();
            connections.add(client, Arc::clone(&buffered), token.clone(), now());
            let (responses, queue) = mpsc::channel(10);
            let connections = Arc::clone(&connections);
            let sender = ResponseSender {
                responses,
                buffered,
                connections,
            };
            (sender, queue)
        })
        .unzip();
    let permits = Arc::new(Semaphore::new(100));
    let permit = || Arc::clone(&permits).try_acquire_owned().unwrap();
    let closed = || -> Vec<bool> { tokens.iter().map(CancellationToken::is_cancelled).collect() };
    for (sender, octets) in [(0, 300), (1, 500), (2, 200)] {
        senders[sender].send(&vec![0; octets - 2], false, permit());
    }
    assert_eq!(closed(), [false; 3], "as much as may wait");
    senders[2].send(&[], false, permit());
    assert_eq!(closed(), [false, true, false]);
    // The evicted connection's bytes are about to be released, so they cause no second eviction.
    senders[2].send(&[0; 398], false, permit());
    assert_eq!(closed(), [false, true, false]);
    assert_eq!(unsent.load(Ordering::Relaxed), 1402);
    assert_eq!(connections.families.evicted.get(), 1);

    // Written or dropped responses are no longer charged.
    drop(queues[2].try_recv().unwrap());
    drop(queues.remove(1));
    assert_eq!(unsent.load(Ordering::Relaxed), 702);
    senders[0].send(&[0; 296], false, permit());
    assert_eq!(closed(), [false, true, false]);
    senders[0].send(&[], false, permit());
    assert_eq!(closed(), [true, true, false]);
}

#[tokio::test]
async fn queued_responses_share_a_write_and_survive_a_partial_one() {
    let large = WRITE_BATCH_SIZE;
    for (lengths, capacity, expected) in [
        (&[30, 40, 50][..], usize::MAX, &[126][..]),
        (&[30, 40, 50], 50, &[50, 50, 26]),
        (&[30, large, 50], usize::MAX, &[large + 34, 52]),
    ] {
        let families = testing::shared(testing::table(&[])).families;
        let (responses, queue) = mpsc::channel(10);
        let sender = ResponseSender {
            responses,
            buffered: Arc::default(),
            connections: Arc::new(ConnectionRegistry::new(ClientLimits::default(), families)),
        };
        let permits = Arc::new(Semaphore::new(10));
        let mut sent = Vec::new();
        for (number, length) in (1..).zip(lengths) {
            let response = vec![number; *length];
            let permit = Arc::clone(&permits).try_acquire_owned().unwrap();
            sender.send(&response, false, permit);
            sent.extend(framed(&response));
        }
        drop(sender);

        let mut writer = RecordingWriter {
            capacity,
            writes: Vec::new(),
        };
        write_all(&mut writer, queue, Duration::from_mins(1)).await;
        let written: Vec<_> = writer.writes.iter().map(Vec::len).collect();
        assert_eq!(written, expected);
        assert_eq!(writer.writes.concat(), sent);
        assert_eq!(permits.available_permits(), 10);
    }
}

/// A writer that takes up to `capacity` octets in each write, and keeps them.
struct RecordingWriter {
    capacity: usize,
    writes: Vec<Vec<u8>>,
}

impl AsyncWrite for RecordingWriter {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        octets: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(octets)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let taken: Vec<u8> = slices
            .iter()
            .flat_map(|slice| slice.iter().copied())
            .take(self.capacity)
            .collect();
        let length = taken.len();
        self.writes.push(taken);
        Poll::Ready(Ok(length))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}
