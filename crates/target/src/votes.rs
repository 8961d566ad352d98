//! What follows when the members of a cluster see a target differently.

use std::collections::BTreeMap;

/// Whether one member sees each target up, once it knows. A target goes by a digest of its
/// pool, its checks and its address.
pub type HealthBallot = BTreeMap<u64, Option<bool>>;

/// What the other members say of the targets of this one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerVotes {
    /// The votes of those that do not abstain.
    others: BTreeMap<u64, VoteTally>,
    /// Whether this member abstains.
    pub abstains: bool,
}

/// The votes on one target.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct VoteTally {
    /// How many see it up.
    pub up: u16,
    /// How many see it down.
    pub down: u16,
}

/// Most votes of one member: two addresses for each target that can be configured.
pub const MAX_VOTES: usize = 20_000;

/// Fewer targets than these do not tell a broken link from broken targets.
const MIN_TO_ABSTAIN: usize = 4;

// === impl Count ===

impl PeerVotes {
    /// Counts the ballots of the other members.
    pub fn from_ballots(own: &HealthBallot, others: &[&HealthBallot]) -> Self {
        let all_ballots = [others, &[own]].concat();
        let all = tallies(own, &all_ballots);
        let mut voters = others.to_vec();
        voters.retain(|ballot| !abstains(ballot, &all));
        Self {
            others: tallies(own, &voters),
            abstains: abstains(own, &all),
        }
    }

    /// The votes that count for a target. A member that abstains goes by what it sees itself
    /// only where nobody else votes.
    pub fn tally(&self, target: u64, own: Option<bool>) -> VoteTally {
        let mut tally = self.others.get(&target).copied().unwrap_or_default();
        if let Some(is_up) = own.filter(|_| !self.abstains || tally == VoteTally::default()) {
            tally.add(is_up);
        }
        tally
    }
}

// === impl Tally ===

impl VoteTally {
    /// Whether at least `percent` of the votes say that it is up, if there are any.
    pub fn is_up(self, percent: u8) -> Option<bool> {
        let all = u32::from(self.up) + u32::from(self.down);
        (all > 0).then(|| u32::from(self.up) * 100 >= all * u32::from(percent))
    }

    /// Adds a vote.
    fn add(&mut self, is_up: bool) {
        self.up += u16::from(is_up);
        self.down += u16::from(!is_up);
    }
}

/// The votes of some ballots on the targets of `own`.
fn tallies(own: &HealthBallot, ballots: &[&HealthBallot]) -> BTreeMap<u64, VoteTally> {
    let mut tallies: BTreeMap<u64, VoteTally> = BTreeMap::new();
    for (target, vote) in ballots.iter().copied().flatten() {
        if let Some(is_up) = vote.filter(|_| own.contains_key(target)) {
            tallies.entry(*target).or_default().add(is_up);
        }
    }
    tallies
}

/// Whether a member sees most of the targets down that most other members see up.
fn abstains(ballot: &HealthBallot, all: &BTreeMap<u64, VoteTally>) -> bool {
    let (mut alive, mut missed) = (0, 0);
    for (target, vote) in ballot {
        if let (Some(is_up), Some(tally)) = (*vote, all.get(target))
            && tally.up - u16::from(is_up) > tally.down - u16::from(!is_up)
        {
            alive += 1;
            missed += usize::from(!is_up);
        }
    }
    alive >= MIN_TO_ABSTAIN && missed * 2 > alive
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_isolated_member_withdraws_no_target() {
        assert_eq!(outcome(&["-", "+", "+"], 50), ("+".into(), false));
        assert_eq!(outcome(&["-", "+"], 50), ("+".into(), false));
        assert_eq!(
            outcome(&["---+", "++++", "++++"], 100),
            ("++++".into(), true)
        );
        assert_eq!(
            outcome(&["++++", "---+", "++++"], 100),
            ("++++".into(), false)
        );
        assert_eq!(outcome(&["---", "+++", "+++"], 100), ("---".into(), false));
    }

    #[test]
    fn a_target_reached_by_one_member_of_three_is_down() {
        assert_eq!(
            outcome(&["+++++", "----+", "----+"], 50),
            ("----+".into(), false)
        );
    }

    #[test]
    fn members_use_their_own_results_if_all_abstain() {
        assert_eq!(
            outcome(&["++++----", "----++++"], 50),
            ("++++----".into(), true)
        );
    }

    /// What the first member makes of each target, and whether it abstains.
    fn outcome(members: &[&str], agree: u8) -> (String, bool) {
        let ballot = |text: &&str| (0..).zip(text.chars().map(|it| Some(it == '+'))).collect();
        let ballots: Vec<HealthBallot> = members.iter().map(ballot).collect();
        let (own, others) = ballots.split_first().unwrap();
        let count = PeerVotes::from_ballots(own, &others.iter().collect::<Vec<_>>());
        let states = own
            .iter()
            .map(|(target, vote)| count.tally(*target, *vote).is_up(agree).unwrap());
        (
            states.map(|is_up| if is_up { '+' } else { '-' }).collect(),
            count.abstains,
        )
    }
}
