use std::pin::Pin;

use portolan_proto::ExtendedDnsError;
use portolan_runtime::clock::unix_time;
use portolan_tsig::{TsigAlgorithm, TsigExchange, TsigKey, TsigVerifyError};

use super::*;
use crate::tsig::TsigDirective;
use crate::{
    DnsRequest, QueryFilter, QueryFilterVerdict, TsigPolicy, UpdateHandler, UpdateRequest,
    UpdateResponse,
};

/// A handler for `lan.` that records its requests. It accepts signed updates after a wait, with a
/// long explanation, and refuses the others at once.
#[derive(Debug, Default)]
struct RecordingHandler(Mutex<Vec<UpdateRequest>>);

/// A query filter that gives every query the same verdict.
#[derive(Debug)]
struct FixedFilter {
    controls_access: bool,
    verdict: fn() -> QueryFilterVerdict,
}

/// A listener with a block for `lan.` that accepts updates, and one for `org.` that does not.
struct UpdateListener {
    routing: ListenerRouting,
    handler: Arc<RecordingHandler>,
    log: Arc<RecordingQueryLog>,
}

impl UpdateHandler for RecordingHandler {
    fn zones(&self) -> Vec<Name> {
        vec![name("lan")]
    }

    fn update(
        &self,
        request: UpdateRequest,
    ) -> Pin<Box<dyn Future<Output = UpdateResponse> + Send>> {
        let is_signed = request.key.is_some();
        self.0.lock().push(request);
        Box::pin(async move {
            let mut rcode = Rcode::REFUSED;
            if is_signed {
                tokio::task::yield_now().await;
                rcode = Rcode::NOERROR;
            }
            let ede = Some((ExtendedDnsError::OTHER, "x".repeat(450)));
            UpdateResponse { rcode, ede }
        })
    }
}

impl QueryFilter for FixedFilter {
    fn plugin(&self) -> &'static str {
        "fixed"
    }

    fn check(&self, _: &DnsRequest<'_>) -> QueryFilterVerdict {
        (self.verdict)()
    }

    fn controls_access(&self) -> bool {
        self.controls_access
    }
}

impl UpdateListener {
    fn new(query_filters: Vec<Arc<dyn QueryFilter>>) -> Self {
        let handler = Arc::new(RecordingHandler::default());
        let log = Arc::new(RecordingQueryLog::default());
        let dynamic = ServerBlockComponents {
            query_filters,
            update_handler: Some(Arc::<RecordingHandler>::clone(&handler)),
            tsig: Some(Arc::new(TsigPolicy {
                keys: Arc::new([key("dhcp", b"secret")].into_iter().collect()),
                // Updates are verified even outside the zones of the directive.
                settings: TsigDirective::optional(vec![name("other.lan")]),
            })),
            hooks: ServerBlockTelemetry {
                log: Some(Arc::<RecordingQueryLog>::clone(&log)),
                ..ServerBlockTelemetry::default()
            },
            ..block(Vec::new())
        };
        let blocks = [("lan", dynamic), ("org", block(Vec::new()))]
            .map(|(zone, parts)| (name(zone), Arc::new(RuntimeServerBlock::new(parts))));
        Self {
            routing: ListenerRouting::new(blocks, None),
            handler,
            log,
        }
    }

    /// Sends a message over UDP and waits for its response.
    async fn send(&self, message: &[u8]) -> Option<Vec<u8>> {
        let shared = shared(table(&[]));
        let mut out = Vec::new();
        let snapshot = shared.table.load();
        let received = received(message, Transport::Udp);
        match handle(
            &shared,
            &self.routing,
            &snapshot,
            &received,
            &mut out,
            &mut None,
            None,
        ) {
            MessageDisposition::Update(update) => update.finish().await,
            MessageDisposition::Respond => Some(out),
            _ => None,
        }
    }

    /// Signs and sends a message, and returns the response if its signature is valid.
    async fn send_with(
        &self,
        key: &TsigKey,
        mut message: Vec<u8>,
    ) -> Result<Message, TsigVerifyError> {
        let mut exchange = TsigExchange::begin(key, &mut message, unix_time().as_secs());
        let mut response = self.send(&message).await.unwrap();
        exchange.verify(&mut response, unix_time().as_secs())?;
        Ok(Message::parse(response).unwrap())
    }

    async fn send_signed(&self, message: Vec<u8>) -> Message {
        self.send_with(&key("dhcp", b"secret"), message)
            .await
            .unwrap()
    }

    fn requests(&self) -> Vec<UpdateRequest> {
        self.handler.0.lock().clone()
    }
}

fn key(key_name: &str, secret: &[u8]) -> TsigKey {
    TsigKey::new(name(key_name), TsigAlgorithm::Sha256, secret)
}

