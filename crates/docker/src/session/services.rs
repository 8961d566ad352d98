//! What follows from a list of services, or from its failure.

use super::service_lists::Outcome;
use super::service_lists::ServiceLists;
use crate::clock::now;
use crate::error::Error;
use crate::inventory::Actions;
use crate::problems::{self, PLUGIN, SWARM_FAILS};
use crate::swarm::Service;
use crate::watcher::End;
use crate::watcher::Watcher;

// === impl Watcher ===

impl Watcher {
    /// Takes a list of services, and gives what is left to do. An engine that is no manager
    /// has none; while one cannot tell, what is known stays.
    pub(super) async fn on_services(
        &mut self,
        list: Result<Vec<Service>, Error>,
        lists: &mut ServiceLists,
    ) -> Result<Actions, End> {
        let (services, error) = match list {
            Ok(services) => (services, None),
            Err(error) => (Vec::new(), Some(error)),
        };
        let outcome = Outcome::of(error.as_ref());
        let mut actions = Actions::default();
        let is_known = matches!(outcome, Outcome::Listed | Outcome::NoManager);
        if is_known {
            actions = self.inventory.handle_services(&services, now());
            self.questions.services.send_replace(services);
        } else {
            self.outlet.count_error();
        }
        let is_new = lists.handle_outcome(outcome, !actions.changes.is_empty(), now());
        self.report(error.as_ref(), is_new);
        if is_known && let Some(due) = self.inventory.services_due() {
            lists.list_by(due);
        }
        // Publishers remove what a complete sync lacks.
        if !is_known {
            self.outlet.first_attempt_failed();
        } else if std::mem::take(&mut self.awaits_services) {
            self.send_first(&mut actions).await?;
        }
        Ok(actions)
    }

    /// Reports the outcome of a list. `is_new` says that it differs from the last one.
    fn report(&self, error: Option<&Error>, is_new: bool) {
        let (plugin, endpoint) = (PLUGIN, &self.config.endpoint);
        match error {
            Some(error) if !error.is_no_manager() => {
                let problem = problems::swarm_fails(endpoint, error);
                self.reporter.raise_with(problem, |problem| {
                    tracing::warn!(
                        plugin, %endpoint, %error, problem = problem.kind.code,
                        hint = problem.remedy,
                        "cannot list the services of the swarm, keeping what is known"
                    );
                });
                return;
            }
            _ if !is_new => {}
            Some(_) => tracing::info!(plugin, %endpoint,
                "the engine is no swarm manager and knows no services, asking again each minute"),
            None => tracing::info!(plugin, %endpoint, "following the services of the swarm"),
        }
        self.reporter.retain(SWARM_FAILS, |_| false);
    }
}
