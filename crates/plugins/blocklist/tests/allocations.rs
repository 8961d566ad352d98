//! Checks that filtering a query and its answer does not allocate.

use std::sync::Arc;
use std::time::Duration;

use portolan_blocklist::directive::BlocklistSettings;
use portolan_blocklist::{BlocklistDependencies, BlocklistPlan, BlocklistService};
use portolan_clients::ClientDirectory;
use portolan_corefile::position::{Located, SourcePosition};
use portolan_filtering::upstreams::BlockUpstreams;
use portolan_forward::{ForwardContext, ForwardMetrics, Resolver};
use portolan_household::ListLocation;
use portolan_proto::{Message, Name, Query};
use portolan_runtime::Tasks;
use portolan_server::{DnsRequest, ForwardPolicy, QueryVerdict, ResponseVerdict, Transport};
use portolan_state::{SettingsError, SharedSettings, StateDirectory};
use prometheus::Registry;
use tempfile::NamedTempFile;
use tokio::runtime::Handle;

const LIST: &str = "||ads.example.org^\n||track*.example.org^\n/^ad[0-9]+\\./\n198.51.100.0/24\n";

const SERVICES: &str = r#"{"blocked_services": [
    {"id": "videos", "rules": ["||videos.example.org^", "||cdn-*.example.org^"]},
    {"id": "chat", "rules": ["||chat.example.org^"]},
    {"id": "music", "rules": ["||music.example.org^"]}
]}"#;

/// The names of a blocked service. Only their queries may allocate, for the cause that names the service.
const BLOCKED_SERVICE: [&str; 2] = ["www.videos.example.org", "cdn-7.example.org"];

/// Weekly times that leave no gap.
const DENY_ALL_WEEK: &str = "deny 00:00-13:00; 12:00-01:00";

/// Three clients of one group: one without an exception, one that has extra time, and one that is offline.
const TABLET: &str = "192.0.2.9";
const PHONE: &str = "192.0.2.11";
const CONSOLE: &str = "192.0.2.12";

