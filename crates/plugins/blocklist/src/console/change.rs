//! Changes to rules and pauses, for the API and for the forms of the console.

use std::time::Duration;

use portolan_console::clients::selection::unknown_client_warning;
use portolan_console::http::error::RequestError;
use portolan_console::http::parameters::{UrlParameterError, for_each_parameter, name};
use portolan_console::text::{count, display_name};
use portolan_proto::{Name, Rtype};
use portolan_telemetry::admin::RequestIdentity;
use tracing::info;

use super::BlockingConsole;
use super::items::BlockChangeReport;
use crate::{BlockChangeError, RuleAction};

/// The kinds of change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BlockAction {
    Allow,
    Deny,
    Forget,
    Pause,
    Resume,
    Refresh,
}

/// The parameters of a change. Those that its action does not take are empty.
#[derive(Debug, Default, PartialEq, Eq)]
struct BlockChangeParams {
    name: String,
    client: Option<String>,
    duration: Duration,
}

impl BlockingConsole {
    /// Applies and logs a change. `fields` are its form-encoded parameters, of which those named
    /// in `ignored` belong to the caller.
    pub(super) async fn change_blocking(
        &self,
        action: BlockAction,
        fields: &str,
        ignored: &[&str],
        identity: &RequestIdentity,
    ) -> Result<BlockChangeReport, RequestError> {
        let params = BlockChangeParams::parse(action, fields, ignored);
        let params = params.map_err(RequestError::Parameter)?;
        let author = identity.author().map(|author| author.to_string());
        let (author, client) = (author.unwrap_or_default(), identity.client());
        let state = self.clone();
        // In a task of its own, the change is completed and logged even if the sender disconnects.
        let task = self.console.handles().tasks.spawn_to_end(async move {
            let report = state.apply_block_change(action, &params, &author).await?;
            if report.changed {
                let (action, change) = (action.as_str(), &report.text);
                info!(
                    plugin = "blocklist",
                    action, change, author, client, "blocking changed"
                );
            }
            Ok(report)
        });
        task.await.map_err(|error| RequestError::Server {
            status: 500,
            detail: format!("the change was interrupted: {error}"),
        })?
    }

    async fn apply_block_change(
        &self,
        action: BlockAction,
        params: &BlockChangeParams,
        author: &str,
    ) -> Result<BlockChangeReport, BlockChangeError> {
        let service = &self.service;
        let (name, client) = (&params.name, params.client.as_deref());
        let clients = client.unwrap_or("all clients");
        let is_addition = matches!(
            action,
            BlockAction::Allow | BlockAction::Deny | BlockAction::Pause
        );
        let checked = client.filter(|_| is_addition);
        let warning = checked
            .and_then(|client| unknown_client_warning(&self.console.handles().clients, client));
        let report = |changed, text| {
            Ok(BlockChangeReport {
                changed,
                text,
                warning,
            })
        };
        match action {
            BlockAction::Allow | BlockAction::Deny => {
                let (rule, effect) = match action {
                    BlockAction::Allow => (RuleAction::Allow, "allowed"),
                    _ => (RuleAction::Deny, "blocked"),
                };
                service.set_rule(rule, name, client, author).await?;
                let text = format!("{name} and its subdomains are {effect} for {clients}.");
                report(true, text)
            }
            BlockAction::Forget => match service.forget_rule(name, client, author).await? {
                true => report(
                    true,
                    format!("The rule for {name} and {clients} is removed."),
                ),
                false => report(false, format!("There is no rule for {name} and {clients}.")),
            },
            BlockAction::Pause => {
                service.pause(params.duration, client, author).await?;
                let duration = humantime::format_duration(params.duration);
                report(
                    true,
                    format!("Blocking is paused for {clients} for {duration}."),
                )
            }
            BlockAction::Resume => match (service.resume(client, author).await?, client) {
                (true, Some(client)) => report(true, format!("The pause for {client} has ended.")),
                (true, None) => report(true, "All pauses have ended.".to_owned()),
                (false, Some(client)) => report(false, format!("There is no pause for {client}.")),
                (false, None) => report(false, "Blocking is not paused.".to_owned()),
            },
            BlockAction::Refresh if !service.is_configured() => {
                Err(BlockChangeError::NotConfigured)
            }
            BlockAction::Refresh => {
                let lists = service.refresh();
                report(lists > 0, format!("Refreshing {}.", count(lists, "list")))
            }
        }
    }
}

