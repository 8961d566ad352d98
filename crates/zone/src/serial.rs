//! Serial numbers of zones (RFC 1982), and how members of a cluster agree on them.
//!
//! A secondary may ask any member, and takes what has a higher serial than its own copy:
//! as a whole, or as what changed since that serial (RFC 1995). So one serial must never
//! stand for two contents, even if members do not hear each other, and members with one
//! content must end with one serial.
//!
//! For the first, members number new contents from different [`Row`]s.
//! For the second, they tell each other the serial
//! and a digest of the content, and whoever has that content takes the higher serial over.
//! All this is decided here, without a clock or a network.

/// The serial of a zone at one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SerialState {
    /// The serial in effect.
    serial: u32,
    /// Digest of the content in effect.
    content: u64,
    /// The highest serial that anybody has told, or the own one.
    highest: u32,
    /// The content it stands for; nothing if that is not known.
    highest_content: Option<u64>,
    /// The serials that this member gives.
    stripe: SerialStripe,
    /// The row that it was told to use.
    assigned: SerialStripe,
    /// The last one that it gave.
    issued: u32,
    /// The content that it gave that one to.
    issued_content: u64,
}

/// The serials that one member gives to new contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SerialStripe {
    /// All: it is alone.
    All,
    /// Every [`ROWS`]th, from this one on.
    Every(u8),
}

// === impl Serials ===

impl SerialState {
    /// Begins with a serial for a content.
    pub fn new(serial: u32, content: u64) -> Self {
        Self {
            serial,
            content,
            highest: serial,
            highest_content: Some(content),
            stripe: SerialStripe::All,
            assigned: SerialStripe::All,
            issued: serial,
            issued_content: content,
        }
    }

    /// The serial in effect.
    pub fn serial(&self) -> u32 {
        self.serial
    }

    /// Digest of the content in effect.
    pub fn content(&self) -> u64 {
        self.content
    }

    /// Gives serials of a row from now on, unless it was told so before: it may have left this
    /// row to another member.
    pub fn set_stripe(&mut self, stripe: SerialStripe) {
        if std::mem::replace(&mut self.assigned, stripe) != stripe {
            self.stripe = stripe;
        }
    }

    /// The content has changed. `least` is what the serial should be at least, if it can:
    /// that of the file, or the time in seconds. Gives the new serial.
    pub fn change(&mut self, content: u64, floor: u32) -> u32 {
        if content == self.content {
            return self.serial;
        }
        self.content = content;
        let is_announced =
            self.highest_content == Some(content) && is_newer(self.highest, self.serial);
        if is_announced {
            return self.set(self.highest);
        }
        let next = increment(self.highest);
        let next = if is_newer(floor, next) { floor } else { next };
        self.issue(next)
    }

    /// The zone is as its operator has it, in its file or at its primary, and has this
    /// serial there. Gives the one in effect.
    pub fn adopt(&mut self, content: u64, serial: u32) -> u32 {
        let known = match content == self.content {
            true => self.serial,
            false => self.highest,
        };
        if !is_newer(serial, known) {
            return self.change(content, serial);
        }
        self.content = content;
        self.set(serial)
    }

    /// Another member has told its serial and content. Gives the new serial, if this
    /// member takes it over.
    pub fn on_peer_version(&mut self, serial: u32, content: u64) -> Option<u32> {
        // Only another member can have given a later serial of this row, or the last one for
        // something else.
        let is_own = (serial, content) == (self.issued, self.issued_content);
        let is_foreign = !is_own && content != self.content && !is_newer(self.issued, serial);
        if is_foreign && self.stripe != SerialStripe::All && self.stripe.next(serial) == serial {
            self.stripe = self.stripe.other(content);
        }
        if is_newer(serial, self.highest) {
            self.highest = serial;
            self.highest_content = Some(content);
        } else if serial == self.highest && self.highest_content != Some(content) {
            self.highest_content = None;
            if serial == self.serial {
                // A secondary cannot know which content its copy has.
                return Some(self.issue(increment(serial)));
            }
        }
        let is_better = content == self.content && is_newer(serial, self.serial);
        is_better.then(|| self.set(serial))
    }

    /// A secondary has a copy with this serial, and nobody knows its content any more:
    /// after a restart, or when the member that told the highest serial is gone. Gives
    /// the new serial, if there has to be one.
    pub fn surpass(&mut self, serial: u32) -> Option<u32> {
        if is_newer(serial, self.highest) {
            self.highest = serial;
            self.highest_content = None;
        }
        let is_above = is_newer(self.serial, serial);
        (!is_above).then(|| self.issue(increment(self.highest)))
    }

