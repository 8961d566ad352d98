//! Applies the upstreams in the settings, by building the active configuration again with them.

use std::sync::Arc;

use portolan_config::ValidatedConfig;
use portolan_forward::{ForwardStanza, StanzaBuildError, UpstreamChoice, stanza_for_choice};
use portolan_household::upstreams::KnownUpstreams;
use portolan_inspection::upstreams::AppliedUpstreams;
use portolan_problems::{Problem, ProblemKind};
use portolan_state::{RecoveryFile, SettingsSnapshot};
use tokio::sync::watch;

use super::{START_LOAD_TIMEOUT, Supervisor};
use crate::services::SharedServices;

const NOT_APPLIED: ProblemKind = ProblemKind::warning("upstreams_not_applied");
const REMEMBERED: ProblemKind = ProblemKind::warning("upstreams_remembered");

/// The name of the recovery file with the [`KnownUpstreams`].
const FILE_NAME: &str = "upstreams";

/// The supervisor's state for the upstreams in the settings.
pub(super) struct UpstreamFollower {
    snapshots: watch::Receiver<Arc<SettingsSnapshot>>,
    file: Arc<RecoveryFile<KnownUpstreams>>,
    /// The content of the file, or `None` before it has been read.
    stored: Option<KnownUpstreams>,
    /// The choices with which the active configuration was built.
    active: Vec<UpstreamChoice>,
}

/// The choices for one build of a configuration.
pub(super) struct UpstreamPlan {
    /// The choices in the settings.
    wanted: Vec<UpstreamChoice>,
    /// The same, but each that this host cannot run is replaced by the active one, or left out.
    usable: Vec<UpstreamChoice>,
    /// The reason why one cannot run.
    failure: Option<String>,
}

impl UpstreamFollower {
    pub(super) fn new(services: &SharedServices) -> Self {
        Self {
            snapshots: services.settings.subscribe(),
            file: Arc::new(RecoveryFile::new(&services.state_directory, FILE_NAME)),
            stored: None,
            active: Vec::new(),
        }
    }

    /// Waits until the choices may have changed. Cancel safe.
    pub(super) async fn wait_for_change(&mut self, services: &SharedServices) {
        tokio::select! {
            _ = self.snapshots.changed() => {}
            () = services.upstreams.forgotten() => {}
        }
    }
}

impl UpstreamPlan {
    /// Returns `config` with the choices, or `None` if there are none.
    pub(super) fn apply_to(&self, config: &ValidatedConfig) -> Option<ValidatedConfig> {
        (!self.usable.is_empty()).then(|| config.with_upstreams(&self.usable))
    }
}

impl Supervisor {
    /// Applies the choices if they have changed.
    pub(super) async fn follow_upstreams(&mut self) {
        let applied = self.services.upstreams.applied();
        let Some(config) = applied.config else {
            return;
        };
        if applied.choices != self.services.upstreams.choices() {
            self.change_upstreams(config).await;
        }
        self.store_known_upstreams().await;
        self.report_remembered_upstreams();
    }

    /// Tries again to apply the choices that this host could not run, and updates their problems.
    pub(super) async fn inspect_upstreams(&mut self) {
        match self.services.upstreams.applied() {
            AppliedUpstreams {
                config: Some(config),
                failure: Some(_),
                ..
            } => self.change_upstreams(config).await,
            AppliedUpstreams {
                config: Some(_), ..
            } => self.report_remembered_upstreams(),
            AppliedUpstreams { config: None, .. } => {}
        }
    }

    /// Decides with which choices `config` is built.
    pub(super) async fn plan_upstreams(&mut self, config: &ValidatedConfig) -> UpstreamPlan {
        let mut plan = UpstreamPlan {
            wanted: Vec::new(),
            usable: Vec::new(),
            failure: None,
        };
        if !config.takes_upstream_settings() {
            return plan;
        }
        self.recall_upstreams().await;
        self.services.settings.open_unless_on_standby().await;

        // A setting from another host must not keep this one from starting.
        plan.wanted = self.services.upstreams.choices();
        for choice in &plan.wanted {
            let Err(error) = self.check_choice(config, choice).await else {
                plan.usable.push(choice.clone());
                continue;
            };
            let active = &self.upstreams.active;
            let previous = active.iter().find(|active| active.zone == choice.zone);
            if let Some(previous) = previous
                && self.check_choice(config, previous).await.is_ok()
            {
                plan.usable.push(previous.clone());
            }
            plan.failure = Some(format!("for {}, {error}", choice.zone.phrase()));
        }
        plan
    }

