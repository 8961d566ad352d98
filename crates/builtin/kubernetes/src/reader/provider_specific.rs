//! Properties that are passed on to webhooks.

use std::sync::Arc;

use portolan_table::{MAX_PROPERTIES, MAX_PROPERTY_LENGTH};

use super::ObjectRecordBuilder;
use crate::outcome::SkippedNameReason;

impl ObjectRecordBuilder<'_> {
    /// Turns each annotation `webhook-NAME` into the property `webhook/NAME`, as external-dns does.
    pub(super) fn read_webhook_annotations(&mut self) {
        let annotations = &self.object.annotations;
        // The first prefix has precedence, so it is applied last.
        let mut prefixes: Vec<&str> = self.config.prefixes().collect();
        prefixes.reverse();
        for prefix in prefixes {
            for (key, value) in annotations.iter() {
                if let Some(annotation) = key.strip_prefix(prefix)
                    && let Some(name) = annotation.strip_prefix("webhook-")
                {
                    self.set_property(&format!("webhook/{name}"), value);
                }
            }
        }
    }

    /// Sets a provider-specific property (external-dns `providerSpecific`) for the names that are
    /// added next, unless that exceeds a limit.
    pub(super) fn set_property(&mut self, name: &str, value: &str) {
        let is_full = self
            .template
            .provider_specific
            .as_deref()
            .is_some_and(|it| it.len() >= MAX_PROPERTIES && !it.contains_key(name));
        if is_full || name.len().max(value.len()) > MAX_PROPERTY_LENGTH {
            let message = format!(
                "is left out: a name has at most {MAX_PROPERTIES} provider-specific properties, \
                 with names and values of at most {MAX_PROPERTY_LENGTH} bytes"
            );
            return self.reject_value(SkippedNameReason::BadTarget, name, &message);
        }
        let properties = self.template.provider_specific.get_or_insert_default();
        Arc::make_mut(properties).insert(name.to_owned(), value.to_owned());
    }
}
