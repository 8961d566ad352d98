//! Takes groups and clients offline, brings them online, and gives them more time.

use std::time::{Duration, Instant};

use portolan_clients::{ClientName, ClientPattern};

use super::Draft;
use crate::exception::{ExtraTime, OfflineException};
use crate::group::{Group, GroupOverride};
use crate::offline::{OfflinePeriods, OfflineState, next_start_while_offline, state_with};
use crate::{Audience, ChangeError, Remedy, Setting, SettingKind, Stored};

/// A client whose state is changed.
#[derive(Clone, Debug)]
pub struct ChosenClient {
    /// The pattern under which the change is stored.
    pub pattern: ClientPattern,
    /// The patterns of all other exceptions that select the same device.
    pub aliases: Vec<ClientPattern>,
    /// The name of its group.
    pub group: ClientName,
}

impl Draft {
    /// Takes a group offline for a time, or until it is brought online. That ends its extra time, and
    /// that of every client which may be in it.
    ///
    /// # Errors
    ///
    /// Fails if the group does not exist, or if the time is too short or too long.
    pub fn take_offline(
        &mut self,
        name: ClientName,
        duration: Option<Duration>,
    ) -> Result<(), ChangeError> {
        let ends = self.end_of_offline_time(duration)?;
        self.subject_group(name)?;
        let household = &self.household;
        let ended: Vec<_> = household
            .exceptions
            .iter()
            .filter(|exception| {
                let audience = exception.audience();
                let group = household.group_of(&audience);
                !exception.is_offline() && group.is_none_or(|group| group == name)
            })
            .map(|exception| exception.value.clone())
            .collect();
        self.end_exceptions(|exception| ended.contains(exception));
        self.set_override(name, true, ends);
        Ok(())
    }

    /// Brings a group online until the next start of its schedule.
    ///
    /// # Errors
    ///
    /// Fails if the group does not exist.
    pub fn bring_online(&mut self, name: ClientName) -> Result<(), ChangeError> {
        match next_start_while_offline(self.subject_group(name)?, self.now) {
            Some(start) => self.set_override(name, false, Some(start)),
            None => self.end_override(name),
        }
        Ok(())
    }

    /// Moves the start of a group's present or next offline time, and returns whether it has one.
    ///
    /// # Errors
    ///
    /// Fails if the group does not exist, or if the time is too short or too long.
    pub fn give_group_time(
        &mut self,
        name: ClientName,
        duration: Duration,
    ) -> Result<bool, ChangeError> {
        self.add_extra_time(Audience::Group(name), duration, |draft| {
            Ok(draft.periods_of(name)?.state(draft.now.instant))
        })
    }

    /// Takes a client offline for a time, or until it is brought online. That ends its extra time.
    ///
    /// # Errors
    ///
    /// Fails if the time is too short or too long.
    pub fn take_client_offline(
        &mut self,
        client: &ChosenClient,
        duration: Option<Duration>,
    ) -> Result<(), ChangeError> {
        let ends = self.end_of_offline_time(duration)?;
        self.end_exceptions(|exception| client.has(exception) && !exception.is_offline());
        self.add_exception(OfflineException::ClientOffline(
            client.pattern.clone(),
            ends,
        ));
        Ok(())
    }

    /// Ends the offline time of a client. If it has none of its own, it is online for the rest of its
    /// group's. Returns whether it had either.
    ///
    /// # Errors
    ///
    /// Fails if the group's offline time has no end.
    pub fn bring_client_online(&mut self, client: &ChosenClient) -> Result<bool, ChangeError> {
        if !self
            .end_exceptions(|exception| client.has(exception) && exception.is_offline())
            .is_empty()
        {
            return Ok(true);
        }
        let state = self.periods_of(client.group)?.state(self.now.instant);
        if state.is_offline {
            let until = state.until.ok_or_else(|| {
                let cause = format!(
                    "the group {} is offline without an end, so a client needs a duration",
                    client.group
                );
                ChangeError::invalid("duration", cause)
                    .with_remedy(Remedy::BringOnline(client.group))
            })?;
            self.add_exception(OfflineException::ExtraTime(
                Audience::Clients(client.pattern.clone()),
                ExtraTime::new(self.now.instant, until - self.now.instant),
            ));
        }
        Ok(state.is_offline)
    }

    /// Moves the start of a client's present or next offline time, and returns whether it has one.
    ///
    /// # Errors
    ///
    /// Fails if the time is too short or too long.
    pub fn give_client_time(
        &mut self,
        client: &ChosenClient,
        duration: Duration,
    ) -> Result<bool, ChangeError> {
        self.add_extra_time(
            Audience::Clients(client.pattern.clone()),
            duration,
            |draft| {
                let own = draft
                    .household
                    .exceptions
                    .iter()
                    .map(|exception| &exception.value)
                    .filter(|exception| client.has(exception));
                Ok(state_with(
                    own,
                    &draft.periods_of(client.group)?,
                    draft.now.instant,
                ))
            },
        )
    }

