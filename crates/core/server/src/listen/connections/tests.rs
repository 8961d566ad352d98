use std::time::Duration;

use portolan_corefile::key::ServerBlockScheme;

use super::*;
use crate::clock::now;
use crate::testing;

#[test]
fn a_connection_above_the_limit_evicts_the_longest_idle_one() {
    let connections = connections(3, 10);
    let start = now();
    let at = |seconds| start + Duration::from_secs(seconds);
    let tokens: Vec<CancellationToken> = (0..5).map(|_| CancellationToken::new()).collect();
    let numbers: Vec<u64> = (0..3)
        .map(|n| {
            connections.add(
                client(n),
                Arc::default(),
                tokens[usize::from(n)].clone(),
                at(u64::from(n)),
            )
        })
        .collect();
    assert!(!tokens.iter().any(CancellationToken::is_cancelled));

    connections.touch(numbers[0], at(10));
    connections.add(client(3), Arc::default(), tokens[3].clone(), at(11));
    let closed: Vec<bool> = tokens.iter().map(CancellationToken::is_cancelled).collect();
    assert_eq!(closed, [false, true, false, false, false]);
    assert_eq!(connections.families.evicted.get(), 1);
    assert_eq!(connections.families.connections.get(), 3);

    // The evicted connection's task ends later. That must not free a second slot.
    connections.remove(numbers[1]);
    assert_eq!(connections.families.connections.get(), 3);
    connections.remove(numbers[0]);
    connections.add(client(4), Arc::default(), tokens[4].clone(), at(12));
    let closed = tokens.iter().filter(|token| token.is_cancelled()).count();
    assert_eq!(closed, 1);
}

#[test]
fn a_client_with_too_many_connections_loses_its_own() {
    let connections = connections(100, 2);
    let start = now();
    let other = CancellationToken::new();
    connections.add(client(1), Arc::default(), other.clone(), start);
    let own: Vec<CancellationToken> = (0..4).map(|_| CancellationToken::new()).collect();
    for (token, after) in own.iter().zip(1..) {
        connections.add(
            client(2),
            Arc::default(),
            token.clone(),
            start + Duration::from_secs(after),
        );
    }
    let closed: Vec<bool> = own.iter().map(CancellationToken::is_cancelled).collect();
    assert_eq!(closed, [true, true, false, false]);
    assert!(!other.is_cancelled());
}

#[test]
fn a_quic_connection_takes_the_memory_of_several_over_tls() {
    let mut connections = connections(100, 100);
    connections.limits.encrypted_octets = 5 * TLS_OCTETS;
    let open = |scheme| {
        let token = CancellationToken::new();
        let id = connections.add(client(1), Arc::default(), token.clone(), now());
        let listener = ListenAddr {
            ip: None,
            scope: 0,
            port: 853,
            scheme,
        };
        connections.admit(
            id,
            client(1),
            ConnectionQuota {
                listener,
                per_listener: 100,
                is_encrypted: true,
            },
        );
        token
    };
    let over_tls = [ServerBlockScheme::Tls; 5].map(open);
    let closed = || over_tls.iter().filter(|token| token.is_cancelled()).count();
    assert_eq!(closed(), 0);
    open(ServerBlockScheme::Quic);
    assert_eq!(closed(), 4);
}

/// Creates a registry with the given total and per-client limits.
fn connections(total: usize, per_client: usize) -> ConnectionRegistry {
    let limits = ClientLimits {
        connections: total,
        connections_per_client: per_client,
        ..ClientLimits::default()
    };
    let families = testing::shared(testing::table(&[])).families;
    ConnectionRegistry::new(limits, families)
}

fn client(last: u8) -> IpAddr {
    IpAddr::from([192, 0, 2, last])
}
