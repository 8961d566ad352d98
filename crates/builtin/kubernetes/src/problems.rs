//! The problems of Kubernetes sources.

use portolan_memory::NotEnoughMemory;
use portolan_problems::{Problem, ProblemKind};

use crate::directive::PLUGIN;
use crate::kind::ResourceKind as Resource;
use crate::object::{MAX_OBJECTS, ObjectKey};
use crate::outcome::SkippedNamesReport;

pub(crate) const UNREACHABLE: ProblemKind = ProblemKind::critical("kubernetes_away");
pub(crate) const FORBIDDEN: ProblemKind = ProblemKind::critical("kubernetes_forbidden");
pub(crate) const TOO_MANY: ProblemKind = ProblemKind::warning("kubernetes_too_many_objects");
pub(crate) const KIND_MISSING: ProblemKind = ProblemKind::notice("kubernetes_kind_missing");
pub(crate) const ADDRESS_LOST: ProblemKind = ProblemKind::notice("kubernetes_address_lost");
pub(crate) const BAD_OBJECTS: ProblemKind = ProblemKind::notice("bad_objects");
pub(crate) const ANNOTATION_IGNORED: ProblemKind =
    ProblemKind::info("kubernetes_annotation_ignored");

pub(crate) fn unreachable(cluster: &str, error: &str, hint: &str) -> Problem {
    let title = format!("Kubernetes ({cluster}) cannot be queried.");
    let mut letters = hint.chars();
    let first = letters.next().into_iter().flat_map(char::to_uppercase);
    problem(UNREACHABLE, cluster.to_owned(), title)
        .with_detail(format!(
            "Requests fail: {error}. Only objects that were listed before have names."
        ))
        .with_remedy(first.chain(letters).chain(['.']).collect::<String>())
}

pub(crate) fn forbidden(cluster: &str, resource: Resource) -> Problem {
    let name = resource.name();
    let title = format!("Kubernetes ({cluster}) forbids listing {name}.");
    let detail = match resource {
        Resource::Namespace => {
            "The namespace selectors of listeners cannot be evaluated, so a route may get the \
             names of a listener that does not admit it."
        }
        _ => "Only objects that were listed before have names.",
    };
    problem(FORBIDDEN, format!("{name} ({cluster})"), title)
        .with_detail(detail)
        .with_remedy(format!("Add to the ClusterRole: {}", resource.rule()))
}

pub(crate) fn too_many(
    cluster: &str,
    resource: Resource,
    refusal: Option<NotEnoughMemory>,
) -> Problem {
    let name = resource.name();
    let title = format!("Kubernetes ({cluster}) has too many objects of the kind {name}.");
    let detail = match refusal {
        Some(error) => format!("Some are not read: {error}."),
        None => format!("Only {MAX_OBJECTS} of them are read."),
    };
    problem(TOO_MANY, format!("{name} ({cluster})"), title)
        .with_detail(detail)
        .with_remedy(
            "Limit the objects with 'namespaces' or 'resources', or delete some and restart the \
             server.",
        )
}

pub(crate) fn kind_missing(cluster: &str, resource: Resource) -> Problem {
    let name = resource.name();
    let title = format!("The kind {name} is not installed in Kubernetes ({cluster}).");
    problem(KIND_MISSING, format!("{name} ({cluster})"), title)
        .with_detail("It is listed in 'resources'. The server checks for it every 30 seconds.")
        .with_remedy(format!(
            "Install its CustomResourceDefinition, or remove {name} from 'resources'."
        ))
}

pub(crate) fn address_lost(cluster: &str, object: &ObjectKey, until: &str) -> Problem {
    let title = format!("{object} has lost its addresses.");
    problem(ADDRESS_LOST, subject(cluster, object), title)
        .with_detail(format!("Its last addresses are served until {until}."))
        .with_remedy("Check the load balancer or the controller that writes the object's status.")
}

pub(crate) fn bad_object(
    cluster: &str,
    object: &ObjectKey,
    omission: &SkippedNamesReport,
) -> Problem {
    let title = format!("Part of {object} is ignored.");
    problem(BAD_OBJECTS, subject(cluster, object), title)
        .with_detail(format!("In {object}, {}.", omission.why))
        .with_remedy(omission.remedy)
}

pub(crate) fn annotation_ignored(cluster: &str, annotation: &str, example: &ObjectKey) -> Problem {
    let title = format!("The annotation {annotation} is ignored.");
    problem(
        ANNOTATION_IGNORED,
        format!("{annotation} ({cluster})"),
        title,
    )
    .with_detail(format!(
        "Objects that have it, such as {example}, are published without it."
    ))
    .with_remedy("Remove it, unless another program reads it.")
}

/// Returns the text that identifies a Kubernetes object in problem reports.
pub(crate) fn subject(cluster: &str, object: &ObjectKey) -> String {
    format!("{object} ({cluster})")
}

fn problem(kind: ProblemKind, subject: String, title: String) -> Problem {
    Problem::new(kind, subject, title).with_plugin(PLUGIN)
}