    /// Adapts the time online of a group to a new schedule. It goes on only if it was still lifting the
    /// `old` one, because otherwise it was for an earlier night.
    pub(super) fn reschedule_time_online(&mut self, old: &Group) -> Result<(), ChangeError> {
        let is_online = self
            .household
            .overrides
            .iter()
            .any(|state| state.group == old.name && !state.is_offline);
        if is_online {
            match next_start_while_offline(old, self.now) {
                Some(_) => self.bring_online(old.name)?,
                None => self.end_override(old.name),
            }
        }
        Ok(())
    }

    /// Deletes the exceptions of a client or a group, and gives them to `new_audience` if there is one.
    pub(super) fn move_exceptions(&mut self, audience: &Audience, new_audience: Option<&Audience>) {
        for exception in self.end_exceptions(|exception| exception.audience() == *audience) {
            match (exception, new_audience.cloned()) {
                (OfflineException::ClientOffline(_, end), Some(Audience::Clients(pattern))) => {
                    self.add_exception(OfflineException::ClientOffline(pattern, end));
                }
                (OfflineException::ExtraTime(_, time), Some(audience)) => {
                    self.add_exception(OfflineException::ExtraTime(audience, time));
                }
                _ => {}
            }
        }
    }

    pub(super) fn end_override(&mut self, group: ClientName) {
        self.delete(SettingKind::GroupOverride.key(group));
        self.household
            .overrides
            .retain(|state| state.group != group);
    }

    fn set_override(&mut self, group: ClientName, is_offline: bool, ends: Option<Instant>) {
        let state = GroupOverride { group, is_offline };
        self.store(&Setting::GroupOverride(state), ends);
        self.household
            .overrides
            .retain(|other| other.group != group);
        self.household.overrides.push(Stored::latest(state, ends));
    }

    fn periods_of(&self, group: ClientName) -> Result<OfflinePeriods, ChangeError> {
        Ok(self
            .household
            .offline_periods(self.subject_group(group)?, self.now))
    }

    fn end_of_offline_time(
        &self,
        duration: Option<Duration>,
    ) -> Result<Option<Instant>, ChangeError> {
        duration
            .map(|duration| self.end_after(duration, "offline time", "duration"))
            .transpose()
    }

    /// Stores extra time at the start of the next offline time, or adds it to earlier extra time that
    /// still lifts one. Returns whether there is such a start.
    fn add_extra_time(
        &mut self,
        audience: Audience,
        duration: Duration,
        state: impl Fn(&Self) -> Result<OfflineState, ChangeError>,
    ) -> Result<bool, ChangeError> {
        self.end_after(duration, "extra time", "duration")?;
        let now = self.now.instant;
        let Some(start) = state(self)?.start(now) else {
            return Ok(false);
        };
        // The new exception takes its key.
        let is_own = |exception: &mut Stored<OfflineException>| {
            !exception.is_offline() && exception.audience() == audience
        };
        let earlier = self
            .household
            .exceptions
            .extract_if(.., is_own)
            .find_map(|exception| exception.extra_time());
        let usual_start = state(self)?.start(now).unwrap_or(start);
        let time = match earlier.filter(|time| time.start(now) <= start && usual_start < time.end) {
            Some(earlier) => earlier.extended(duration),
            None => ExtraTime::new(start, duration),
        };
        self.add_exception(OfflineException::ExtraTime(audience, time));
        Ok(true)
    }

    fn add_exception(&mut self, exception: OfflineException) {
        let key = exception.key();
        let ends = exception.end();
        self.store(&Setting::Exception(exception.clone()), ends);
        self.household.exceptions.retain(|other| other.key() != key);
        self.household
            .exceptions
            .push(Stored::latest(exception, ends));
    }

    fn end_exceptions(
        &mut self,
        is_ended: impl Fn(&OfflineException) -> bool,
    ) -> Vec<OfflineException> {
        let ended: Vec<_> = self
            .household
            .exceptions
            .extract_if(.., |exception| is_ended(exception))
            .map(|exception| exception.value)
            .collect();
        for exception in &ended {
            self.delete(exception.key());
        }
        ended
    }
}

impl ChosenClient {
    fn has(&self, exception: &OfflineException) -> bool {
        exception
            .pattern()
            .is_some_and(|pattern| *pattern == self.pattern || self.aliases.contains(pattern))
    }
}