    /// Records that `config` has become active with the choices of `plan`.
    pub(super) async fn note_upstreams(&mut self, config: &ValidatedConfig, plan: &UpstreamPlan) {
        let config = config
            .takes_upstream_settings()
            .then(|| Arc::new(config.clone()));
        self.upstreams.active.clone_from(&plan.usable);
        if config.is_some() {
            self.store_known_upstreams().await;
        } else {
            self.problems.replace(REMEMBERED, None);
        }
        self.publish_upstreams(AppliedUpstreams {
            config,
            choices: plan.wanted.clone(),
            failure: plan.failure.clone(),
        });
    }

    async fn change_upstreams(&mut self, config: Arc<ValidatedConfig>) {
        let mut plan = self.plan_upstreams(&config).await;
        if plan.usable != self.upstreams.active {
            match Box::pin(self.install_with(&config, &plan, START_LOAD_TIMEOUT)).await {
                Ok(_zones) => {
                    return tracing::info!(plugin = "forward", "the upstreams have changed");
                }
                Err(error) => plan.failure = Some(format!("{error:#}")),
            }
        }
        self.publish_upstreams(AppliedUpstreams {
            config: Some(config),
            choices: plan.wanted,
            failure: plan.failure,
        });
    }

    /// Fails if this host lacks what a choice needs, such as an interface or the certificates of the CAs.
    async fn check_choice(
        &self,
        config: &ValidatedConfig,
        choice: &UpstreamChoice,
    ) -> Result<(), StanzaBuildError> {
        if config.choice_override(&choice.zone).is_some() {
            return Ok(());
        }
        let context = self
            .services
            .forwarding
            .context_for_own_lookups(&self.services.tasks);
        for (_, template) in config.blocks_with_upstream_settings() {
            ForwardStanza::prepare([], stanza_for_choice(template, choice), &context).await?;
        }
        Ok(())
    }

    fn publish_upstreams(&self, applied: AppliedUpstreams) {
        let problem = applied.failure.as_deref().map(not_applied);
        self.problems.replace(NOT_APPLIED, problem);
        self.services.upstreams.set_applied(applied);
    }

    /// Reads the last known choices, once. They are all that a server has before it has given up root.
    async fn recall_upstreams(&mut self) {
        if self.upstreams.stored.is_some() {
            return;
        }
        let file = Arc::clone(&self.upstreams.file);
        let read = tokio::task::spawn_blocking(move || file.read()).await;
        let known = read.ok().flatten().unwrap_or_default();
        self.services.upstreams.recall(known.clone());
        self.upstreams.stored = Some(known);
    }

    async fn store_known_upstreams(&mut self) {
        let directory = &self.services.state_directory;
        let known = self.services.upstreams.known();
        let is_stored = self.upstreams.stored.as_ref() == Some(&known);
        if is_stored || directory.is_held() || directory.path().is_none() {
            return;
        }

        // After a failure, the next change tries again. The settings report a directory that cannot be written.
        self.upstreams.stored = Some(known.clone());
        let file = Arc::clone(&self.upstreams.file);
        if let Ok(Err(error)) = tokio::task::spawn_blocking(move || file.write(&known)).await {
            tracing::warn!(plugin = "forward", %error, "cannot store the last known upstreams");
        }
    }

    fn report_remembered_upstreams(&self) {
        // A member that has lost its file is about to get the settings from the others.
        let is_remembered =
            !self.services.settings.is_incomplete() && self.services.upstreams.are_remembered();
        self.problems
            .replace(REMEMBERED, is_remembered.then(remembered));
    }
}

fn not_applied(cause: &str) -> Problem {
    let title = "This host cannot apply the upstreams in the settings.";
    Problem::new(NOT_APPLIED, "", title)
        .with_detail(format!(
            "It keeps the servers that it had, or else those of its Corefile. The cause is: {cause}."
        ))
        .with_remedy("Remove the cause, or choose other servers with `portolan upstreams set`.")
        .with_plugin("forward")
}

fn remembered() -> Problem {
    let title = "This host uses the last known upstreams.";
    Problem::new(REMEMBERED, "", title)
        .with_detail(
            "The stored settings lack them, or have them in a form that this release cannot read. \
             Other members and backups may lack them too.",
        )
        .with_remedy(
            "Fix the other problems with the settings. If this one stays, run `portolan upstreams` \
             to see the servers, and set or reset them again.",
        )
        .with_plugin("forward")
}
