//! Tests of the client against a server whose behavior depends on the query name.

use std::io::{Read as _, Write as _};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::thread;
use std::time::Duration;

use hickory_proto::op;
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::rdata::A;
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};

use super::{DnsClient, LoadGenerator, LoadPlan, LoadResponse, Query};
use crate::wait::{eventually, pause};

const ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

#[test]
fn a_query_is_answered_over_udp_and_tcp() {
    for client in [DnsClient::udp(udp_server()), DnsClient::tcp(tcp_server())] {
        let response = client.query("WwW.example.org", RecordType::A).unwrap();
        assert_eq!(response.metadata.response_code, ResponseCode::NoError);
        assert_eq!(response.answers[0].data, RData::A(A(ADDRESS)));
        assert_eq!(response.queries[0].name.to_ascii(), "WwW.example.org.");
    }
}

#[test]
fn a_timeout_is_an_error_for_a_query_and_none_for_an_exchange() {
    let client = DnsClient::udp(udp_server()).timeout(Duration::from_millis(50));
    let query = Query::new("silent.example.org", RecordType::A);
    assert!(client.send_query(&query).is_err());
    assert_eq!(client.exchange(&query.encode().unwrap()).unwrap(), None);
}

#[test]
fn a_mismatched_response_is_an_error() {
    let client = DnsClient::udp(udp_server());
    for name in [
        "id.example.org",
        "question.example.org",
        "spelling.example.org",
    ] {
        assert!(client.query(name, RecordType::A).is_err(), "{name}");
    }
}

#[test]
fn only_loopback_servers_are_queried() {
    let server: SocketAddr = "192.0.2.1:53".parse().unwrap();
    for client in [DnsClient::udp(server), DnsClient::tcp(server)] {
        assert!(client.query("example.org", RecordType::A).is_err());
    }
    assert!(
        LoadGenerator::start(
            server,
            &LoadPlan::new("a", 1, Duration::ZERO),
            |_, _| Ok(())
        )
        .is_err()
    );
}

#[test]
fn a_query_is_encoded_with_its_flags_and_options() {
    let query = Query::new("example.org", RecordType::TXT)
        .id(7)
        .class(DNSClass::CH)
        .recursion_desired(false)
        .checking_disabled(true)
        .authentic_data(true)
        .edns(1400)
        .dnssec_ok(true)
        .edns_version(1)
        .option(10, &[1, 2, 3]);
    let octets = query.encode().unwrap();

    let read = portolan_proto::Query::read(&octets).unwrap();

    assert_eq!(read.id, 7);
    assert_eq!(read.flags.0, 0x0030);
    assert_eq!(read.qname.to_string(), "example.org.");
    assert_eq!((read.qtype.0, read.qclass.0), (16, 3));
    let edns = read.edns.unwrap();
    assert_eq!(
        (edns.udp_payload, edns.version, edns.dnssec_ok),
        (1400, 1, true)
    );
    assert_eq!(edns.options.find(10), Some(&[1, 2, 3][..]));

    let plain = Query::new("example.org", RecordType::A).encode().unwrap();
    let plain = portolan_proto::Query::read(&plain).unwrap();
    assert_eq!(plain.flags.0, 0x0100);
    assert_eq!(plain.edns, None);
}

#[test]
fn pipelined_answers_come_in_the_order_of_arrival() {
    let mut connection = DnsClient::tcp(tcp_server()).connect().unwrap();
    let queries: Vec<_> = (0..200)
        .map(|index| Query::new(&format!("n{index}.example.org"), RecordType::A).id(index))
        .collect();

    let responses = connection.pipeline(&queries).unwrap();

    // The server answers two at a time, the second one first.
    let ids: Vec<u16> = responses.iter().map(|r| r.metadata.id).collect();
    assert_eq!(ids[..4], [1, 0, 3, 2]);
    assert_eq!(ids.len(), 200);
}

#[test]
fn a_connection_closed_by_the_server_is_detected() {
    let client = DnsClient::tcp(tcp_server());
    let mut connection = client.connect().unwrap();
    assert!(!connection.closes_within(Duration::from_millis(20)).unwrap());
    // The server hangs up on an empty message.
    connection.send_octets(&[0]).unwrap();
    connection.send_octets(&[0]).unwrap();
    assert!(connection.closes_within(Duration::from_secs(5)).unwrap());
    assert_eq!(client.exchange(&[]).unwrap(), None);
}

#[test]
fn a_load_accounts_for_every_query() {
    let plan = LoadPlan {
        names: ["good.example.org", "silent.example.org", "bad.example.org"]
            .map(str::to_owned)
            .to_vec(),
        timeout: Duration::from_secs(5),
        ..LoadPlan::new("", 600, Duration::from_millis(500))
    };
    let start = super::now();
    let load = LoadGenerator::start(udp_server(), &plan, |name, answer| {
        match (answer.rcode, answer.addresses.as_slice()) {
            (ResponseCode::NoError, [IpAddr::V4(ADDRESS)]) => Ok(()),
            _ => Err(format!("{name}: {answer:?}")),
        }
    })
    .unwrap();

    let report = load.wait();

    assert_eq!((report.sent, report.lost, report.answered), (300, 100, 200));
    assert_eq!(report.wrong.len(), 100);
    assert!(report.wrong.iter().all(|w| w.name == "bad.example.org"));
    assert_eq!(report.samples.len(), 300);
    assert!(report.samples[0].answer.is_some());
    assert!(report.samples[1].answer.is_none());
    assert!(report.p50 > Duration::ZERO);
    assert!(report.p50 <= report.p99 && report.p99 <= report.max);

    let last = report.samples[299].sent_at;
    assert!(last - start >= Duration::from_millis(490));
}