/// Builds an update of `zone` without records, whose OPT record allows responses of 512 octets.
fn update(zone: &str) -> Vec<u8> {
    let opt = [0, 41, 2, 0, 0, 0, 0, 0, 0, 0];
    let mut message = query_with(zone, Rtype::SOA, Class::IN, &opt);
    message[2] = 0x28;
    message
}

#[test]
fn a_listener_without_a_handler_does_not_implement_updates() {
    let response = answer(
        &shared(table(&[])),
        &routing(block(Vec::new())),
        &update("lan"),
    );
    assert_eq!(response.unwrap(), b"\0\x07\xa8\x04\0\0\0\0\0\0\0\0");
}

#[tokio::test]
async fn a_signed_update_reaches_the_handler_and_gets_a_signed_response() {
    let listener = UpdateListener::new(Vec::new());
    let response = listener.send_signed(update("LAN")).await;
    // The response is not truncated, although its explanation leaves no room for the signature.
    assert_eq!(response.flags(), Flags(0xa800));
    assert_eq!(response.ede(), Some(ExtendedDnsError::OTHER));
    let [request] = listener.requests().try_into().unwrap();
    assert_eq!(request.message.zone, name("lan"));
    assert_eq!(
        (request.key, request.client.port()),
        (Some(name("dhcp")), 4000)
    );
    let [(plugin, rcode, _)] = listener.log.0.lock().clone().try_into().unwrap();
    assert_eq!(
        (plugin.as_str(), rcode),
        ("dynupdate", Some(Rcode::NOERROR))
    );
}

#[test]
fn an_update_that_the_handler_refuses_at_once_needs_no_task() {
    let listener = UpdateListener::new(Vec::new());
    let response = answer(&shared(table(&[])), &listener.routing, &update("lan"));
    assert_eq!(
        Message::parse(response.unwrap()).unwrap().rcode(),
        Rcode::REFUSED
    );
    assert_eq!(listener.requests()[0].key, None);
}

#[tokio::test]
async fn an_update_with_an_invalid_signature_never_reaches_the_handler() {
    let listener = UpdateListener::new(Vec::new());
    for (key, expected) in [
        (
            key("other", b"secret"),
            TsigVerifyError::UnknownKey("other.".into()),
        ),
        (
            key("dhcp", b"guess"),
            TsigVerifyError::SecretMismatch("dhcp.".into()),
        ),
    ] {
        assert_eq!(
            listener.send_with(&key, update("lan")).await.unwrap_err(),
            expected
        );
    }
    assert!(listener.requests().is_empty());
}

#[tokio::test]
async fn a_zone_without_a_handler_gets_a_signed_notauth() {
    let listener = UpdateListener::new(Vec::new());
    for zone in [".", "example.org"] {
        let response = listener.send_signed(update(zone)).await;
        assert_eq!(response.rcode(), Rcode::NOTAUTH, "{zone}");
        assert_eq!(response.ede(), Some(ExtendedDnsError::NOT_AUTHORITATIVE));
    }
    assert!(listener.requests().is_empty());
}

#[tokio::test]
async fn a_malformed_update_never_reaches_the_handler() {
    let listener = UpdateListener::new(Vec::new());
    let changed = |at: usize, octet| {
        let mut message = update("lan");
        message[at] = octet;
        message
    };
    let wrong_type = changed(18, 1);
    let later_edns = changed(27, 1);
    let incomplete = changed(9, 5);
    assert_eq!(
        listener.send_signed(wrong_type).await.rcode(),
        Rcode::FORMERR
    );
    assert_eq!(
        listener.send_signed(later_edns).await.rcode(),
        Rcode::BADVERS
    );
    let response = listener.send(&incomplete).await;
    assert_eq!(response.unwrap(), b"\0\x07\xa8\x01\0\0\0\0\0\0\0\0");
    assert!(listener.requests().is_empty());
}

#[tokio::test]
async fn only_the_filters_that_control_access_apply_to_updates() {
    let listener = |controls_access, verdict| {
        UpdateListener::new(vec![Arc::new(FixedFilter {
            controls_access,
            verdict,
        })])
    };
    let empty_answer: fn() -> QueryFilterVerdict = || QueryFilterVerdict::Deny {
        rcode: Rcode::NOERROR,
        ede: ExtendedDnsError::FILTERED,
    };
    for (controls_access, rcode) in [(true, Rcode::REFUSED), (false, Rcode::NOERROR)] {
        let listener = listener(controls_access, empty_answer);
        assert_eq!(listener.send_signed(update("lan")).await.rcode(), rcode);
        assert_eq!(listener.requests().is_empty(), controls_access);
    }
    let dropping = listener(true, || QueryFilterVerdict::Drop);
    assert_eq!(dropping.send(&update("lan")).await, None);
    assert!(dropping.requests().is_empty());
}
