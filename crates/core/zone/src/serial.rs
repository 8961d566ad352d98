//! Serial numbers of zones (RFC 1982), and how the members of a cluster agree on them.
//!
//! A secondary may query any member, and transfers the zone if the serial is higher than its own:
//! either in full, or as the changes since its serial (RFC 1995). So one serial must never identify
//! two contents, even while members cannot reach each other, and members with the same content must
//! converge on one serial.
//!
//! For the first goal, each member numbers new contents from its own [`SoaSerialPartition`]. For the
//! second, members announce their serial and a digest of the content, and a member with the same
//! content adopts the higher serial. This module makes these decisions without a clock or a
//! network.

/// One cluster member's state for choosing the SOA serial of a zone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SoaSerialAllocator {
    /// The current serial.
    serial: u32,
    /// The digest of the zone's current content.
    content: u64,
    /// The highest serial known, whether announced by another cluster member, seen on a secondary
    /// or issued here.
    highest: u32,
    /// The digest of the content that `highest` identifies, or `None` if it is unknown or
    /// ambiguous.
    highest_content: Option<u64>,
    /// The subset of serial numbers from which this cluster member issues serials. It differs from
    /// `assigned` after a collision with another member.
    stripe: SoaSerialPartition,
    /// The subset of serial numbers that was last assigned through `set_stripe`.
    assigned: SoaSerialPartition,
    /// The last serial that this member issued.
    issued: u32,
    /// The digest of the content for which `issued` was issued.
    issued_content: u64,
}

/// The subset of serial numbers that one cluster member may issue, so that members do not issue the
/// same serial for different contents.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SoaSerialPartition {
    /// All serial numbers may be issued, because the server is not in a cluster.
    All,
    /// The serials that leave this remainder when divided by [`STRIPE_COUNT`].
    Every(u8),
}

impl SoaSerialAllocator {
    /// Creates the state for a zone with the given serial and content digest.
    pub fn new(serial: u32, content: u64) -> Self {
        Self {
            serial,
            content,
            highest: serial,
            highest_content: Some(content),
            stripe: SoaSerialPartition::All,
            assigned: SoaSerialPartition::All,
            issued: serial,
            issued_content: content,
        }
    }

    /// Returns the current serial.
    pub fn serial(&self) -> u32 {
        self.serial
    }

    /// Returns the digest of the current content.
    pub fn content(&self) -> u64 {
        self.content
    }

    /// Assigns the subset of serial numbers (stripe) that this cluster member may issue. Repeating
    /// the previous assignment has no effect, because this member may have moved to another stripe
    /// after a collision.
    pub fn set_stripe(&mut self, stripe: SoaSerialPartition) {
        if std::mem::replace(&mut self.assigned, stripe) != stripe {
            self.stripe = stripe;
        }
    }

    /// Records a new content digest and returns the serial for it. A newly issued serial is at
    /// least `floor`, which is the serial of the file or the time in seconds.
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

    /// Records content that comes unmodified from the zone's file or primary, where it has
    /// `serial`. That serial is kept if it is newer than all conflicting ones. Returns the
    /// resulting serial.
    pub fn adopt(&mut self, content: u64, serial: u32) -> u32 {
        let known = if content == self.content {
            self.serial
        } else {
            self.highest
        };
        if !is_newer(serial, known) {
            return self.change(content, serial);
        }
        self.content = content;
        self.set(serial)
    }

    /// Handles another member's announcement of its serial and content digest. Returns this
    /// member's new serial if it changes.
    pub fn on_peer_version(&mut self, serial: u32, content: u64) -> Option<u32> {
        // A later serial of our stripe, or our last serial with other content, means that another
        // member uses the same stripe.
        let is_own = (serial, content) == (self.issued, self.issued_content);
        let is_foreign = !is_own && content != self.content && !is_newer(self.issued, serial);
        if is_foreign
            && self.stripe != SoaSerialPartition::All
            && self.stripe.next(serial) == serial
        {
            self.stripe = self.stripe.other(content);
        }
        if is_newer(serial, self.highest) {
            self.highest = serial;
            self.highest_content = Some(content);
        } else if serial == self.highest && self.highest_content != Some(content) {
            self.highest_content = None;
            if serial == self.serial {
                // The serial is ambiguous: a secondary cannot know which of the two contents it
                // has.
                return Some(self.issue(increment(serial)));
            }
        }
        let is_better = content == self.content && is_newer(serial, self.serial);
        is_better.then(|| self.set(serial))
    }

