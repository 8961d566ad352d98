//! Adds and removes run-time rules and pauses.

use std::time::Duration;

use portolan_clients::ClientPattern;
use portolan_state::{SettingChange, SettingsError};

use super::BlocklistService;
use crate::directive::rule_name;
use crate::overrides::{PAUSE_VALUE, pause_key, rule_key};
use crate::status::RuleAction;

/// The reason why a rule or a pause was not changed. Its text includes the fix.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BlockChangeError {
    /// No server block filters queries.
    #[error("nothing is filtered: add a blocklist directive to a server block that has forward")]
    NotConfigured,
    /// The name is not a domain name.
    #[error("{0}")]
    InvalidName(String),
    /// The word does not select clients.
    #[error("{0}")]
    InvalidClient(String),
    /// The pause is too short or too long.
    #[error("a pause lasts from 1s to 720h: write a duration such as 5m")]
    InvalidDuration,
    /// The change exceeds a limit or cannot be stored.
    #[error("{0}")]
    Storage(String),
}

const MAX_PAUSE: Duration = Duration::from_hours(720);

/// Each method takes the clients that the change is for, or `None` for all, and the change's
/// author. On success the change is stored and applies to the next query. The caller logs it.
impl BlocklistService {
    /// Allows or denies a name and its subdomains, replacing any rule for the same name and client.
    ///
    /// # Errors
    ///
    /// See [`BlockChangeError`].
    pub async fn set_rule(
        &self,
        action: RuleAction,
        name: &str,
        client: Option<&str>,
        author: &str,
    ) -> Result<(), BlockChangeError> {
        let name = rule_name(name).map_err(BlockChangeError::InvalidName)?;
        let key = rule_key(&name, parse_client(client)?.as_ref());
        self.set(key, action.as_str(), None, author).await
    }

    /// Removes the rule for a name and a client, and returns whether there was one.
    ///
    /// # Errors
    ///
    /// See [`BlockChangeError`].
    pub async fn forget_rule(
        &self,
        name: &str,
        client: Option<&str>,
        author: &str,
    ) -> Result<bool, BlockChangeError> {
        let name = rule_name(name).map_err(BlockChangeError::InvalidName)?;
        let key = rule_key(&name, parse_client(client)?.as_ref());
        self.delete(&[key], author).await
    }

    /// Pauses blocking, replacing any pause for the same client.
    ///
    /// # Errors
    ///
    /// See [`BlockChangeError`].
    pub async fn pause(
        &self,
        duration: Duration,
        client: Option<&str>,
        author: &str,
    ) -> Result<(), BlockChangeError> {
        if !(Duration::from_secs(1)..=MAX_PAUSE).contains(&duration) {
            return Err(BlockChangeError::InvalidDuration);
        }
        let key = pause_key(parse_client(client)?.as_ref());
        self.set(key, PAUSE_VALUE, Some(duration), author).await
    }

    /// Ends the pause of a client, or all pauses if there is no client. Returns whether there was
    /// one.
    ///
    /// # Errors
    ///
    /// See [`BlockChangeError`].
    pub async fn resume(
        &self,
        client: Option<&str>,
        author: &str,
    ) -> Result<bool, BlockChangeError> {
        let keys = match parse_client(client)? {
            Some(client) => vec![pause_key(Some(&client))],
            None => {
                // A pause may have arrived from another member a moment ago.
                self.0.overrides.reload();
                let overrides = self.0.overrides.current.load();
                let pauses = overrides.pauses.iter();
                pauses.map(|it| pause_key(it.client.as_ref())).collect()
            }
        };
        self.delete(&keys, author).await
    }

    async fn set(
        &self,
        key: String,
        value: &str,
        lifetime: Option<Duration>,
        author: &str,
    ) -> Result<(), BlockChangeError> {
        self.require_configuration()?;
        let change = SettingChange {
            key,
            value: value.to_owned(),
            lifetime,
            author: author.to_owned(),
        };
        self.0.overrides.settings.set(change).await?;
        self.0.overrides.reload();
        Ok(())
    }

    async fn delete(&self, keys: &[String], author: &str) -> Result<bool, BlockChangeError> {
        self.require_configuration()?;
        let mut existed = false;
        for key in keys {
            existed |= self.0.overrides.settings.delete(key, author).await?;
        }
        self.0.overrides.reload();
        Ok(existed)
    }

    fn require_configuration(&self) -> Result<(), BlockChangeError> {
        self.is_configured()
            .then_some(())
            .ok_or(BlockChangeError::NotConfigured)
    }
}

fn parse_client(client: Option<&str>) -> Result<Option<ClientPattern>, BlockChangeError> {
    let pattern = client.map(str::parse::<ClientPattern>).transpose();
    pattern.map_err(|error| BlockChangeError::InvalidClient(error.to_string()))
}

impl From<SettingsError> for BlockChangeError {
    fn from(error: SettingsError) -> Self {
        Self::Storage(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use portolan_forward::{ForwardContext, ForwardMetrics, Resolver};
    use portolan_runtime::Tasks;
    use portolan_state::{SharedSettings, StateDirectory};
    use prometheus::Registry;
    use tokio::runtime::Handle;

    use super::*;
    use crate::{BlockUpstreams, BlocklistDependencies, BlocklistPlan};

    #[tokio::test]
    async fn resume_ends_a_pause_that_has_just_arrived_from_another_member() {
        let settings = SharedSettings::new(StateDirectory::new(None));
        settings.open().await;
        let service = service_that_does_not_follow(settings.clone());
        let pause = SettingChange {
            key: pause_key(None),
            value: PAUSE_VALUE.to_owned(),
            lifetime: Some(MAX_PAUSE),
            author: "root".to_owned(),
        };
        settings.set(pause).await.unwrap();

        assert_eq!(service.resume(None, "root").await, Ok(true));
        assert!(service.pauses().is_empty());
    }

    /// Returns a configured service without the task that notices changes of `settings`.
    fn service_that_does_not_follow(settings: SharedSettings) -> BlocklistService {
        let (registry, tasks) = (Registry::new(), Tasks::default());
        let metrics = ForwardMetrics::register(&registry).unwrap();
        let context = ForwardContext::new(&tasks, metrics);
        let upstreams = BlockUpstreams {
            resolver: Resolver::new(None, Vec::new(), &context),
            runtime: Handle::current(),
        };
        let dependencies = BlocklistDependencies {
            state_directory: StateDirectory::new(None),
            settings,
            clients: Default::default(),
            memory_limit: u64::MAX,
            tasks,
        };
        let service = BlocklistService::new(dependencies, &registry).unwrap();
        let mut plan = BlocklistPlan::default();
        service.add_block(&mut plan, 0, &[], upstreams);
        service.0.active.store(Arc::new(plan));
        service
    }
}
