//! Tests of the backlog against a model of the kernel.

use std::net::Ipv4Addr;
use std::ops::Range;

use super::*;
use crate::clock::now;

/// The default size of a send buffer, and what a small datagram occupies of it.
const CAPACITY: usize = 212_992;
const CHARGE: usize = 832;

const LAPTOP: u32 = 1_000_000;

#[test]
fn an_unreachable_client_occupies_one_datagram_of_the_send_buffer() {
    let mut host = Host::new();

    for _ in 0..1000 {
        host.respond_to_each(0..10);
    }

    assert_eq!(host.kernel.unsent(), 10 * CHARGE);
    assert!(host.backlog.size <= MAX_SIZE);
    assert_eq!(host.kernel.dropped.len() + host.waiting(), 10 * 999);
}

#[test]
fn any_number_of_unreachable_clients_leaves_room_for_the_others() {
    let mut host = Host::new();

    host.respond_to_each(0..2000);

    assert!(host.kernel.unsent() <= CAPACITY / 6 * 5 + CHARGE);
    assert_eq!(host.backlog.queues.len(), MAX_QUEUES);
}

#[test]
fn clients_that_have_failed_leave_room_for_a_new_one() {
    let mut host = Host::new();
    for client in 0..1000 {
        host.kernel.set(client, NeighborState::Failed);
    }
    host.respond_to_each(0..1000);

    host.respond(LAPTOP);
    host.kernel.set(LAPTOP, NeighborState::Resolved);

    assert_eq!(host.kernel.delivered, 1);
}

#[test]
fn a_burst_at_first_contact_arrives_whole_beside_a_flood() {
    let mut host = Host::new();
    for _ in 0..200 {
        host.respond(LAPTOP);
        for _ in 0..50 {
            host.respond(0);
        }
    }

    host.kernel.set(LAPTOP, NeighborState::Resolved);
    host.poll_after(Duration::ZERO);

    assert_eq!(host.kernel.delivered, 200);
}

#[test]
fn a_client_that_comes_back_is_answered_at_once() {
    let mut host = Host::new();
    host.respond(LAPTOP);
    host.respond(LAPTOP);
    host.kernel.set(LAPTOP, NeighborState::Resolved);
    let before = host.kernel.delivered;

    host.respond(LAPTOP);

    assert_eq!(host.kernel.delivered, before + 1);
}

#[test]
fn the_kernel_is_made_to_ask_again_after_it_has_given_up() {
    let mut host = Host::new();
    for _ in 0..5 {
        host.respond(0);
    }
    host.kernel.set(0, NeighborState::Failed);

    host.poll_after(Duration::ZERO);

    assert_eq!(host.kernel.state(hop(0)), NeighborState::Incomplete);
    assert_eq!(host.waiting(), 3);
}

#[test]
fn datagrams_that_expire_are_counted() {
    let mut host = Host::new();
    for _ in 0..5 {
        host.respond(0);
    }

    host.poll_after(MAX_WAIT);

    let failure = SendFailure::Unresolved(hop(0).address);
    assert_eq!(host.kernel.dropped, [failure; 4]);
    assert!(host.backlog.is_empty() && host.backlog.size == 0);
}

#[test]
fn a_busy_link_delays_no_datagram_and_costs_few_lookups() {
    let mut host = Host::new();
    host.kernel.on_link = CAPACITY - CHARGE;
    for client in 0..5000 {
        host.kernel.set(client, NeighborState::Resolved);
    }

    for _ in 0..4 {
        host.respond_to_each(0..5000);
    }

    assert_eq!(host.kernel.delivered, 20_000);
    assert_eq!(host.kernel.lookups, MAX_REACHABLE);
}

#[test]
fn a_client_that_was_just_reachable_cannot_fill_the_buffer() {
    let mut host = Host::new();
    host.kernel.set(0, NeighborState::Resolved);
    host.respond(0);
    host.kernel.set(0, NeighborState::Failed);

    for _ in 0..1000 {
        host.respond(0);
    }

    assert!(host.kernel.unsent() <= CAPACITY / 12 + CHARGE);
}

struct Host {
    backlog: Backlog,
    kernel: ModelKernel,
    now: Instant,
}

#[derive(Default)]
struct ModelKernel {
    states: HashMap<NextHop, NeighborState>,
    /// The number of datagrams that wait for each neighbor.
    queued: HashMap<NextHop, usize>,
    /// The octets that wait for a busy link.
    on_link: usize,
    delivered: usize,
    dropped: Vec<SendFailure>,
    lookups: usize,
}

impl Host {
    fn new() -> Self {
        let now = now();
        Self {
            backlog: Backlog::new(CAPACITY, now),
            kernel: ModelKernel::default(),
            now,
        }
    }

    fn respond(&mut self, client: u32) {
        let datagram = Datagram {
            octets: &[0; 60],
            peer: SocketAddr::new(hop(client).address, 53),
            local: None,
        };
        let kernel = &mut self.kernel;
        let unsent = kernel.unsent();
        if !self.backlog.offer(datagram, unsent, self.now, kernel) {
            kernel.send(datagram);
        }
    }

    fn respond_to_each(&mut self, clients: Range<u32>) {
        for client in clients {
            self.respond(client);
        }
    }

    fn poll_after(&mut self, time: Duration) {
        self.now += time;
        self.backlog.poll(self.now, &mut self.kernel);
    }

    fn waiting(&self) -> usize {
        self.backlog
            .queues
            .values()
            .map(|queue| queue.datagrams.len())
            .sum()
    }
}

impl ModelKernel {
    fn set(&mut self, client: u32, state: NeighborState) {
        self.states.insert(hop(client), state);
        let queued = self.queued.remove(&hop(client)).unwrap_or_default();
        if state == NeighborState::Resolved {
            self.delivered += queued;
        }
    }
}

impl Kernel for ModelKernel {
    fn next_hop(&mut self, datagram: Datagram<'_>) -> Option<NextHop> {
        self.lookups += 1;
        Some(direct_hop(datagram.peer.ip()))
    }

    fn state(&mut self, hop: NextHop) -> NeighborState {
        *self.states.get(&hop).unwrap_or(&NeighborState::Absent)
    }

    fn unsent(&self) -> usize {
        self.on_link + self.queued.values().sum::<usize>() * CHARGE
    }

    fn send(&mut self, datagram: Datagram<'_>) {
        assert!(self.unsent() < CAPACITY, "the send buffer is full");
        let hop = direct_hop(datagram.peer.ip());
        if self.state(hop) == NeighborState::Resolved {
            self.delivered += 1;
        } else {
            self.states.insert(hop, NeighborState::Incomplete);
            *self.queued.entry(hop).or_default() += 1;
        }
    }

    fn on_dropped(&mut self, _peer: SocketAddr, failure: SendFailure) {
        self.dropped.push(failure);
    }
}

fn hop(client: u32) -> NextHop {
    direct_hop(Ipv4Addr::from_bits(client).into())
}

fn direct_hop(address: IpAddr) -> NextHop {
    NextHop {
        interface: 2,
        address,
    }
}
