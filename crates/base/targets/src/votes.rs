//! Voting among cluster members on the health of pool targets.

use std::collections::BTreeMap;

/// One cluster member's health check results, shared as votes: up, down or not yet known for each
/// pool target. The key is a digest of the target's pool, checks and address.
pub type HealthBallot = BTreeMap<u64, Option<bool>>;

/// The other cluster members' health check results for this member's pool targets, counted as up
/// and down votes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PeerHealthVotes {
    /// The other cluster members' up and down votes for each pool target, without those of members
    /// that abstain.
    others: BTreeMap<u64, HealthVoteTally>,
    /// Whether this cluster member abstains from voting on target health, because it sees most
    /// targets down that the others see up.
    pub abstains: bool,
}

/// The number of cluster members whose health checks see one pool target up, and the number that
/// see it down.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HealthVoteTally {
    /// The number of members that see the target up.
    pub up: u16,
    /// The number of members that see the target down.
    pub down: u16,
}

/// Maximum number of health check results that one cluster member shares: two addresses for each
/// pool target that can be configured.
pub const MAX_VOTES: usize = 20_000;

/// The minimum number of pool targets that most other cluster members must see up before a member
/// can abstain from health voting. With fewer, its own broken link cannot be told from broken
/// targets.
const MIN_TO_ABSTAIN: usize = 4;

impl PeerHealthVotes {
    /// Counts the other cluster members' up and down votes for each pool target in `own`.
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

    /// Returns the cluster's up and down votes on a pool target, including this member's health
    /// check result `own`. If this member abstains, its vote is used only when there are no others.
    pub fn tally(&self, target: u64, own: Option<bool>) -> HealthVoteTally {
        let mut tally = self.others.get(&target).copied().unwrap_or_default();
        if let Some(is_up) = own
            && (!self.abstains || tally == HealthVoteTally::default())
        {
            tally.add(is_up);
        }
        tally
    }
}

impl HealthVoteTally {
    /// Returns whether at least `percent` of the voting cluster members see the target up, or
    /// `None` if there are no votes.
    pub fn is_up(self, percent: u8) -> Option<bool> {
        let all = u32::from(self.up) + u32::from(self.down);
        (all > 0).then(|| u32::from(self.up) * 100 >= all * u32::from(percent))
    }

    fn add(&mut self, is_up: bool) {
        self.up += u16::from(is_up);
        self.down += u16::from(!is_up);
    }
}

/// Counts the up and down votes in `ballots` for each pool target that this cluster member checks,
/// as listed in `own`.
fn tallies(own: &HealthBallot, ballots: &[&HealthBallot]) -> BTreeMap<u64, HealthVoteTally> {
    let mut tallies: BTreeMap<u64, HealthVoteTally> = BTreeMap::new();
    for (target, vote) in ballots.iter().copied().flatten() {
        if let Some(is_up) = *vote
            && own.contains_key(target)
        {
            tallies.entry(*target).or_default().add(is_up);
        }
    }
    tallies
}

/// Returns whether a cluster member's health votes are ignored, because it sees most of the targets
/// down that most other members see up.
fn abstains(ballot: &HealthBallot, all: &BTreeMap<u64, HealthVoteTally>) -> bool {
    let mut alive = 0;
    let mut missed = 0;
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

    /// Returns the first member's verdict on each target, and whether that member abstains.
    fn outcome(members: &[&str], agree: u8) -> (String, bool) {
        let ballots: Vec<HealthBallot> = members
            .iter()
            .map(|text| {
                (0..)
                    .zip(text.chars().map(|sign| Some(sign == '+')))
                    .collect()
            })
            .collect();
        let (own, others) = ballots.split_first().unwrap();
        let count = PeerHealthVotes::from_ballots(own, &others.iter().collect::<Vec<_>>());
        let states = own
            .iter()
            .map(|(target, vote)| count.tally(*target, *vote).is_up(agree).unwrap());
        (
            states.map(|is_up| if is_up { '+' } else { '-' }).collect(),
            count.abstains,
        )
    }
}