impl BlockAction {
    /// Each action with its path in the API.
    pub(super) const ROUTES: [(Self, &str); 6] = [
        (Self::Allow, "/api/v1/block/allow"),
        (Self::Deny, "/api/v1/block/deny"),
        (Self::Forget, "/api/v1/block/forget"),
        (Self::Pause, "/api/v1/block/pause"),
        (Self::Resume, "/api/v1/block/resume"),
        (Self::Refresh, "/api/v1/block/refresh"),
    ];

    /// Parses the `action` field of a form.
    pub(super) fn parse(text: &str) -> Result<Self, RequestError> {
        let all = Self::ROUTES.map(|(action, _)| action);
        let found = all.into_iter().find(|action| action.as_str() == text);
        found.ok_or_else(|| {
            let known = all.map(Self::as_str).join(", ");
            let detail = format!("must be one of {known}");
            RequestError::Parameter(UrlParameterError::new("action", detail))
        })
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::Allow => "allow",
            Self::Deny => "deny",
            Self::Forget => "forget",
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::Refresh => "refresh",
        }
    }

    fn parameters(self) -> &'static [&'static str] {
        match self {
            Self::Allow | Self::Deny | Self::Forget => &["name", "client"],
            Self::Pause => &["duration", "client"],
            Self::Resume => &["client"],
            Self::Refresh => &[],
        }
    }
}

impl BlockChangeParams {
    fn parse(
        action: BlockAction,
        fields: &str,
        ignored: &[&str],
    ) -> Result<Self, UrlParameterError> {
        let mut params = Self::default();
        let known = [action.parameters(), ignored].concat();
        for_each_parameter(fields, &known, |key, value| {
            let value = value.trim();
            match key {
                "name" => params.name = display_name(&rule_name(value)?),
                "client" if !value.is_empty() => params.client = Some(value.to_owned()),
                "duration" => {
                    let wrong = |_| format!("{value:?} is not a duration such as 30s, 5m or 1h");
                    params.duration = humantime::parse_duration(value).map_err(wrong)?;
                }
                _ => {}
            }
            Ok(())
        })?;
        if known.contains(&"name") && params.name.is_empty() {
            return Err(UrlParameterError::new("name", "is missing"));
        }
        Ok(params)
    }
}

impl From<BlockChangeError> for RequestError {
    fn from(error: BlockChangeError) -> Self {
        let detail = error.to_string();
        let parameter = match error {
            BlockChangeError::InvalidName(_) => "name",
            BlockChangeError::InvalidClient(_) => "client",
            BlockChangeError::InvalidDuration => "duration",
            BlockChangeError::NotConfigured => {
                return Self::Server {
                    status: 409,
                    detail,
                };
            }
            BlockChangeError::Storage(_) => {
                return Self::Server {
                    status: 507,
                    detail,
                };
            }
        };
        Self::Parameter(UrlParameterError::new(parameter, detail))
    }
}

/// Parses the name of a rule. A URL yields its host, because users paste them from the browser.
fn rule_name(text: &str) -> Result<Name, String> {
    match name(text)? {
        (name, Rtype::A) => Ok(name),
        _ => Err(format!("{text:?} is an address, but a rule needs a name")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_form_may_have_a_url_as_the_name_and_an_empty_client() {
        let form = "action=allow&name=https%3A%2F%2Fshop.example.org%2Fcart&client=+";
        let params = BlockChangeParams::parse(BlockAction::Allow, form, &["action"]).unwrap();
        assert_eq!((&*params.name, params.client), ("shop.example.org", None));
    }

    #[test]
    fn errors_name_the_invalid_parameter() {
        for (action, fields, detail) in [
            (BlockAction::Allow, "client=tv", "name: is missing"),
            (BlockAction::Deny, "name=192.0.2.1", "a rule needs a name"),
            (BlockAction::Pause, "duration=5", "such as 30s, 5m or 1h"),
            (BlockAction::Resume, "name=a", "name: is not one of client"),
            (BlockAction::Refresh, "client=tv", "takes no parameters"),
        ] {
            let error = BlockChangeParams::parse(action, fields, &[]).unwrap_err();
            assert!(error.detail.ends_with(detail), "{}", error.detail);
        }
    }
}
