//! Detects derived names that a local service shares with another project's service on another
//! member.
//!
//! Both are served, with different addresses, so clients reach one or the other, which deserves a
//! warning. The protocol has no field for the project. But Compose names containers
//! `PROJECT-SERVICE-1`, and the container's name is part of each source's description.

use std::collections::{BTreeMap, BTreeSet};

use portolan_problems::{Problem, ProblemReporter};
use portolan_proto::{Name, Rdata};
use portolan_replication::{MemberId, is_derived};
use portolan_table::{RecordRow, SourceKind, SourceOrigin};

use crate::problems;

/// An index of the pattern-derived names of Docker Compose services that do not include the project
/// name, used to report collisions between cluster members.
#[derive(Debug, Default)]
pub(crate) struct NameCollisionDetector {
    /// For each DNS name, the record sources (containers) that claim it.
    holders: BTreeMap<Name, BTreeMap<MemberSourceKey, ComposeServiceClaim>>,
    /// The DNS names that each record source claims.
    names: BTreeMap<MemberSourceKey, Vec<Name>>,
    /// The names that are reported as problems.
    reported: BTreeSet<Name>,
    reporter: ProblemReporter,
}

/// The cluster-wide identity of a record source: its member (`None` for this one) and its key
/// within that member.
type MemberSourceKey = (Option<MemberId>, u64);

/// The Docker Compose project and record data of a service that claims a DNS name.
#[derive(Debug)]
struct ComposeServiceClaim {
    project: String,
    data: Vec<Rdata>,
}

/// A DNS name that a local Docker Compose service shares with another project's service on another
/// cluster member.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct NameCollision {
    pub(crate) name: Name,
    /// The names of the local and the remote Docker Compose project.
    pub(crate) projects: [String; 2],
    /// The cluster member that runs the colliding remote service.
    pub(crate) member: MemberId,
}

impl NameCollisionDetector {
    /// Updates the records of a source of `member` (`None` for this one), whose description is
    /// `origin`. Raises or clears the problems of the affected names.
    pub(crate) fn note(
        &mut self,
        member: Option<&MemberId>,
        key: u64,
        origin: &SourceOrigin,
        rows: &[RecordRow],
    ) {
        let holder: MemberSourceKey = (member.cloned(), key);
        let released = self.release_claims(&holder);

        let mut claimed = Vec::new();
        for (name, claim) in service_claims(key, origin, rows) {
            let holders = self.holders.entry(name.clone()).or_default();
            holders.insert(holder.clone(), claim);
            claimed.push(name.clone());
        }

        for name in released.iter().chain(&claimed) {
            self.report(name);
        }
        if !claimed.is_empty() {
            self.names.insert(holder, claimed);
        }
    }

    /// Removes all claims of a source, and returns their names.
    fn release_claims(&mut self, holder: &MemberSourceKey) -> Vec<Name> {
        let names = self.names.remove(holder).unwrap_or_default();
        for name in &names {
            if let Some(holders) = self.holders.get_mut(name) {
                holders.remove(holder);
                if holders.is_empty() {
                    self.holders.remove(name);
                }
            }
        }
        names
    }

    /// Returns whether a collision of `name` is reported.
    pub(crate) fn is_reported(&self, name: &Name) -> bool {
        self.reported.contains(name)
    }

    /// Raises the problem of `name` if it has a collision, and otherwise clears it.
    fn report(&mut self, name: &Name) {
        let Some(clash) = self.find_collision(name) else {
            if self.reported.remove(name) {
                self.reporter
                    .clear(problems::SERVICE_CLASH, &name.to_string());
            }
            return;
        };
        self.reported.insert(name.clone());
        let [own, other] = &clash.projects;
        let problem = service_clash(&clash);
        self.reporter.raise_with(problem, |problem| {
            tracing::warn!(
                plugin = problems::PLUGIN,
                problem = problem.kind.code,
                hint = problem.remedy,
                "services of the projects {own} here and {other} on {} are both called {name}, \
                 and clients reach one or the other: write names {}",
                clash.member.name(),
                clash.suggested_pattern()
            );
        });
    }

    /// Finds a local and a remote service of different projects that both have this name.
    fn find_collision(&self, name: &Name) -> Option<NameCollision> {
        let holders = self.holders.get(name)?;
        // Local holders have no member, so they sort first.
        let mut local_claims = holders
            .iter()
            .take_while(|((member, _), _)| member.is_none());
        local_claims.find_map(|(_, own)| {
            holders.iter().find_map(|((member, _), other)| {
                let member = member.as_ref()?;
                // Replicas of one project, and claims with the same answers, do not collide.
                if own.project == other.project || own.data == other.data {
                    return None;
                }
                Some(NameCollision {
                    name: name.clone(),
                    projects: [own.project.clone(), other.project.clone()],
                    member: member.clone(),
                })
            })
        })
    }
}

impl NameCollision {
    /// Returns a name pattern that would give the colliding services distinct DNS names.
    pub(crate) fn suggested_pattern(&self) -> String {
        let above = self
            .name
            .parent()
            .map(|above| above.to_string())
            .unwrap_or_default();
        format!("{{service}}.{{project}}.{}", above.trim_end_matches('.'))
    }
}

