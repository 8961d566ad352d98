//! Discovery of zones from the provider.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{ManagedZone, Publisher};
use crate::provider::DnsProvider;

/// The interval at which the provider is queried for its zones.
const DISCOVERY_INTERVAL: Duration = Duration::from_hours(1);

impl<P: DnsProvider> Publisher<P> {
    /// Queries the provider for its zones, if discovery is due.
    pub(super) async fn discover_zones(&mut self) {
        let is_due =
            |it: &ManagedZone| self.is_scheduled(it) && it.schedule.due() <= Instant::now();
        let is_due = self.discovery.as_ref().is_some_and(is_due);
        let Some(mut discovery) = self.discovery.take_if(|_| is_due) else {
            return;
        };
        let begin = Instant::now();
        match self.provider.zones().await {
            Ok(found) => {
                let gone = self
                    .zones
                    .extract_if(.., |zone| !found.contains(&zone.apex))
                    .map(|zone| zone.apex);
                for apex in gone.chain([discovery.apex.clone()]) {
                    self.reports
                        .forget(&(Arc::from(self.config.name.as_str()), apex));
                }
                for apex in found.iter().filter(|it| !self.config.zones.contains(it)) {
                    let mut zone = ManagedZone::new(apex.clone(), self.config.timing);
                    Arc::make_mut(&mut zone.report).elsewhere = self.remote_leader();
                    self.store_report(&zone);
                    self.zones.push(zone);
                }
                self.config.zones = found;
                discovery.report = Arc::default();
                discovery.schedule.done(None, begin, 0.0);
                discovery.schedule.postpone(begin + DISCOVERY_INTERVAL);
            }
            Err(failure) => {
                self.families
                    .count_cycle(&self.config.name, false, begin.elapsed().as_secs_f64());
                self.handle_failure(&mut discovery, &failure);
            }
        }
        self.discovery = Some(discovery);
    }
}