    /// Raises the zone's serial above `serial`, which a secondary has for unknown content, as after
    /// a restart or when the cluster member that announced the highest serial has left. Returns the
    /// new serial, or `None` if no change was needed.
    pub fn surpass(&mut self, serial: u32) -> Option<u32> {
        if is_newer(serial, self.highest) {
            self.highest = serial;
            self.highest_content = None;
        }
        let is_above = is_newer(self.serial, serial);
        (!is_above).then(|| self.issue(increment(self.highest)))
    }

    /// Issues a serial for the current content: the first one at or after `floor` in this cluster
    /// member's subset of serials.
    fn issue(&mut self, floor: u32) -> u32 {
        self.issued = self.stripe.next(floor);
        self.issued_content = self.content;
        self.set(self.issued)
    }

    /// Makes `serial` the serial of the current content.
    fn set(&mut self, serial: u32) -> u32 {
        self.serial = serial;
        if !is_newer(self.highest, serial) {
            self.highest = serial;
            self.highest_content = Some(self.content);
        }
        serial
    }
}

impl SoaSerialPartition {
    /// Derives a cluster member's subset of serials from a number that identifies it, such as a
    /// digest of its ID.
    pub fn from_id(number: u64) -> Self {
        Self::Every(u8::try_from(number % u64::from(STRIPE_COUNT)).unwrap_or_default())
    }

    /// Returns the first nonzero serial in this subset at or after `floor`.
    fn next(self, floor: u32) -> u32 {
        let serial = match self {
            Self::All => floor,
            Self::Every(stripe) => {
                let ahead = u32::from(stripe).wrapping_sub(floor) % u32::from(STRIPE_COUNT);
                floor.wrapping_add(ahead)
            }
        };
        // Some servers treat serial zero as unset.
        match (serial, self) {
            (0, Self::All) => 1,
            (0, Self::Every(_)) => u32::from(STRIPE_COUNT),
            _ => serial,
        }
    }

    /// Returns a different subset of serials, for use after a collision with another cluster
    /// member. It depends on the content digest, so that the other member is unlikely to choose the
    /// same one.
    fn other(self, content: u64) -> Self {
        match self {
            Self::All => Self::All,
            Self::Every(stripe) => {
                Self::from_id(u64::from(stripe) + 1 + content % (u64::from(STRIPE_COUNT) - 1))
            }
        }
    }
}

/// Returns whether `serial` is later than `other` in serial number arithmetic (RFC 1982 §3.2).
pub fn is_newer(serial: u32, other: u32) -> bool {
    (1..1 << 31).contains(&serial.wrapping_sub(other))
}

/// Returns the later of two serials.
pub fn newest(serial: u32, other: u32) -> u32 {
    if is_newer(serial, other) {
        serial
    } else {
        other
    }
}

/// Returns the seconds from the start of 2026 to a Unix time. A serial follows the clock by adding
/// them, because the Unix time itself is lower than a serial of the form `YYYYMMDDnn`.
pub fn seconds_since_2026(unix_time: u32) -> u32 {
    unix_time.saturating_sub(1_767_225_600)
}

fn increment(serial: u32) -> u32 {
    serial.wrapping_add(1)
}

