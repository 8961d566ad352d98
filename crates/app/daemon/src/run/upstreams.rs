//! Applies the upstreams in the settings, by building the active configuration again with them.

use std::sync::Arc;

use portolan_config::{ServerBlock, ServerBlockScheme, ValidatedConfig};
use portolan_forward::{ForwardStanza, UpstreamChoice, UpstreamConfig, stanza_for_choice};
use portolan_host_network::is_own_address;
use portolan_household::upstreams::KnownUpstreams;
use portolan_inspection::upstreams::AppliedUpstreams;
use portolan_problems::{Problem, ProblemKind};
use portolan_server::{ListenAddr, bind};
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
    /// Whether the last attempt to write the file has failed.
    has_failed_to_store: bool,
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
            has_failed_to_store: false,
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
        self.recall_upstreams().await;
        if applied.choices != self.services.upstreams.choices() {
            self.change_upstreams(config).await;
        }
        self.store_known_upstreams().await;
        self.report_remembered_upstreams();
    }

    /// Tries again to apply the choices that this host could not run, and updates their problems.
    pub(super) async fn inspect_upstreams(&mut self) {
        let applied = self.services.upstreams.applied();
        if let (Some(config), Some(_)) = (applied.config, applied.failure) {
            self.change_upstreams(config).await;
        }
        self.follow_upstreams().await;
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
        let active = self.services.upstreams.applied().active;
        for choice in &plan.wanted {
            let Err(error) = self.check_choice(config, choice).await else {
                plan.usable.push(choice.clone());
                continue;
            };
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
        if config.is_some() {
            self.store_known_upstreams().await;
        } else {
            self.problems.replace(REMEMBERED, None);
        }
        self.publish_upstreams(AppliedUpstreams {
            config,
            choices: plan.wanted.clone(),
            active: plan.usable.clone(),
            failure: plan.failure.clone(),
        });
    }

    async fn change_upstreams(&mut self, config: Arc<ValidatedConfig>) {
        let mut plan = self.plan_upstreams(&config).await;
        let active = self.services.upstreams.applied().active;
        if plan.usable != active {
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
            active,
            failure: plan.failure,
        });
    }

    /// Fails if this host lacks what a choice needs, such as an interface or the certificates of the CAs, or if
    /// it is one of the servers itself.
    async fn check_choice(
        &self,
        config: &ValidatedConfig,
        choice: &UpstreamChoice,
    ) -> anyhow::Result<()> {
        if config.choice_override(&choice.zone).is_some() {
            return Ok(());
        }
        let context = self
            .services
            .forwarding
            .context_for_own_lookups(&self.services.tasks);
        for (block, template) in config.blocks_with_upstream_settings() {
            for upstream in choice.servers.upstreams() {
                anyhow::ensure!(
                    !listens_at(block, &upstream),
                    "{upstream} is this server itself"
                );
            }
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
        let known = read.ok().flatten();
        // Without its usual capabilities, root cannot enter the directory of the final user.
        if known.is_none() && self.services.state_directory.is_held() {
            return;
        }
        let known = known.unwrap_or_default();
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

        let file = Arc::clone(&self.upstreams.file);
        let written = tokio::task::spawn_blocking(move || file.write(&known).map(|()| known)).await;
        let had_failed = std::mem::replace(&mut self.upstreams.has_failed_to_store, true);
        match written {
            Ok(Ok(known)) => {
                self.upstreams.stored = Some(known);
                self.upstreams.has_failed_to_store = false;
            }
            // The next inspection tries again. The settings report a directory that cannot be written.
            Ok(Err(error)) if !had_failed => {
                tracing::warn!(plugin = "forward", %error, "cannot store the last known upstreams");
            }
            _ => {}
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

/// Returns whether `block` gets the queries that are sent to `upstream`.
fn listens_at(block: &ServerBlock, upstream: &UpstreamConfig) -> bool {
    let UpstreamConfig::Addr(address) = upstream else {
        return false;
    };
    let takes_address = |listener: &ListenAddr| match listener.ip {
        Some(ip) if !ip.is_unspecified() => ip == address.ip(),
        _ => address.ip().is_loopback() || is_own_address(address.ip()),
    };
    block
        .keys
        .iter()
        .filter(|key| key.scheme == ServerBlockScheme::Dns && key.port == address.port())
        .flat_map(|key| bind::listeners(&block.bind, key.scheme, key.port))
        .any(|listeners| listeners.keys().any(takes_address))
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
