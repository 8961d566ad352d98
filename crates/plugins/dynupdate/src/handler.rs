//! Receives the RFC 2136 updates of a server block.

use std::future::ready;
use std::pin::Pin;
use std::time::Duration;

use parking_lot::Mutex;
use portolan_proto::{Class, Name, Rcode, Rtype, UpdateMessage};
use portolan_server::{UpdateHandler, UpdateRequest, UpdateResponse};
use tokio::time::Instant;

use crate::limits::MAX_UNSIGNED_LOG_LINES;
use crate::records::ChangeOrigin;
use crate::refusal::{Refusal, RefusalKind};
use crate::report;
use crate::rights::{KeyRights, relative};
use crate::update::{ChangeRequest, prescan};
use crate::zone::DynamicZone;

/// The dynamic zones of a server block.
#[derive(Debug)]
pub struct DynamicZones {
    zones: Vec<DynamicZone>,
    /// The start of the current second, and the number of unsigned updates since then.
    unsigned: Mutex<(Instant, u32)>,
}

impl DynamicZones {
    pub(crate) fn new(zones: Vec<DynamicZone>) -> Self {
        Self {
            zones,
            unsigned: Mutex::new((Instant::now(), 0)),
        }
    }

    /// Returns the zones, in the order of the configuration.
    pub fn all(&self) -> &[DynamicZone] {
        &self.zones
    }

    /// Returns the closest zone that contains `name`.
    fn enclosing(&self, name: &Name) -> Option<&DynamicZone> {
        self.zones
            .iter()
            .filter(|it| name.is_within(it.apex()))
            .max_by_key(|it| it.apex().label_count())
    }

    /// Returns the zone that the zone section names (RFC 2136 section 3.1.2).
    fn named_by(&self, message: &UpdateMessage) -> Option<&DynamicZone> {
        if message.zone_class != Class::IN {
            return None;
        }
        self.zones.iter().find(|zone| *zone.apex() == message.zone)
    }

    /// Refuses an update that is not signed, or that names no dynamic zone.
    fn refuse(&self, request: &UpdateRequest) -> Refusal {
        let message = &request.message;
        let first = message.updates.iter().chain(&message.prerequisites).next();
        let subject: Option<(Name, Rtype)> = first.map(|it| (it.owner.clone(), it.rtype));
        let meant = first
            .and_then(|it| self.enclosing(&it.owner))
            .or_else(|| self.enclosing(&message.zone));
        let refusal = match self.named_by(message) {
            Some(zone) => {
                zone.shared.metrics.count_update(Rcode::REFUSED);
                Refusal::new(
                    RefusalKind::NotPermitted,
                    "updates must be signed with TSIG",
                )
                .with_hint("Give the client a key that an allow line of dynupdate names.")
            }
            None => self.unknown_zone(message, meant),
        };
        if request.key.is_some() || self.may_log_unsigned() {
            let origin = ChangeOrigin::now(author(request), Some(request.client.ip()));
            report::log_refusal(&message.zone, subject.as_ref(), &origin, &refusal);
            if request.key.is_some()
                && let Some(zone) = meant
            {
                report::remember_refusal(&zone.shared, subject, &origin, &refusal);
            }
        }
        refusal
    }

    fn unknown_zone(&self, message: &UpdateMessage, meant: Option<&DynamicZone>) -> Refusal {
        let reason = match message.zone_class {
            Class::IN => format!("{} is not a dynamic zone", relative(&message.zone)),
            class => format!("there are no dynamic zones in the class {class}"),
        };
        let zones = meant.map_or(&self.zones[..], std::slice::from_ref);
        let names: Vec<String> = zones.iter().take(3).map(|it| relative(it.apex())).collect();
        let hint = format!("Set the zone in the client to {}.", names.join(" or "));
        Refusal::new(RefusalKind::UnknownZone, reason).with_hint(hint)
    }

    /// Counts an unsigned update, and returns whether it may be logged. Anyone can send these.
    fn may_log_unsigned(&self) -> bool {
        let mut window = self.unsigned.lock();
        if window.0.elapsed() >= Duration::from_secs(1) {
            *window = (Instant::now(), 0);
        }
        window.1 = window.1.saturating_add(1);
        window.1 <= MAX_UNSIGNED_LOG_LINES
    }
}

impl UpdateHandler for DynamicZones {
    fn update(
        &self,
        request: UpdateRequest,
    ) -> Pin<Box<dyn Future<Output = UpdateResponse> + Send>> {
        let (Some(zone), Some(key)) = (self.named_by(&request.message), &request.key) else {
            return Box::pin(ready(self.refuse(&request).response()));
        };
        let rights = KeyRights {
            rules: &zone.settings.rules,
            key,
            apex: zone.apex(),
        };
        let checked = prescan::check_update(&request.message, &rights, zone.settings.limits);
        let origin = ChangeOrigin::now(author(&request), Some(request.client.ip()));
        let zone = zone.clone();
        let update = ChangeRequest::Update(request.message);
        Box::pin(async move {
            match zone.submit(update, origin, checked).await {
                Ok(_changes) => UpdateResponse {
                    rcode: Rcode::NOERROR,
                    ede: None,
                },
                Err(refusal) => refusal.response(),
            }
        })
    }

    fn zones(&self) -> Vec<Name> {
        self.zones.iter().map(|it| it.apex().clone()).collect()
    }
}

fn author(request: &UpdateRequest) -> String {
    match &request.key {
        Some(key) => format!("key {}", relative(key)),
        None => "unsigned".to_owned(),
    }
}