/// The number of subsets (stripes) into which serials are divided among cluster members. It divides
/// 2^32, so stripes stay aligned when serials wrap around.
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
        assert_eq!(SoaSerialAllocator::new(u32::MAX, 1).change(2, 0), 1);
        assert_eq!(SoaSerialPartition::from_id(0).next(u32::MAX), 64);
        assert_eq!(SoaSerialPartition::from_id(5).next(u32::MAX), 5);
        assert_eq!(
            [0, 5, 6, 69].map(|floor| SoaSerialPartition::from_id(69).next(floor)),
            [5, 5, 69, 69]
        );
    }

    #[test]
    fn an_increased_file_serial_is_kept() {
        let mut serials = SoaSerialAllocator::new(2026010101, 1);
        assert_eq!(serials.change(2, 2026010102), 2026010102);
        // The content changed and the serial did not.
        assert_eq!(serials.change(3, 2026010102), 2026010103);
        assert_eq!(serials.change(3, 2026010104), 2026010103);
        assert_eq!(serials.adopt(3, 2026010102), 2026010103);
        assert_eq!(serials.adopt(3, 2026010104), 2026010104);
        serials.set_stripe(SoaSerialPartition::from_id(0));
        assert_eq!(serials.adopt(4, 2026010105), 2026010105);
        assert_eq!(serials.adopt(5, 2026010105) % 64, 0);
    }

    #[test]
    fn the_serial_does_not_decrease_after_a_restart() {
        let mut serials = SoaSerialAllocator::new(1_000, 1);
        assert_eq!(serials.surpass(900), None);
        assert_eq!(serials.surpass(4_600), Some(4_601));
        assert_eq!(serials.surpass(4_600), None);
    }

    #[test]
    fn members_with_the_same_stripe_move_apart() {
        let mut members = [1, 2].map(|content| {
            let mut serials = SoaSerialAllocator::new(100, 0);
            serials.set_stripe(SoaSerialPartition::from_id(7));
            serials.change(content, 0);
            serials
        });
        assert_eq!(members[0].serial(), members[1].serial());
        let [one, other] = members;
        members[0].on_peer_version(other.serial(), other.content());
        members[1].on_peer_version(one.serial(), one.content());
        assert_ne!(members[0].serial(), members[1].serial());
        let stripes = members.map(|mut member| {
            member.set_stripe(SoaSerialPartition::from_id(7));
            member.change(9, 0) % 64
        });
        assert_ne!(stripes[0], stripes[1]);
    }

    #[test]
    fn a_member_keeps_its_stripe_when_a_slow_peer_repeats_its_serial() {
        let mut serials = SoaSerialAllocator::new(100, 0);
        serials.set_stripe(SoaSerialPartition::from_id(7));
        let issued = serials.change(1, 0);
        serials.on_peer_version(issued + 1, 2);
        serials.change(2, 0);
        serials.on_peer_version(issued, 1);
        assert_eq!(serials.change(3, 0) % 64, 7);
    }

    /// A step of the simulation.
    #[derive(Clone, Debug)]
    enum SimulationStep {
        /// A member's content changes.
        Change(usize, u64),
        /// The first member announces its version to the second. Partitioned members have no such
        /// steps between them.
        Announce(usize, usize),
        /// The secondary polls a member and transfers the zone if it is newer.
        Poll(usize),
        /// A member restarts. The flag is whether it can query the secondary's serial.
        Restart(usize, bool),
    }

    /// A simulated cluster member, with its serial state and the versions in its journal.
    #[derive(Clone, Debug)]
    struct SimulatedMember {
        serials: SoaSerialAllocator,
        /// The content digest of each serial.
        versions: BTreeMap<u32, u64>,
    }

    /// The serial and content digest of the zone on a secondary.
    type SecondaryVersion = (u32, u64);

    impl SimulatedMember {
        /// Starts the member with the ID `number` at `time`.
        fn start(number: u64, content: u64, time: u32) -> Self {
            let mut serials = SoaSerialAllocator::new(time, !content);
            serials.set_stripe(SoaSerialPartition::from_id(number));
            serials.change(content, time);
            let versions = BTreeMap::new();
            let mut member = Self { serials, versions };
            member.record_version();
            member
        }

        /// Records the current version in the journal.
        fn record_version(&mut self) {
            self.versions
                .insert(self.serials.serial(), self.serials.content());
        }

        /// Simulates an incremental or full transfer to a secondary that is behind.
        fn transfer(&self, secondary: &mut SecondaryVersion) {
            if !is_newer(self.serials.serial(), secondary.0) {
                return;
            }
            // An incremental transfer is applied on top of the secondary's content.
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

    /// Generates an arbitrary step for a cluster of `members` members.
    fn step(members: usize) -> impl Strategy<Value = SimulationStep> {
        let change = (0..members, 0..4_u64)
            .prop_map(|(member, content)| SimulationStep::Change(member, content));
        let announce =
            (0..members, 0..members).prop_map(|(from, to)| SimulationStep::Announce(from, to));
        let poll = (0..members).prop_map(SimulationStep::Poll);
        let restart = (0..members, any::<bool>()).prop_map(|(member, queries_secondary)| {
            SimulationStep::Restart(member, queries_secondary)
        });
        prop_oneof![3 => change, 3 => announce, 3 => poll, 1 => restart]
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
            let mut start =
                |content, time| SimulatedMember::start(number.next().unwrap(), content, time);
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
            // Finally, all members get the same content and announce it to each other, and one
            // queries the secondary.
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
