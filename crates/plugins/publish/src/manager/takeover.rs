//! Taking over existing records at the request of the user.

use std::time::Duration;

use portolan_inspection::items::{NamePublishExplanation, PublicationState};
use portolan_proto::Name;
use tokio::time::{Instant, timeout_at};

use super::{PublisherManager, RunningPublisher};
use crate::explain::NamePublishState;
use crate::plan::NamePublishStatusKind;

/// The time that a takeover request waits for the publishers. The command-line client's own timeout
/// is longer.
const TIMEOUT: Duration = Duration::from_secs(8);

impl PublisherManager {
    /// Takes ownership of a name's existing records in every publisher that should publish it, or
    /// just in the publisher named `only`. Returns the resulting state of the name in each.
    pub async fn take_over(&self, name: &Name, only: Option<&str>) -> Vec<NamePublishExplanation> {
        let is_meant = |running: &&RunningPublisher| {
            only.is_none_or(|only| only == running.directive.name)
                && match self.publish_state(running, name) {
                    None | Some(NamePublishState::Unwanted) => false,
                    Some(NamePublishState::Skipped { state, .. }) => {
                        state != NamePublishStatusKind::Outside
                    }
                    Some(_) => true,
                }
        };
        let meant: Vec<_> = self
            .0
            .running
            .lock()
            .iter()
            .filter(is_meant)
            .map(|running| (running.directive.name.clone(), running.takeovers.clone()))
            .collect();

        let deadline = Instant::now() + TIMEOUT;
        let mut publications = Vec::new();
        for (publisher, takeovers) in meant {
            let reply = timeout_at(deadline, takeovers.request(name.clone())).await;
            if reply.is_ok() {
                let own = self
                    .explain(name, &NamePublishState::Unwanted)
                    .into_iter()
                    .filter(|explanation| explanation.publisher == publisher);
                publications.extend(own);
            } else {
                publications.push(NamePublishExplanation {
                    text: format!("{publisher} has not finished within {TIMEOUT:?}."),
                    remedy: Some("Check portolan status, and repeat the command.".to_owned()),
                    state: PublicationState::Pending,
                    publisher,
                });
            }
        }
        publications
    }
}
