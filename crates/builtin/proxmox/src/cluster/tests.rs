use hyper::StatusCode;
use portolan_source::ItemList;
use portolan_source::machines::MachineNaming;
use portolan_table::{LoadState, LocalSource, RecordRow, TableLayerId};
use serde_json::{Value, json};

use super::*;
use crate::items::ItemSettings;

const SECOND: Duration = Duration::from_secs(1);
const LIST_INTERVAL: Duration = Duration::from_secs(10);
const LONG_AGO: Duration = Duration::from_hours(24);

/// A cluster with the nodes `rack` and `shed`, and a clock. Guest N has the address 10.0.0.N.
struct Lab {
    cluster: Cluster,
    guests: Vec<LabGuest>,
    start: Instant,
    elapsed: Duration,
    /// The time and the path of each request about a guest.
    requests: Vec<(Duration, String)>,
    /// The item that the inventory has for any machine in doubt.
    kept: Option<Item>,
}

struct LabGuest {
    listed: ListedGuest,
    behavior: Behavior,
    is_locked_in_config: bool,
    static_address: &'static str,
}

#[derive(Clone, Copy, PartialEq)]
enum Behavior {
    Answers,
    SilentAgent,
    Hangs,
}

#[test]
fn thirty_idle_guests_cost_at_most_5_800_requests_a_day() {
    let guests =
        (1..=30).map(|id| guest(id, [GuestKind::Vm, GuestKind::Container][id as usize % 2]));
    let mut lab = Lab::new(guests);
    lab.run(Duration::from_hours(2));
    // That leaves 9,200 of 15,000 for the lists and the status. A day has 8,230 and 720 of those.
    assert!(
        (2_000..=5_800).contains(&(lab.requests.len() * 12)),
        "{}",
        lab.requests.len()
    );
}

#[test]
fn a_late_agent_is_heard_within_15_seconds_and_a_silent_one_is_asked_ever_more_rarely() {
    let mut booting = guest(1, GuestKind::Vm);
    booting.listed.uptime = Duration::ZERO;
    booting.behavior = Behavior::SilentAgent;
    let mut lab = Lab::new([booting]);
    lab.run(Duration::from_hours(3));

    let times = lab.times_of("/agent/");
    let gaps = || {
        times
            .array_windows()
            .map(|[one, next]| (*one, *next - *one))
    };
    assert!(gaps().all(|(time, gap)| time >= Duration::from_mins(3) || gap <= SECOND * 12));
    assert!(
        gaps().all(|(time, gap)| time < Duration::from_hours(1) || gap >= Duration::from_mins(15))
    );
    assert!(times.len() < 45, "{}", times.len());
}

#[test]
fn an_agent_that_was_silent_is_asked_after_the_others() {
    let mut lab = Lab::new([1, 2].map(|id| guest(id, GuestKind::Vm)));
    lab.guests[0].behavior = Behavior::SilentAgent;
    lab.run(SECOND);
    assert_eq!(lab.agents(), [1, 2]);
    lab.requests.clear();
    lab.run(Duration::from_mins(17));
    assert_eq!(lab.agents(), [2, 1]);
}

#[test]
fn an_agent_is_not_asked_while_the_list_or_the_configuration_has_a_lock() {
    let mut lab = Lab::new([1, 2, 3].map(|id| guest(id, GuestKind::Vm)));
    lab.guests[0].listed.is_locked = true;
    lab.guests[0].static_address = "10.0.9.1";
    lab.guests[1].is_locked_in_config = true;
    lab.guests[2].listed.status = GuestStatus::Paused;
    lab.run(Duration::from_mins(20));
    assert!(lab.agents().is_empty());
    assert_eq!(lab.served(), ["10.0.9.1", "", ""]);

    lab.guests[0].listed.is_locked = false;
    lab.guests[1].is_locked_in_config = false;
    lab.run(SECOND * 15);
    assert_eq!(lab.served(), ["10.0.0.1", "10.0.0.2", ""]);
}

#[test]
fn the_configuration_is_read_again_after_a_wait_for_other_agents() {
    let mut lab = Lab::new([guest(1, GuestKind::Vm)]);
    lab.list();
    assert!(lab.send(Queue::Guests));
    lab.elapsed += SECOND * 3;
    lab.guests[0].is_locked_in_config = true;
    while lab.send(Queue::Agents) {}
    assert_eq!(lab.times_of("/config").len(), 2);
    assert!(lab.agents().is_empty());
}

