use tokio::task::yield_now;
use tokio_util::task::TaskTracker;

use super::*;
use crate::upstream::stream::activity::SILENCE_TIMEOUT;
use crate::upstream::stream::connection::PipelinedConnection;
use crate::upstream::stream::dial::DialedStream;
use crate::upstream::stream::prompt_ack::AckRequest;

type TcpPool = ConnectionPool<PipelinedConnection>;

#[tokio::test]
async fn queries_share_a_connection_until_it_is_full() {
    let connections = connections(None, 0);
    for _ in 0..2 * PipelinedConnection::DEPTH {
        wait_on(&connections).await;
    }
    assert_eq!(connections.state.lock().active.len(), 2);
}

#[tokio::test]
async fn an_upstream_that_closes_after_one_response_gets_one_query_per_connection() {
    let connections = connections(None, 0);
    connections.state.lock().capacity = Some(1);
    for _ in 0..3 {
        wait_on(&connections).await;
    }
    assert_eq!(connections.state.lock().active.len(), 3);
    let reused = Arc::clone(&connections.state.lock().active[0]);
    for _ in 0..2 {
        reused.activity.on_response(None, Instant::now());
    }
    connections.add(open());
    for _ in 0..3 {
        wait_on(&connections).await;
    }
    assert_eq!(connections.state.lock().active.len(), 4);
}

#[tokio::test]
async fn a_blocked_query_gets_an_idle_or_new_connection_within_the_limit() {
    let connections = connections(None, 0);
    let now = Instant::now();
    connections.add(open());
    let idle = connections.choose_idle_or_new(now, || panic!("one is idle"));
    hold(idle.unwrap().connection).await;
    for count in 1..MAX_CONNECTIONS {
        assert_eq!(connections.state.lock().active.len(), count);
        let connection = connections
            .choose_idle_or_new(now, open)
            .unwrap()
            .connection;
        hold(connection).await;
    }
    assert!(
        connections
            .choose_idle_or_new(now, || panic!("too many"))
            .is_none()
    );
}

#[tokio::test]
async fn a_blocked_query_gets_the_youngest_idle_connection() {
    let connections = connections(None, 0);
    let youngest = open();
    connections.add(open());
    connections.add(Arc::clone(&youngest));
    let chosen = connections.choose_idle_or_new(Instant::now(), || panic!("two are idle"));
    assert!(Arc::ptr_eq(&chosen.unwrap().connection, &youngest));
}

#[tokio::test(start_paused = true)]
async fn an_old_connection_gets_no_more_queries() {
    let connections = connections(Some(Duration::from_millis(500)), 0);
    wait_on(&connections).await;
    tokio::time::advance(Duration::from_millis(400)).await;
    assert!(
        connections
            .choose(Instant::now(), || panic!("another"))
            .reused
    );
    tokio::time::advance(Duration::from_millis(200)).await;
    let chosen = connections.choose(Instant::now(), open);
    assert!(!chosen.reused);
}

#[tokio::test]
async fn no_more_connections_stay_idle_than_allowed() {
    let connections = connections(None, 1);
    for _ in 0..3 {
        connections.add(open());
    }
    connections.drop_surplus(Instant::now());
    assert_eq!(connections.state.lock().active.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_surplus_connection_is_opened_again_only_after_a_pause() {
    let connections = connections(None, 0);
    for _ in 0..PipelinedConnection::DEPTH {
        wait_on(&connections).await;
    }
    let now = Instant::now();
    let surplus = connections.choose(now, open).connection;
    surplus.activity.retire();
    assert!(connections.record_loss(&surplus, now));

    assert!(connections.choose(now, || panic!("at once")).reused);
    let other = connections.choose_idle_or_new(now, || panic!("at once"));
    assert!(other.is_none());
    let pool = connections.state.lock();
    assert_eq!(pool.max_connections(now + SURPLUS_PAUSE), MAX_CONNECTIONS);
}

#[tokio::test(start_paused = true)]
async fn a_connection_that_was_taken_for_silent_is_used_again_if_its_replacement_is_closed() {
    let connections = connections(None, 0);
    let slow = connections.choose(Instant::now(), open).connection;
    slow.activity.on_response(None, Instant::now());
    tokio::time::advance(MIN_SILENCE).await;
    let now = Instant::now();
    assert!(connections.remove_silent(MIN_SILENCE, now));
    let replacement = connections.choose(now, open).connection;
    replacement.activity.retire();
    assert!(connections.record_loss(&replacement, now));

    assert!(!connections.remove_silent(MIN_SILENCE, now));
    let chosen = connections.choose(now, || panic!("at once"));
    assert!(Arc::ptr_eq(&chosen.connection, &slow));
}

#[tokio::test(start_paused = true)]
async fn a_connection_that_the_upstream_never_accepts_is_surplus_too() {
    let connections = connections(None, 0);
    let working = open();
    connections.add(Arc::clone(&working));
    let (unaccepted, _driver) =
        PipelinedConnection::new(std::future::pending(), connections.limits);
    let unaccepted = Arc::new(unaccepted);
    connections.add(Arc::clone(&unaccepted));
    hold(unaccepted).await;
    tokio::time::advance(SILENCE_TIMEOUT).await;
    let now = Instant::now();
    working.activity.on_response(None, now);
    connections.choose(now, || panic!("one is idle"));
    assert_eq!(connections.state.lock().max_connections(now), 1);
}

#[tokio::test(start_paused = true)]
async fn a_newer_connection_that_has_not_responded_is_no_progress() {
    let connections = connections(None, 0);
    let lost = open();
    connections.add(Arc::clone(&lost));
    connections.add(open());
    lost.activity.retire();
    assert!(!connections.record_loss(&lost, Instant::now()));
}

/// Creates a pool whose connections expire after 10 s.
fn connections(max_age: Option<Duration>, max_idle: usize) -> TcpPool {
    ConnectionPool::new(ConnectionLimits {
        expire: Duration::from_secs(10),
        max_age,
        max_idle,
    })
}

/// Adds a query that never gets a response to the pool.
async fn wait_on(connections: &TcpPool) {
    let chosen = connections.choose(Instant::now(), || open_with(connections.limits));
    hold(chosen.connection).await;
}

/// Adds a query that never gets a response to `connection`.
async fn hold(connection: Arc<PipelinedConnection>) {
    TaskTracker::new().spawn(async move {
        let frame = |id: u16| [&[0, 2][..], &id.to_be_bytes()].concat();
        connection.query(frame).await.ok();
    });
    yield_now().await;
    yield_now().await;
}

/// Opens a connection to a peer that never responds.
fn open() -> Arc<PipelinedConnection> {
    open_with(connections(None, 0).limits)
}

fn open_with(limits: ConnectionLimits) -> Arc<PipelinedConnection> {
    let dialed = async {
        let (near, far) = tokio::io::duplex(64 * 1024);
        TaskTracker::new().spawn(async move {
            let _far = far;
            std::future::pending::<()>().await;
        });
        Ok(DialedStream {
            stream: Box::new(near),
            local: None,
            ack: AckRequest::default(),
        })
    };
    let (connection, driver) = PipelinedConnection::new(dialed, limits);
    TaskTracker::new().spawn(driver);
    Arc::new(connection)
}
