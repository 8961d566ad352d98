use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::io::AsyncWriteExt as _;
use tokio::net::tcp::OwnedReadHalf;
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

use super::*;
use crate::clock::now;
use crate::listen::connections::{BufferedByteCounters, ConnectionBufferKind, ConnectionRegistry};
use crate::{ClientLimits, testing};

#[tokio::test]
async fn messages_are_split_however_the_bytes_arrive() {
    let (mut frames, mut client) = pair().await;
    let idle = Duration::from_secs(5);
    let read = Duration::from_secs(5);
    let framed = [b"\0\x03abc".as_slice(), b"\0\0", b"\0\x01d"].concat();
    let sending = async {
        for octet in &framed {
            client.write_all(&[*octet]).await.unwrap();
            tokio::task::yield_now().await;
        }
        client.write_all(&framed).await.unwrap();
        client.shutdown().await.unwrap();
    };
    let receiving = async {
        for expected in [b"abc".as_slice(), b"", b"d", b"abc", b"", b"d"] {
            assert_eq!(frames.next(idle, read).await.unwrap(), expected);
        }
        let error = frames.next(idle, read).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
    };
    tokio::join!(sending, receiving);
}

#[tokio::test]
async fn a_truncated_message_is_an_error() {
    let (mut frames, mut client) = pair().await;
    client.write_all(b"\0\x05ab").await.unwrap();
    drop(client);
    let error = frames
        .next(Duration::from_secs(5), Duration::from_secs(5))
        .await
        .unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::UnexpectedEof);
}

#[tokio::test]
async fn idle_and_read_timeouts_are_separate() {
    let (mut frames, mut client) = pair().await;
    let short = Duration::from_millis(30);
    let long = Duration::from_mins(1);
    let error = frames.next(short, long).await.unwrap_err();
    assert_eq!(
        (error.kind(), frames.buffer.len()),
        (io::ErrorKind::TimedOut, 0)
    );

    client.write_all(b"\0").await.unwrap();
    let error = frames.next(long, short).await.unwrap_err();
    assert_eq!(
        (error.kind(), frames.buffer.len()),
        (io::ErrorKind::TimedOut, 1)
    );
}

#[tokio::test]
async fn reading_a_message_is_cancel_safe() {
    let (mut frames, mut client) = pair().await;
    let idle = Duration::from_secs(5);
    let read = Duration::from_secs(5);
    client.write_all(b"\0\x02a").await.unwrap();
    let given_up = timeout(Duration::from_millis(50), frames.next(idle, read)).await;
    assert!(given_up.is_err());
    client.write_all(b"b").await.unwrap();
    assert_eq!(frames.next(idle, read).await.unwrap(), b"ab");
}

#[tokio::test]
async fn the_buffer_grows_only_as_data_arrives() {
    let connections = connections(ClientLimits::default());
    let buffered = Arc::<BufferedByteCounters>::default();
    let reservation =
        BufferReservation::new(ConnectionBufferKind::Unfinished, &buffered, &connections);
    let (mut frames, mut client) = connect(reservation).await;
    let long = Duration::from_secs(5);
    let given_up = async |frames: &mut FrameReader<OwnedReadHalf>| {
        let wait = Duration::from_millis(100);
        let next = timeout(wait, frames.next(long, long)).await;
        next.unwrap_err();
    };
    // The client announces the maximum length but sends almost nothing.
    client.write_all(&[255, 255, 1, 2, 3]).await.unwrap();
    given_up(&mut frames).await;
    assert_eq!(frames.buffer.capacity(), SMALL_BUFFER_SIZE);
    assert_eq!(
        buffered
            .counter(ConnectionBufferKind::Unfinished)
            .load(Ordering::Relaxed),
        0
    );
    client.write_all(&[0; 32_000]).await.unwrap();
    given_up(&mut frames).await;
    let capacity = frames.buffer.capacity();
    assert!(
        (32_005..=32_005 + MAX_BUFFER_GROWTH).contains(&capacity),
        "{capacity}"
    );
    assert_eq!(
        buffered
            .counter(ConnectionBufferKind::Unfinished)
            .load(Ordering::Relaxed),
        capacity
    );

    // Returning the message releases its buffer, even though another message follows.
    let rest = vec![0; 65_535 - 32_003];
    let (sent, message) = tokio::join!(client.write_all(&rest), frames.next(long, long));
    sent.unwrap();
    assert_eq!(message.unwrap().len(), 65_535);
    assert!(frames.buffer.capacity() <= SMALL_BUFFER_SIZE);
    assert_eq!(
        buffered
            .counter(ConnectionBufferKind::Unfinished)
            .load(Ordering::Relaxed),
        0
    );
    assert_eq!(
        connections
            .buffered
            .counter(ConnectionBufferKind::Unfinished)
            .load(Ordering::Relaxed),
        0
    );
    client.write_all(b"\0\x02ab").await.unwrap();
    assert_eq!(frames.next(long, long).await.unwrap(), b"ab");
}

#[tokio::test]
async fn the_connection_with_the_largest_partial_message_is_evicted() {
    let connections = connections(ClientLimits {
        unfinished: 40_000,
        ..ClientLimits::default()
    });
    let long = Duration::from_secs(5);
    let mut open = Vec::new();
    for (length, position) in [(100, 0), (10_000, 1), (30_000, 2), (8_000, 3)] {
        let buffered = Arc::<BufferedByteCounters>::default();
        let close = CancellationToken::new();
        connections.add(
            [192, 0, 2, 1].into(),
            Arc::clone(&buffered),
            close.clone(),
            now(),
        );
        let reservation =
            BufferReservation::new(ConnectionBufferKind::Unfinished, &buffered, &connections);
        let (mut frames, mut client) = connect(reservation).await;
        client.write_all(&[255, 255]).await.unwrap();
        client.write_all(&vec![0; length]).await.unwrap();
        let wait = Duration::from_millis(100);
        let next = timeout(wait, frames.next(long, long)).await;
        next.unwrap_err();
        open.push((frames, client, close));
        let closed = open.iter().filter(|(_, _, close)| close.is_cancelled());
        assert_eq!(closed.count(), usize::from(position > 1), "{length} octets");
    }
    let closed: Vec<bool> = open.iter().map(|(_, _, c)| c.is_cancelled()).collect();
    assert_eq!(closed, [false, false, true, false]);
    assert_eq!(connections.families.evicted.get(), 1);
}

fn connections(limits: ClientLimits) -> Arc<ConnectionRegistry> {
    let families = testing::shared(testing::table(&[])).families;
    Arc::new(ConnectionRegistry::new(limits, families))
}

/// Returns both ends of a connection: a frame reader and the client's stream.
async fn pair() -> (FrameReader<OwnedReadHalf>, TcpStream) {
    let connections = connections(ClientLimits::default());
    connect(BufferReservation::new(
        ConnectionBufferKind::Unfinished,
        &Arc::default(),
        &connections,
    ))
    .await
}

/// Returns both ends of a connection, with the reader's buffer charged to `reservation`.
async fn connect(reservation: BufferReservation) -> (FrameReader<OwnedReadHalf>, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stream = TcpStream::connect(listener.local_addr().unwrap())
        .await
        .unwrap();
    let (accepted, _) = listener.accept().await.unwrap();
    let (reader, writer) = accepted.into_split();
    // The other half would close the connection when dropped.
    writer.forget();
    (FrameReader::new(reader, reservation), stream)
}