#[test]
fn an_agent_that_falls_silent_keeps_its_last_address() {
    let mut lab = Lab::new([guest(1, GuestKind::Vm)]);
    lab.guests[0].static_address = "10.0.9.1";
    lab.run(SECOND);
    lab.guests[0].behavior = Behavior::SilentAgent;
    lab.run(Duration::from_hours(1));
    assert_eq!(lab.served(), ["10.0.0.1"]);
}

#[test]
fn a_restart_causes_a_visit_and_keeps_the_name_meanwhile() {
    let mut lab = Lab::new([guest(1, GuestKind::Container)]);
    lab.run(SECOND * 5);
    lab.guests[0].listed.uptime = Duration::ZERO;
    lab.list();
    assert_eq!(lab.served(), ["10.0.0.1"]);
    assert!(lab.send(Queue::Guests));
}

#[test]
fn one_guest_that_hangs_spoils_only_itself() {
    let mut lab = Lab::new([1, 2].map(|id| guest(id, GuestKind::Container)));
    lab.guests[0].behavior = Behavior::Hangs;
    lab.run(Duration::from_mins(30));
    assert_eq!(lab.cluster.absence_of("rack"), None);
    assert_eq!(lab.served(), ["", "10.0.0.2"]);
    assert!(lab.times_of("/1/").len() < 12);
}

#[test]
fn a_node_that_hangs_is_tried_once_a_minute_until_it_is_back() {
    let mut lab = Lab::new((1..=9).map(|id| guest(id, GuestKind::Container)));
    for guest in &mut lab.guests[..8] {
        guest.listed.node = "shed".into();
        guest.behavior = Behavior::Hangs;
    }
    lab.run(Duration::from_mins(10));
    assert_eq!(
        lab.cluster.absence_of("shed"),
        Some(NodeAbsence::Unreachable)
    );
    assert_eq!(lab.times_of("/shed/").len(), 11);
    assert_eq!(lab.served()[8], "10.0.0.9");

    for guest in &mut lab.guests {
        guest.behavior = Behavior::Answers;
    }
    lab.run(Duration::from_mins(2));
    assert!(lab.served().iter().all(|address| !address.is_empty()));
}

#[test]
fn a_node_is_no_longer_unreachable_when_its_last_guest_has_stopped() {
    let mut lab = Lab::new([1, 2].map(|id| guest(id, GuestKind::Container)));
    for guest in &mut lab.guests {
        guest.behavior = Behavior::Hangs;
    }
    lab.run(SECOND);
    assert_eq!(
        lab.cluster.absence_of("rack"),
        Some(NodeAbsence::Unreachable)
    );

    for guest in &mut lab.guests {
        guest.listed.status = GuestStatus::Stopped;
    }
    lab.list();
    assert_eq!(lab.cluster.absence_of("rack"), None);
}

#[test]
fn a_guest_in_doubt_keeps_its_name_from_a_namesake() {
    let mut lab = Lab::new([1, 2].map(|id| guest(id, GuestKind::Container)));
    lab.guests[0].listed.status = GuestStatus::Unknown;
    lab.run(SECOND);
    assert_eq!(lab.served(), ["", "10.0.0.2"]);

    let source = LocalSource::new(&crate::words::CONTAINER, "lab".into(), "guest2".into());
    let row = RecordRow::placeholder("guest2.home.arpa".parse().unwrap());
    lab.kept = Some(Item::new(source, TableLayerId(0), vec![row]));
    assert_eq!(lab.served(), ["", ""]);
}

#[test]
fn the_list_is_incomplete_while_a_machine_in_doubt_may_have_had_a_name() {
    let mut lab = Lab::new([guest(1, GuestKind::Vm)]);
    lab.guests[0].listed.is_locked = true;
    lab.list();
    assert_eq!(lab.items(true).reached, LoadState::Partial);
    lab.run(SECOND);
    assert_eq!(lab.items(false).reached, LoadState::Reduced);
    assert_eq!(lab.items(true).reached, LoadState::Complete);
}

#[test]
fn an_address_that_another_member_has_found_causes_one_visit() {
    let mut lab = Lab::new([guest(1, GuestKind::Container)]);
    lab.run(SECOND);
    for (last, visits) in [(1, 1), (7, 2), (7, 2)] {
        let hints = |_: &ListedGuest| vec![[10, 0, 0, last].into()];
        lab.cluster
            .locate(hints, &mut NeighborView::default(), lab.start + lab.elapsed);
        lab.run(SECOND);
        assert_eq!(lab.times_of("/interfaces").len(), visits);
    }
}

