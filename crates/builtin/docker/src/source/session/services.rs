//! Handles the result of a request for the list of Swarm services.

use portolan_runtime::clock::now;
use portolan_table::LoadState;

use crate::engine::error::EngineError;
use crate::engine::requests::service_lists::{
    ServiceList, ServiceListOutcome, ServiceListScheduler,
};
use crate::inventory::actions::ContainerInventoryActions;
use crate::reports::problems::{
    PLUGIN, SWARM_FAILS, {self},
};
use crate::source::watcher::EngineWatcher;

impl EngineWatcher {
    /// Applies a list of services and returns the remaining actions. An engine that is not a
    /// manager has no services; after any other error, the known services stay.
    pub(super) fn on_services(
        &mut self,
        list: Result<ServiceList, EngineError>,
        lists: &mut ServiceListScheduler,
    ) -> ContainerInventoryActions {
        let (list, error) = match list {
            Ok(list) => (list, None),
            Err(error) => (ServiceList::default(), Some(error)),
        };
        let outcome = ServiceListOutcome::from_error(error.as_ref());
        let mut actions = ContainerInventoryActions::default();
        let is_known = matches!(
            outcome,
            ServiceListOutcome::Listed | ServiceListOutcome::NotManager
        );
        if is_known {
            let earlier = std::mem::replace(&mut self.inventory.refused_service, list.refusal);
            actions = self.inventory.handle_services(list.services, now());
            actions.has_changed |= earlier.is_some() != self.inventory.refused_service.is_some();
        } else {
            self.sink.count_error();
            // The source stays incomplete without the services, or publishers would remove their records.
            actions.reached = LoadState::Unlisted;
        }
        let is_new = lists.handle_outcome(outcome, !actions.changes.is_empty(), now());
        self.report_service_list(error.as_ref(), is_new);
        actions
    }

    /// Reports the outcome of a request for the Swarm service list. `is_new` is set if it differs
    /// from the previous outcome.
    fn report_service_list(&self, error: Option<&EngineError>, is_new: bool) {
        let plugin = PLUGIN;
        let endpoint = &self.config.endpoint;
        match error {
            Some(error) if !error.is_not_swarm_manager() => {
                let problem = problems::swarm_fails(endpoint, error);
                self.reporters.connection.raise_with(problem, |problem| {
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
        self.reporters.connection.retain(SWARM_FAILS, |_| false);
    }
}
