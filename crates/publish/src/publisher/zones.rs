//! Zones that the provider names.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::Publisher;
use super::ZoneState;
use crate::provider::Provider;

/// How often the provider is asked for its zones.
const SEARCH: Duration = Duration::from_hours(1);

// === impl Publisher ===

impl<P: Provider> Publisher<P> {
    /// Asks the provider for its zones, if that is due.
    pub(super) async fn find_zones(&mut self) {
        let is_due = |it: &ZoneState| self.attends(it) && it.schedule.due() <= Instant::now();
        let is_due = self.search.as_ref().is_some_and(is_due);
        let Some(mut search) = self.search.take_if(|_| is_due) else {
            return;
        };
        let begin = Instant::now();
        match self.provider.zones().await {
            Ok(found) => {
                let is_gone = |zone: &mut ZoneState| !found.contains(&zone.apex);
                let gone = self.zones.extract_if(.., is_gone).map(|zone| zone.apex);
                for apex in gone.chain([search.apex.clone()]) {
                    self.reports.forget(&(Arc::clone(&self.config.name), apex));
                }
                for apex in found.iter().filter(|it| !self.config.zones.contains(it)) {
                    let mut zone = ZoneState::new(apex.clone(), self.config.pace);
                    Arc::make_mut(&mut zone.report).elsewhere = self.elsewhere();
                    self.show(&zone);
                    self.zones.push(zone);
                }
                self.config.zones = found;
                search.report = Arc::default();
                search.schedule.done(None, begin, 0.0);
                search.schedule.postpone(begin + SEARCH);
            }
            Err(failure) => {
                self.families
                    .count_cycle(&self.config.name, false, begin.elapsed().as_secs_f64());
                self.fail(&mut search, &failure);
            }
        }
        self.search = Some(search);
    }
}