    /// Numbers the content in effect: from `least` on, with a serial of the own row.
    fn issue(&mut self, floor: u32) -> u32 {
        self.issued = self.stripe.next(floor);
        self.issued_content = self.content;
        self.set(self.issued)
    }

    /// Takes a serial for the content in effect.
    fn set(&mut self, serial: u32) -> u32 {
        self.serial = serial;
        if !is_newer(self.highest, serial) {
            self.highest = serial;
            self.highest_content = Some(self.content);
        }
        serial
    }
}

// === impl Row ===

impl SerialStripe {
    /// The row of a member, given a number that is its own, such as a digest of its id.
    pub fn from_id(number: u64) -> Self {
        Self::Every(u8::try_from(number % u64::from(STRIPE_COUNT)).unwrap_or_default())
    }

    /// The first serial of the row from `least` on.
    fn next(self, floor: u32) -> u32 {
        let serial = match self {
            Self::All => floor,
            Self::Every(stripe) => {
                let ahead = u32::from(stripe).wrapping_sub(floor) % u32::from(STRIPE_COUNT);
                floor.wrapping_add(ahead)
            }
        };
        // Some take zero for none.
        match (serial, self) {
            (0, Self::All) => 1,
            (0, Self::Every(_)) => u32::from(STRIPE_COUNT),
            _ => serial,
        }
    }

    /// Another row, which somebody with another `content` would not choose as well.
    fn other(self, content: u64) -> Self {
        match self {
            Self::All => Self::All,
            Self::Every(stripe) => {
                Self::from_id(u64::from(stripe) + 1 + content % (u64::from(STRIPE_COUNT) - 1))
            }
        }
    }
}

/// Whether a serial comes after another one (RFC 1982 §3.2).
pub fn is_newer(serial: u32, other: u32) -> bool {
    (1..1 << 31).contains(&serial.wrapping_sub(other))
}

/// The next serial.
fn increment(serial: u32) -> u32 {
    serial.wrapping_add(1)
}

