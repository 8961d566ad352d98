//! Changes the upstreams in the settings: tests the servers, stores them, and says what has happened.

mod candidate;
mod findings;
mod members;
mod router;
mod trial;

use std::time::Duration;

use portolan_admin::AdminRequest;
use portolan_admin::error::{RequestError, UrlParameterError, failure};
use portolan_admin::settings::wait_for_members;
use portolan_forward::{ServerList, UpstreamChoice, UpstreamZone};
use portolan_household::change::Draft;
use portolan_household::{ChangeError, Moment};
use portolan_inspection::text::{capitalize, join_abridged};
use portolan_members::ChangedSetting;
use tokio::sync::Mutex;
use tokio::time::timeout;

use self::candidate::Candidate;
pub(crate) use self::members::answer_members;
pub(crate) use self::router::RouterRequest;
use self::trial::TrialReport;
use crate::Console;
use crate::household::{ChangeFailure, change_household};

/// A change that a person asks for.
pub(crate) enum UpstreamRequest {
    Set {
        zone: UpstreamZone,
        servers: ServerList,
    },
    Router(RouterRequest),
    Reset(UpstreamZone),
    ResetRouter,
}

/// The reason why a change is not made.
pub(crate) enum UpstreamRefusal {
    /// The test has failed for this cause, and the change can be forced.
    TestFailed(String),
    Other(RequestError),
}

/// The result of a change.
pub(crate) struct UpstreamConfirmation {
    pub(crate) text: String,
    /// Whether the change has less effect than was asked for.
    pub(crate) has_reservations: bool,
}

/// The edits of the settings that a request comes down to.
#[derive(Clone, Default)]
struct UpstreamChange {
    set: Vec<UpstreamChoice>,
    reset: Vec<UpstreamChoice>,
    /// The sentences that confirm it.
    summary: String,
    /// A reason against it that is known without a test.
    objection: Option<String>,
}

/// Held during a change, so that each starts from the result of the previous one and few tests run at a time.
static TURN: Mutex<()> = Mutex::const_new(());

/// The time for this host to apply a change, which includes a reload that may be running.
const APPLY_TIMEOUT: Duration = Duration::from_secs(15);

const MAX_LISTED_ZONES: usize = 8;

/// Tests and makes a change in the name of `sender`. If it `is_forced`, a failed test is only reported.
pub(crate) async fn change_upstreams(
    console: &Console,
    sender: &AdminRequest,
    request: UpstreamRequest,
    is_forced: bool,
) -> Result<UpstreamConfirmation, UpstreamRefusal> {
    let view = &console.view;
    if !view.upstreams.are_enabled() {
        let detail = "this server takes no upstreams from the settings: add the line \"settings\" to the \
                      forward directive for \".\" in its Corefile";
        return Err(failure(409, detail).into());
    }
    wait_for_members(&view.settings).await?;
    let _turn = TURN.lock().await;

    let change = plan(console, request).await?;
    if !is_forced && let Some(cause) = change.objection {
        return Err(UpstreamRefusal::TestFailed(cause));
    }
    // A limit refuses the change whatever the test shows, so it comes first.
    let household = view.household();
    household
        .change(Moment::now(), |draft| change.edit(draft))
        .map_err(|error| RequestError::from(ChangeFailure::from(error)))?;

    let TrialReport { objection, notes } =
        trial::run(console, &change.candidates(), is_forced).await;
    let objection = change.objection.clone().or(objection);
    if !is_forced && let Some(cause) = objection {
        return Err(UpstreamRefusal::TestFailed(cause));
    }

    let mut reservations: Vec<_> = objection
        .map(|cause| format!("{}.", capitalize(&cause)))
        .into_iter()
        .chain(notes)
        .collect();
    reservations.extend(store(console, sender, &change).await?);
    let has_reservations = !reservations.is_empty();
    let mut sentences = vec![change.summary];
    sentences.extend(reservations);
    sentences.extend(console.members.unstored_note().map(str::to_owned));
    Ok(UpstreamConfirmation {
        text: sentences.join(" "),
        has_reservations,
    })
}