#[test]
fn a_load_can_be_stopped_and_counts_queries_to_a_closed_port_as_lost() {
    // The socket is bound and dropped, so the port is closed.
    let server = UdpSocket::bind("127.0.0.1:0").unwrap();
    let addr = server.local_addr().unwrap();
    drop(server);
    let plan = LoadPlan {
        timeout: Duration::from_millis(50),
        ..LoadPlan::new("a.example.org", 200, Duration::from_secs(60))
    };
    let load = LoadGenerator::start(addr, &plan, |_, _| Ok(())).unwrap();
    while load.sent() < 20 {
        thread::yield_now();
    }

    let report = load.stop();

    assert!((20..12_000).contains(&report.sent), "{}", report.sent);
    assert_eq!(report.lost, report.sent);
    assert_eq!(report.max, Duration::ZERO);
}

#[test]
fn a_load_waits_for_a_stalled_server_and_loses_nothing() {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    // These are more queries than the socket's buffer holds.
    let plan = LoadPlan::new("a.example.org", 20_000, Duration::from_millis(50));
    let load = LoadGenerator::start(socket.local_addr().unwrap(), &plan, |_, _| Ok(())).unwrap();
    assert!(eventually(|| load.sent() >= 128));
    pause(Duration::from_millis(200));
    assert_eq!(load.sent(), 128);

    serve_udp(socket);

    load.wait().ensure_all_correct(1_000).unwrap();
}

#[test]
fn a_flood_does_not_wait_for_the_server() {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let plan = LoadPlan {
        timeout: Duration::from_mins(10),
        is_flood: true,
        ..LoadPlan::new("a.example.org", 20_000, Duration::from_millis(50))
    };
    let load = LoadGenerator::start(socket.local_addr().unwrap(), &plan, |_, _| Ok(())).unwrap();
    assert!(eventually(|| load.sent() == 1_000));
}

#[test]
fn a_stall_excuses_only_a_late_servfail_that_it_overlaps() {
    let earlier = super::now();
    let second = Duration::from_secs(1);
    let sent_at = earlier + second;
    let later = earlier + 3 * second;
    for (rcode, seconds, last_stall, expected) in [
        (ResponseCode::ServFail, 3, Some(later), true),
        (ResponseCode::ServFail, 3, Some(earlier), false),
        (ResponseCode::ServFail, 3, None, false),
        (ResponseCode::ServFail, 1, Some(later), false),
        (ResponseCode::NXDomain, 3, Some(later), false),
    ] {
        let response = LoadResponse {
            rcode,
            addresses: Vec::new(),
            latency: seconds * second,
        };
        let is_excused = response.timed_out_in_stall(sent_at, last_stall);
        assert_eq!(is_excused, expected, "{response:?} {last_stall:?}");
    }
}

#[test]
fn a_load_too_large_for_its_ids_is_refused() {
    let plan = LoadPlan::new("a", 1_000_000, Duration::from_secs(1));
    assert!(LoadGenerator::start("127.0.0.1:9".parse().unwrap(), &plan, |_, _| Ok(())).is_err());
}

/// Starts a UDP server that runs until the test process exits.
fn udp_server() -> SocketAddr {
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    let addr = socket.local_addr().unwrap();
    serve_udp(socket);
    addr
}

fn serve_udp(socket: UdpSocket) {
    thread::spawn(move || {
        let mut buffer = [0; 2048];
        while let Ok((length, client)) = socket.recv_from(&mut buffer) {
            if let Some(response) = respond(&buffer[..length]) {
                socket.send_to(&response, client).unwrap();
            }
        }
    });
}

/// Starts a TCP server that answers queries in pairs, the second one first. A single query is
/// answered if no other follows.
fn tcp_server() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let addr = listener.local_addr().unwrap();
    thread::spawn(move || {
        for stream in listener.incoming() {
            let mut stream = stream.unwrap();
            let mut held: Option<Vec<u8>> = None;
            stream
                .set_read_timeout(Some(Duration::from_millis(200)))
                .unwrap();
            loop {
                let mut length = [0; 2];
                if stream.read_exact(&mut length).is_err() {
                    match held.take() {
                        Some(response) => stream.write_all(&response).unwrap(),
                        None if stream.take_error().is_ok_and(|e| e.is_some()) => break,
                        None if stream.peek(&mut [0]).is_ok_and(|n| n == 0) => break,
                        None => {}
                    }
                    continue;
                }
                let mut query = vec![0; usize::from(u16::from_be_bytes(length))];
                if query.is_empty() || stream.read_exact(&mut query).is_err() {
                    break;
                }
                let response = respond(&query).unwrap();
                let length = u16::try_from(response.len()).unwrap();
                let framed = [&length.to_be_bytes(), &response[..]].concat();
                match held.take() {
                    None => held = Some(framed),
                    Some(first) => stream.write_all(&[framed, first].concat()).unwrap(),
                }
            }
        }
    });
    addr
}

/// Builds the response that the first label of the query name selects.
fn respond(query: &[u8]) -> Option<Vec<u8>> {
    let mut message = Message::from_vec(query).unwrap();
    message.metadata.message_type = op::MessageType::Response;
    let name = message.queries[0].name.clone();
    match name.iter().next()? {
        b"silent" => return None,
        b"bad" => message.metadata.response_code = ResponseCode::ServFail,
        b"id" => message.metadata.id ^= 1,
        b"question" => {
            message.queries[0].set_query_type(RecordType::AAAA);
        }
        b"spelling" => {
            let loud = name.to_ascii().to_ascii_uppercase();
            message.queries[0].set_name(Name::from_ascii(loud).ok()?);
        }
        _ => {
            let data = RData::A(A(ADDRESS));
            message.add_answer(Record::from_rdata(name, 60, data));
        }
    }
    message.to_vec().ok()
}