/// How many rows there are. It divides 2^32, so that rows go on where serials begin anew.
const STRIPE_COUNT: u8 = 64;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn serials_wrap() {
        assert!(is_newer(1, 0) && !is_newer(0, 1) && !is_newer(1, 1));
        assert!(is_newer(0, u32::MAX) && is_newer(5, u32::MAX - 5));
        assert_eq!(SerialState::new(u32::MAX, 1).change(2, 0), 1);
        assert_eq!(SerialStripe::from_id(0).next(u32::MAX), 64);
        assert_eq!(SerialStripe::from_id(5).next(u32::MAX), 5);
        assert_eq!(
            [0, 5, 6, 69].map(|floor| SerialStripe::from_id(69).next(floor)),
            [5, 5, 69, 69]
        );
    }

    #[test]
    fn an_increased_file_serial_is_kept() {
        let mut serials = SerialState::new(2026010101, 1);
        assert_eq!(serials.change(2, 2026010102), 2026010102);
        // The content changed and the serial did not.
        assert_eq!(serials.change(3, 2026010102), 2026010103);
        assert_eq!(serials.change(3, 2026010104), 2026010103);
        assert_eq!(serials.adopt(3, 2026010102), 2026010103);
        assert_eq!(serials.adopt(3, 2026010104), 2026010104);
        serials.set_stripe(SerialStripe::from_id(0));
        assert_eq!(serials.adopt(4, 2026010105), 2026010105);
        assert_eq!(serials.adopt(5, 2026010105) % 64, 0);
    }

    #[test]
    fn the_serial_does_not_decrease_after_a_restart() {
        let mut serials = SerialState::new(1_000, 1);
        assert_eq!(serials.surpass(900), None);
        assert_eq!(serials.surpass(4_600), Some(4_601));
        assert_eq!(serials.surpass(4_600), None);
    }

    #[test]
    fn members_with_the_same_stripe_move_apart() {
        let mut members = [1, 2].map(|content| {
            let mut serials = SerialState::new(100, 0);
            serials.set_stripe(SerialStripe::from_id(7));
            serials.change(content, 0);
            serials
        });
        assert_eq!(members[0].serial(), members[1].serial());
        let [one, other] = members;
        members[0].on_peer_version(other.serial(), other.content());
        members[1].on_peer_version(one.serial(), one.content());
        assert_ne!(members[0].serial(), members[1].serial());
        let stripes = members.map(|mut member| {
            member.set_stripe(SerialStripe::from_id(7));
            member.change(9, 0) % 64
        });
        assert_ne!(stripes[0], stripes[1]);
    }

    #[test]
    fn a_member_keeps_its_stripe_when_a_slow_peer_repeats_its_serial() {
        let mut serials = SerialState::new(100, 0);
        serials.set_stripe(SerialStripe::from_id(7));
        let issued = serials.change(1, 0);
        serials.on_peer_version(issued + 1, 2);
        serials.change(2, 0);
        serials.on_peer_version(issued, 1);
        assert_eq!(serials.change(3, 0) % 64, 7);
    }

    /// A step of the simulation.
    #[derive(Clone, Debug)]
    enum SimulationStep {
        /// A member sees another content.
        Change(usize, u64),
        /// One member hears what another one has now. Those that are cut off from each
        /// other have none of these between them.
        Announce(usize, usize),
        /// The secondary asks a member and transfers what is newer.
        Poll(usize),
        /// A member starts anew, and asks the secondary for its serial, or cannot.
        Restart(usize, bool),
    }

    /// A member: its serials, and the versions that its journal has.
    #[derive(Clone, Debug)]
    struct SimulatedMember {
        /// The serials.
        serials: SerialState,
        /// Contents by serial.
        versions: BTreeMap<u32, u64>,
    }

    /// What a secondary has: serial and content.
    type SecondaryVersion = (u32, u64);

    impl SimulatedMember {
        /// One that starts at some time, as the one with this number.
        fn start(number: u64, content: u64, time: u32) -> Self {
            let mut serials = SerialState::new(time, !content);
            serials.set_stripe(SerialStripe::from_id(number));
            serials.change(content, time);
            let versions = BTreeMap::new();
            let mut member = Self { serials, versions };
            member.record_version();
            member
        }

        /// Notes the version in effect.
        fn record_version(&mut self) {
            self.versions
                .insert(self.serials.serial(), self.serials.content());
        }

        /// Hands over to a secondary what changed since its serial, or all.
        fn transfer(&self, secondary: &mut SecondaryVersion) {
            if !is_newer(self.serials.serial(), secondary.0) {
                return;
            }
            // Changes are put on top of what the secondary has.
            if let Some(content) = self.versions.get(&secondary.0) {
                assert_eq!(
                    *content, secondary.1,
                    "serial {} stands for two contents",
                    secondary.0
                );
            }
            *secondary = (self.serials.serial(), self.serials.content());
        }
    }

    /// Any step of so many members.
    fn step(members: usize) -> impl Strategy<Value = SimulationStep> {
        prop_oneof![
            3 => (0..members, 0..4_u64).prop_map(|(member, content)| SimulationStep::Change(member, content)),
            3 => (0..members, 0..members).prop_map(|(from, to)| SimulationStep::Announce(from, to)),
            3 => (0..members).prop_map(SimulationStep::Poll),
            1 => (0..members, any::<bool>()).prop_map(|(member, queries_secondary)| SimulationStep::Restart(member, queries_secondary)),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(2_000))]

        #[test]
        fn members_agree_and_a_secondary_misses_nothing(
            steps in prop::collection::vec(step(4), 0..60),
            clocks in prop::array::uniform4(0..20_u32),
            last in 0..4_u64,
        ) {
            let mut number = 0..;
            let mut start = |content, time| SimulatedMember::start(number.next().unwrap(), content, time);
            let mut members = clocks.map(|clock| start(0, 1_000 + clock));
            let mut secondary: SecondaryVersion = (1, 99);
            let announce = |members: &mut [SimulatedMember; 4], from: usize, to: usize| {
                let announced = members[from].serials;
                members[to].serials.on_peer_version(announced.serial(), announced.content());
                members[to].record_version();
            };
            for (time, step) in (1_000..).zip(steps) {
                match step {
                    SimulationStep::Change(member, content) => {
                        members[member].serials.change(content, time + clocks[member]);
                        members[member].record_version();
                    }
                    SimulationStep::Announce(from, to) => announce(&mut members, from, to),
                    SimulationStep::Poll(member) => members[member].transfer(&mut secondary),
                    SimulationStep::Restart(member, queries_secondary) => {
                        let content = members[member].serials.content();
                        members[member] = start(content, time + clocks[member]);
                        if queries_secondary {
                            members[member].serials.surpass(secondary.0);
                            members[member].record_version();
                        }
                    }
                }
            }
            // In the end all see the same, and tell it to all, and one asks the secondary.
            for member in &mut members {
                member.serials.change(last, 0);
                member.record_version();
            }
            members[0].serials.surpass(secondary.0.wrapping_sub(1));
            members[0].record_version();
            for round in 0..3 * 16 {
                announce(&mut members, round / 4 % 4, round % 4);
            }
            let serials = members.each_ref().map(|member| member.serials.serial());
            prop_assert!(serials.iter().all(|serial| *serial == serials[0]), "{:?}", serials);
            members[3].transfer(&mut secondary);
            prop_assert_eq!(secondary, (serials[0], last));
        }
    }
}
