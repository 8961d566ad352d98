//! Checks that identifying a client, and reporting one that is known, allocate nothing.
//!
//! Allocations are counted for the whole process, so this file must contain no other test.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use portolan_clients::{
    ClientDirectory, ClientName, ClientSettings, ClientSources, ReverseLookups,
};
use portolan_forward::{ForwardContext, ForwardMetrics};
use portolan_proto::{Flags, Query};
use portolan_runtime::Tasks;
use portolan_server::{Answerer, DnsRequest, QueryEvent, QueryLog as _, Transport};
use portolan_table::RecordTable;
use prometheus::Registry;
use tokio::runtime::Handle;

/// A query for the root with the client subnet 192.0.2.7/32.
const MESSAGE: &[u8] = b"\0\0\x01\0\0\x01\0\0\0\0\0\x01\0\0\x01\0\x01\
    \0\0\x29\x04\0\0\0\0\0\0\x0c\0\x08\0\x08\0\x01\x20\0\xc0\0\x02\x07";

#[tokio::test]
async fn identifying_a_client_allocates_nothing() {
    let metrics = ForwardMetrics::register(&Registry::new()).unwrap();
    let sources = ClientSources {
        reverse: ReverseLookups {
            table: Arc::new(RecordTable::new()),
            blocks: Vec::new(),
            has_host_names: false,
            context: ForwardContext::new(&Tasks::default(), metrics),
        },
        node_name: "host".to_owned(),
        queries: Handle::current(),
        is_in_bridged_container: false,
    };
    let settings = ClientSettings {
        names: Vec::new(),
        forwarders: vec!["198.51.100.1/32".parse().unwrap()],
    };
    let directory = ClientDirectory::default();
    let task = directory.start(&settings, sources);
    let container = ([192, 0, 2, 7].into(), ClientName::parse("app").unwrap());
    directory.set_containers(vec![[container].into_iter().collect()]);
    let query = Query::read(MESSAGE).unwrap();
    let forwarded = DnsRequest {
        query: &query,
        client: SocketAddr::from(([198, 51, 100, 1], 1053)),
        local: SocketAddr::from(([198, 51, 100, 53], 53)),
        transport: Transport::Udp,
    };
    let unknown = DnsRequest {
        client: SocketAddr::from(([198, 51, 100, 2], 1053)),
        ..forwarded
    };
    let event = event(&forwarded);
    directory.log(&event);
    let identified = async {
        while directory.identify(&forwarded).is_pending {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::select! {
        () = task => {}
        () = identified => {}
    }
    directory.log(&event);

    let allocations = allocation_counter::measure(|| {
        for _ in 0..10_000 {
            assert_eq!(
                directory.identify(&forwarded).name,
                ClientName::parse("app")
            );
            assert!(directory.identify(&unknown).is_pending);
            let client = directory.identify(&forwarded);
            assert!(directory.mac_lookup(&forwarded, &client).is_none());
            directory.log(&event);
        }
    });
    assert_eq!(allocations.count_total, 0);
}

fn event<'a>(request: &DnsRequest<'a>) -> QueryEvent<'a> {
    QueryEvent {
        query: request.query,
        message: MESSAGE,
        client: request.client,
        local: request.local,
        transport: request.transport,
        rcode: None,
        flags: Flags::default(),
        response: &[],
        answerer: Answerer::Nobody,
        upstream: None,
        ede: None,
        blocked: None,
        upstream_block: None,
        has_policy_alias: false,
        is_withheld: false,
        duration: Duration::ZERO,
    }
}