async fn plan(console: &Console, request: UpstreamRequest) -> Result<UpstreamChange, RequestError> {
    let current = console.view.upstreams.choices();
    let router_zones: Vec<_> = current
        .iter()
        .filter(|choice| choice.is_router)
        .cloned()
        .collect();
    match request {
        UpstreamRequest::Set { zone, servers } => Ok(UpstreamChange {
            summary: format!("You have chosen {servers} for {}.", zone.phrase()),
            set: vec![UpstreamChoice {
                zone,
                servers,
                is_router: false,
            }],
            ..UpstreamChange::default()
        }),
        UpstreamRequest::Router(router) => {
            let mut change = router::plan(&console.view, router).await;
            change.reset = router_zones;
            change
                .reset
                .retain(|old| change.set.iter().all(|choice| choice.zone != old.zone));
            if !change.reset.is_empty() {
                let ended = format!(
                    " No router is asked any longer for {}.",
                    listed(&change.reset)
                );
                change.summary.push_str(&ended);
            }
            Ok(change)
        }
        UpstreamRequest::Reset(zone) => plan_reset(&current, zone),
        UpstreamRequest::ResetRouter => Ok(UpstreamChange {
            summary: if router_zones.is_empty() {
                "No router is set.".to_owned()
            } else {
                "The router's zones are removed from the settings.".to_owned()
            },
            reset: router_zones,
            ..UpstreamChange::default()
        }),
    }
}

fn plan_reset(
    current: &[UpstreamChoice],
    zone: UpstreamZone,
) -> Result<UpstreamChange, RequestError> {
    let setting = current.iter().find(|choice| choice.zone == zone);
    let is_set = setting.is_some();
    let is_public = zone == UpstreamZone::Public;
    if !is_set && !is_public {
        let message = format!("no servers are set for {zone}: portolan upstreams lists the zones");
        return Err(UrlParameterError::new("zone", message).into());
    }

    let mut summary = if is_set {
        format!("The Corefile decides again where {} go.", zone.phrase())
    } else {
        "The Corefile already decides where public names go.".to_owned()
    };
    if is_public && current.iter().any(|choice| choice.zone != zone) {
        summary.push_str(" The zones keep their servers.");
    }
    Ok(UpstreamChange {
        summary,
        reset: setting.into_iter().cloned().collect(),
        ..UpstreamChange::default()
    })
}

/// Stores a change and waits for its effect. Returns sentences about the hosts on which it has none.
async fn store(
    console: &Console,
    sender: &AdminRequest,
    change: &UpstreamChange,
) -> Result<Vec<String>, RequestError> {
    let view = &console.view;
    let version = console.members.settings_version();
    let author = sender.identity.author_name();
    let stored = change.clone();
    change_household(&view.settings, &author, move |draft| {
        Ok::<_, ChangeFailure>(stored.edit(draft)?)
    })
    .await?;
    tracing::info!(
        plugin = "forward",
        author = &*author,
        client = sender.client.map(tracing::field::display),
        change = change.summary,
        "upstream settings changed"
    );

    let changed = change.set.iter().chain(&change.reset);
    view.upstreams.forget(changed.map(|choice| &choice.zone));
    let members = &console.members;
    let (applied, elsewhere) = tokio::join!(
        timeout(APPLY_TIMEOUT, view.upstreams.catch_up()),
        members.confirm_on_members(version, &ChangedSetting::Upstreams)
    );
    let here = match (applied, view.upstreams.applied().failure) {
        (Err(_), _) => Some("This host has not applied the change yet.".to_owned()),
        (Ok(()), Some(cause)) => Some(format!("This host cannot apply all upstreams: {cause}.")),
        (Ok(()), None) => None,
    };
    Ok(here.into_iter().chain(elsewhere).collect())
}

/// Names the zones of some choices in a sentence.
fn listed(choices: &[UpstreamChoice]) -> String {
    let phrases: Vec<_> = choices.iter().map(|choice| choice.zone.phrase()).collect();
    join_abridged(&phrases, MAX_LISTED_ZONES)
}

impl UpstreamChange {
    fn edit(&self, draft: &mut Draft) -> Result<(), ChangeError> {
        for choice in &self.reset {
            draft.reset_upstreams(choice);
        }
        self.set
            .iter()
            .try_for_each(|choice| draft.set_upstreams(choice.clone()))
    }

    /// Returns the servers that would get names that they do not get now.
    fn candidates(&self) -> Vec<Candidate> {
        if self.set.is_empty() {
            let reset = |choice: &UpstreamChoice| Candidate::Reset(choice.zone.clone());
            self.reset.iter().map(reset).collect()
        } else {
            self.set.iter().cloned().map(Candidate::Chosen).collect()
        }
    }
}

impl From<RequestError> for UpstreamRefusal {
    fn from(error: RequestError) -> Self {
        Self::Other(error)
    }
}

impl From<UrlParameterError> for UpstreamRefusal {
    fn from(error: UrlParameterError) -> Self {
        Self::Other(error.into())
    }
}