const SETTINGS: &[(&str, &str)] = &[
    ("block/rule/example.net. 192.0.2.9", "deny"),
    ("block/regex/^game", "deny"),
    ("block/pause/192.0.2.10", "pause"),
    ("client/tablet", r#"{"ids":["192.0.2.9"],"group":"kids"}"#),
    ("client/phone", r#"{"ids":["192.0.2.11"],"group":"kids"}"#),
    ("client/console", r#"{"ids":["192.0.2.12"],"group":"kids"}"#),
    ("client-offline/phone", "offline"),
    ("extra-time/phone", "online"),
    ("client-offline/console", "offline"),
    ("block/rule/school.example.org. console", "allow"),
    ("block/service/videos group:kids", "deny"),
    ("block/service/chat group:kids", "deny"),
    ("block/temporary/allow/service/chat group:kids", "allow"),
    (
        "block/temporary/deny/rule/shop.example.org. group:kids",
        "deny",
    ),
    (
        "block/weekly/deny/rule/fun.example.org. group:kids",
        DENY_ALL_WEEK,
    ),
    ("group/kids", r#"{"safe_search":true,"time_zone":"UTC"}"#),
    ("group-state/default", "offline"),
];

#[tokio::test]
async fn queries_and_answers_are_filtered_without_an_allocation() {
    let list = NamedTempFile::new().unwrap();
    std::fs::write(&list, LIST).unwrap();
    let services = NamedTempFile::new().unwrap();
    std::fs::write(&services, SERVICES).unwrap();
    let location = |file: &NamedTempFile| ListLocation::File(file.path().to_owned());
    let (_service, policy) = start(location(&list), location(&services)).await;

    for (client, name, is_blocked) in [
        (TABLET, "www.example.org", false),
        (TABLET, "a.b.ads.example.org", true),
        (TABLET, "tracker.example.org", true),
        (TABLET, "www.example.net", true),
        (TABLET, BLOCKED_SERVICE[0], true),
        (TABLET, BLOCKED_SERVICE[1], true),
        (TABLET, "chat.example.org", false),
        (TABLET, "music.example.org", false),
        (TABLET, "shop.example.org", true),
        (TABLET, "fun.example.org", true),
        (PHONE, "www.example.org", false),
        (CONSOLE, "www.example.org", true),
        (CONSOLE, "school.example.org", false),
    ] {
        let may_allocate = BLOCKED_SERVICE.contains(&name);
        let name: Name = name.parse().unwrap();
        let question = [name.as_wire(), b"\0\x01\0\x01"].concat();
        let query = [&b"\0\x01\x01\0\0\x01\0\0\0\0\0\0"[..], &question].concat();
        let query = Query::read(&query).unwrap();
        let request = DnsRequest {
            query: &query,
            client: format!("{client}:1024").parse().unwrap(),
            local: "192.0.2.1:53".parse().unwrap(),
            transport: Transport::Udp,
        };
        let response = response_with_alias(&question);
        let check = || match policy.check_query(&request) {
            QueryVerdict::Pass => matches!(
                policy.check_response(&request, &response),
                ResponseVerdict::Block(_)
            ),
            verdict => matches!(verdict, QueryVerdict::Block(_)),
        };
        // The first check fills the thread's cache for regular expressions.
        assert_eq!(check(), is_blocked, "{client} {name}");
        let allocations = allocation_counter::measure(|| assert_eq!(check(), is_blocked));
        assert!(
            may_allocate || allocations.count_total == 0,
            "{client} {name}: {allocations:?}"
        );
    }
}

/// Builds a response with a CNAME whose target is too long to be stored inline, and its address.
fn response_with_alias(question: &[u8]) -> Message {
    let parts = [
        &b"\0\x01\x81\x80\0\x01\0\x02\0\0\0\0"[..],
        question,
        b"\xc0\x0c\0\x05\0\x01\0\0\0\x3c\0\x42\x3f",
        &[b'c'; 63],
        b"\xc0\x0c",
        b"\xc0\x0c\0\x01\0\x01\0\0\0\x3c\0\x04\xc0\0\x02\x07",
    ];
    Message::parse(parts.concat()).expect("it is a response")
}

async fn start(
    list: ListLocation,
    services: ListLocation,
) -> (BlocklistService, Arc<dyn ForwardPolicy>) {
    let registry = Registry::new();
    let tasks = Tasks::default();
    let metrics = ForwardMetrics::register(&registry).expect("the registry is new");
    let context = ForwardContext::new(&tasks, metrics);
    let upstreams = BlockUpstreams {
        resolver: Resolver::new(None, Vec::new(), &context),
        runtime: Handle::current(),
    };
    let state_directory = StateDirectory::new(None);
    let settings = SharedSettings::new(state_directory.clone());
    settings.open().await;
    let update = settings.update("root", |_, edits| {
        for &(key, value) in SETTINGS {
            edits.set(key.to_owned(), value, Some(Duration::from_hours(1)));
        }
        Ok::<_, SettingsError>(())
    });
    update.await.expect("the settings are small");
    let dependencies = BlocklistDependencies {
        member_requests: portolan_state::MemberRequests::default(),
        settings,
        state_directory,
        clients: ClientDirectory::default(),
        tasks,
    };
    let service = BlocklistService::new(dependencies, &registry).expect("the registry is new");
    let position = SourcePosition::start_of("Corefile");
    let mut settings = BlocklistSettings::default();
    settings.filter.blocklists = vec![Located::new(list, &position)];
    settings.filter.rebind_protection = Some(Vec::new());
    settings.services = Some(services);
    let mut plan = BlocklistPlan::default();
    let policy = service.add_block(
        &mut plan,
        0,
        &[Located::new(settings, &position)],
        upstreams,
    );
    service
        .wait_until_loaded(&plan, tokio::time::Instant::now() + Duration::from_mins(1))
        .await;
    service.activate(plan, &Tasks::default());
    (service, policy)
}