/// Returns the claims of a source: its active, derived names that name a service without its project.
fn service_claims<'a>(
    key: u64,
    origin: &SourceOrigin,
    rows: &'a [RecordRow],
) -> BTreeMap<&'a Name, ComposeServiceClaim> {
    let mut claims = BTreeMap::new();
    if !is_derived(key) {
        return claims;
    }
    for row in rows.iter().filter(|row| row.is_active()) {
        if let Some(container) = origin.of_kind(SourceKind::CONTAINER_WORD)
            && let Some(project) = omitted_project(&container.name, &row.owner)
        {
            let claim = claims
                .entry(&row.owner)
                .or_insert_with(|| ComposeServiceClaim {
                    project,
                    data: Vec::new(),
                });
            claim.data.push(row.rdata.clone());
        }
    }
    claims
}

/// Extracts the Compose project from a container's name, if `name` starts with its service
/// and does not contain the project.
fn omitted_project(container: &str, name: &Name) -> Option<String> {
    // Compose calls a container PROJECT-SERVICE-NUMBER, or the same with underscores.
    let container = container.to_ascii_lowercase().replace('.', "-");
    let without_number = container.trim_end_matches(|c: char| c.is_ascii_digit());
    if without_number.len() == container.len() {
        return None;
    }
    let is_separator = |c: char| matches!(c, '-' | '_');
    let project_and_service = without_number.strip_suffix(is_separator)?;

    let mut labels = name
        .labels()
        .map(|label| String::from_utf8_lossy(label).to_ascii_lowercase());
    let service = labels.next()?;
    let project = project_and_service
        .strip_suffix(service.as_str())?
        .strip_suffix(is_separator)?;
    if project.is_empty() || labels.any(|label| label == project) {
        return None;
    }
    Some(project.to_owned())
}

fn service_clash(clash: &NameCollision) -> Problem {
    let NameCollision {
        name,
        projects: [own, other],
        member,
    } = clash;
    let text = name.to_string();
    let title = format!("Two services are called {}.", text.trim_end_matches('.'));
    Problem::new(problems::SERVICE_CLASH, text, title)
        .with_plugin(problems::PLUGIN)
        .with_zone(name)
        .with_detail(format!(
            "Clients reach either the project {own} on this host or the project {other} on {}.",
            member.name()
        ))
        .with_remedy(format!(
            "Use the pattern: names {}",
            clash.suggested_pattern()
        ))
}

#[cfg(test)]
mod tests {
    use portolan_replication::DERIVED_KEY_BIT;

    use super::*;

    /// Gives a container one address record, or none if `last` is 0. Returns the details of the
    /// active problems.
    fn note(
        collisions: &mut NameCollisionDetector,
        member: Option<&str>,
        container: &str,
        (name, last): (&str, u8),
    ) -> Vec<String> {
        let member = member.map(|name| MemberId::new(name, 1));
        let origin = crate::testing::container_origin(container);
        let rows: Vec<RecordRow> = (last > 0)
            .then(|| {
                RecordRow::new(
                    name.parse().unwrap(),
                    Rdata::A([192, 0, 2, last].into()),
                    60,
                )
            })
            .into_iter()
            .collect();
        let key = DERIVED_KEY_BIT | u64::try_from(container.len()).unwrap();
        collisions.note(member.as_ref(), key, &origin, &rows);
        collisions
            .reporter
            .active()
            .into_iter()
            .map(|active| active.problem.detail)
            .collect()
    }

    #[test]
    fn collision_between_members_is_reported_once() {
        let mut collisions = NameCollisionDetector::default();
        let none: [String; 0] = [];
        let name = "db.lan";
        assert_eq!(note(&mut collisions, None, "shop-db-1", (name, 1)), none);
        // None of these collide: the same project, the same address, or a different service or
        // name.
        for (container, name, last) in [
            ("shop_db_2", name, 2),
            ("a-db-1", name, 1),
            ("db", name, 2),
            ("blog-db-1", "db.blog.lan", 2),
            ("blog-web-1", name, 2),
        ] {
            let details = note(&mut collisions, Some("b"), container, (name, last));
            assert_eq!(details, none, "{container}");
        }
        let expected =
            ["Clients reach either the project shop on this host or the project wiki on c."];
        let details = note(&mut collisions, Some("c"), "wiki-db-1", (name, 3));
        assert_eq!(details, expected);
        let details = note(&mut collisions, Some("d"), "other-db-1", (name, 4));
        assert_eq!(details, expected);
        assert_eq!(note(&mut collisions, None, "shop-db-1", (name, 0)), none);
    }

    #[test]
    fn withdrawn_source_causes_no_collision() {
        let mut collisions = NameCollisionDetector::default();
        let none: [String; 0] = [];
        for last in [1, 0] {
            let details = note(&mut collisions, Some("b"), "blog-db-1", ("db.lan", last));
            assert_eq!(details, none);
        }
        assert!(collisions.holders.is_empty() && collisions.names.is_empty());
        let own = note(&mut collisions, None, "shop-db-1", ("db.lan", 2));
        assert_eq!(own, none);
    }

    #[test]
    fn suggested_pattern_includes_the_project() {
        let collision = NameCollision {
            name: "db.home.arpa".parse().unwrap(),
            projects: Default::default(),
            member: MemberId::new("b", 1),
        };
        assert_eq!(
            collision.suggested_pattern(),
            "{service}.{project}.home.arpa"
        );
    }
}
