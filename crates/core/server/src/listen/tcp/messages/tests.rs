use std::sync::atomic::Ordering;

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