impl Lab {
    fn new(guests: impl IntoIterator<Item = LabGuest>) -> Self {
        Self {
            cluster: Cluster::default(),
            guests: guests.into_iter().collect(),
            start: portolan_runtime::clock::now(),
            elapsed: Duration::ZERO,
            requests: Vec::new(),
            kept: None,
        }
    }

    fn run(&mut self, time: Duration) {
        let end = self.elapsed + time;
        while self.elapsed < end {
            if self
                .elapsed
                .as_secs()
                .is_multiple_of(LIST_INTERVAL.as_secs())
            {
                self.list();
            }
            while self.send(Queue::Guests) || self.send(Queue::Agents) {}
            self.elapsed += SECOND;
            for guest in &mut self.guests {
                guest.listed.uptime += SECOND;
            }
        }
    }

    fn list(&mut self) {
        let list = ResourceList {
            guests: self
                .guests
                .iter()
                .map(|guest| guest.listed.clone())
                .collect(),
            nodes: [("rack".into(), false), ("shed".into(), false)].into(),
        };
        self.cluster
            .take_list(list, None, |_| None, self.start + self.elapsed);
    }

    /// Answers the next request of a queue. Returns whether there was one.
    fn send(&mut self, queue: Queue) -> bool {
        let now = self.start + self.elapsed;
        let NextAction::Send(request) = self.cluster.next_action(queue, now) else {
            return false;
        };
        self.requests.push((self.elapsed, request.path.clone()));
        let guest = self
            .guests
            .iter()
            .find(|guest| guest.listed.id == request.id)
            .unwrap();
        let response = guest
            .respond(request.step)
            .map(|data| json!({ "data": data }).to_string().into_bytes());
        self.cluster.take_response(&request, response, now, 0.5);
        true
    }

    fn times_of(&self, part: &str) -> Vec<Duration> {
        self.requests
            .iter()
            .filter(|(_, path)| path.contains(part))
            .map(|(time, _)| *time)
            .collect()
    }

    /// Returns the IDs of the VMs whose agents have been asked.
    fn agents(&self) -> Vec<u32> {
        self.requests
            .iter()
            .filter(|(_, path)| path.contains("/agent/"))
            .map(|(_, path)| path.split('/').nth(4).unwrap().parse().unwrap())
            .collect()
    }

    fn items(&self, has_history: bool) -> ItemList<Vec<Item>> {
        let settings = ItemSettings {
            group: "lab".into(),
            layer: TableLayerId(0),
            naming: MachineNaming::new(Vec::new(), None).unwrap(),
            exclude_tag: String::new(),
            has_history,
        };
        settings.list(&self.cluster, "https://rack", |_| self.kept.clone())
    }

    /// Returns the address of each guest's name.
    fn served(&self) -> Vec<String> {
        self.items(true)
            .items
            .iter()
            .skip(self.cluster.nodes.len())
            .map(|item| item.addresses().first().map_or_default(ToString::to_string))
            .collect()
    }
}

impl LabGuest {
    fn respond(&self, step: VisitStep) -> Result<Value, ApiError> {
        let id = self.listed.id;
        let mac = format!("02:00:00:00:00:{id:02x}");
        let cards = json!([{"hardware-address": mac, "ip-addresses": [{"ip-address": format!("10.0.0.{id}")}]}]);
        match (self.behavior, step, self.listed.kind) {
            (Behavior::Hangs, ..) => Err(ApiError::Timeout),
            (_, VisitStep::Config, _) => Ok(json!({
                "agent": "1",
                "lock": self.is_locked_in_config.then_some("backup"),
                "net0": format!("virtio={mac},ip={}", self.static_address),
            })),
            (Behavior::SilentAgent, ..) => Err(ApiError::Failed {
                status: StatusCode::INTERNAL_SERVER_ERROR,
                reason: String::new(),
            }),
            (.., GuestKind::Container) => Ok(cards),
            (.., GuestKind::Vm) => Ok(json!({ "result": cards })),
        }
    }
}

fn guest(id: u32, kind: GuestKind) -> LabGuest {
    LabGuest {
        listed: ListedGuest {
            id,
            kind,
            node: "rack".into(),
            name: format!("guest{id}").into(),
            status: GuestStatus::Running,
            uptime: LONG_AGO,
            is_locked: false,
            is_excluded: false,
        },
        behavior: Behavior::Answers,
        is_locked_in_config: false,
        static_address: "dhcp",
    }
}
