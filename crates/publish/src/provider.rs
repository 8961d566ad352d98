//! What publishes names: it lists a zone and changes it.

use std::sync::Arc;

use portolan_feed::Wanted;
use portolan_proto::Name;

use crate::failure::Failure;
use crate::plan::Change;
use crate::plan::Content;
use crate::plan::Plan;

/// What publishes names.
pub trait Provider: Send + 'static {
    /// A zone as it lists it.
    type Content: Content + Send + Sync;

    /// The zones to work in, where the configuration names none.
    fn zones(&mut self) -> impl Future<Output = Result<Vec<Name>, Failure>> + Send {
        async { Ok(Vec::new()) }
    }

    /// Whether the last listing of a zone had all that is ours, whatever was asked for.
    fn finds_all(&self, zone: &Name) -> bool;

    /// Gives changes the values that the server would make of them.
    fn adjust(&mut self, _plan: &mut Plan) -> impl Future<Output = Result<(), Failure>> + Send {
        async { Ok(()) }
    }

    /// Lists a zone: all of it or an error, never less. One that cannot list zones looks up
    /// what the `questions` are about, and nothing else is found.
    fn list(
        &mut self,
        zone: &Name,
        questions: &Questions,
    ) -> impl Future<Output = Result<Arc<Self::Content>, Failure>> + Send;

    /// Makes changes, each whole or not at all, and says what became of them. Where the server
    /// `is_known` to take changes of ours, what it refuses is a matter of names.
    fn apply(
        &mut self,
        zone: &Name,
        changes: &[Change],
        is_known: bool,
    ) -> impl Future<Output = Applied> + Send;

    /// Another member may write what is wanted as our owner: those values can be ours too.
    fn expect_others(&mut self, _wanted: &Wanted) {}

    /// Lets go of what a cycle needed.
    fn rest(&mut self);
}

/// What matters for names: the names with their types, and where their marks may be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Questions(pub Vec<(Name, Vec<Name>)>);

/// What became of changes.
#[derive(Debug, Default)]
pub struct Applied {
    /// What became of each, in their order: of all, or of those before the failure.
    pub outcomes: Vec<Outcome>,
    /// Why there is no more.
    pub failure: Option<Failure>,
}

/// What became of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It is made.
    Done,
    /// The zone is other than it was listed: nothing was changed.
    Outdated,
    /// The server does not want it, and answers this.
    Refused(String),
}
