//! `portolan serve`: start, reload, stop.

mod admin_ports;
mod command_socket;
mod config_input;
mod container_ports;
mod digests;
mod inspect;
mod listeners;
mod problems;
mod process_log;
mod reload;
mod state;
mod upstreams;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use portolan_admin::{AdminServer, AdminServices, EndpointKind, PreparedEndpoints};
use portolan_config::{LoadedConfig, ValidatedConfig};
use portolan_problems::ProblemReporter;
use portolan_proto::Name;
use portolan_runtime::clock::tick;
use portolan_runtime::readiness::Readiness;
use portolan_server::{ListenAddr, ListenerRouting, PreparedListeners};
use portolan_state::StateDirectory;
use portolan_telemetry::errors::GoDuration;
use portolan_telemetry::log::LogGuard;
use portolan_telemetry::metrics::MetricsRegistry;
use tokio::sync::mpsc;
use tokio::time::{Instant, MissedTickBehavior};

use self::admin_ports::{ADMIN_RETRY_INTERVAL, AdminPlan, ContainerPorts};
use self::config_input::ConfigInput;
use self::digests::{ConfigDigests, ReloadCounters};
use self::listeners::LoggedListeners;
use self::process_log::{ProcessLog, log_panics};
use self::upstreams::{UpstreamFollower, UpstreamPlan};
use crate::admin::reload::{MAX_QUEUED_RELOADS, ReloadRequest};
use crate::bindings::BindAddressWatcher;
use crate::generation::{ConfigGeneration, ListenPlan};
use crate::load::ConfigOrigin;
use crate::location::block_key;
use crate::options::ServerOptions;
use crate::plugin::{LoadDeadlines, PluginFactory};
use crate::priority::LowPriorityThreads;
use crate::privileges::{PrivilegeDrop, PrivilegeDropResult};
use crate::process::{
    log_warnings, new_metrics_registry, print_banner, query_threads, runtime_builder, start_log,
};
use crate::services::SharedServices;
use crate::signals::{SignalListener, SignalRequest};
use crate::socket_activation::inherited_sockets;
use crate::start_announcement::StartAnnouncement;
use crate::{crashes, port_conflict};

/// The maximum time that startup waits for container engines and API servers before answering
/// queries. Names that load later are served once they arrive.
const START_LOAD_TIMEOUT: Duration = Duration::from_millis(100);

/// The time allowed for queries in flight after the shutdown signal.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// The time allowed for background tasks to end after the drain.
const TASK_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The longest time for which a shutdown waits until the settings are on the disk.
const SAVE_TIMEOUT: Duration = Duration::from_secs(5);

/// The error message for a runtime that cannot be created.
const NO_THREADS: &str = "cannot start threads";

/// The top-level state of a running server, which handles startup, signals, reloads and shutdown.
struct Supervisor {
    input: ConfigInput,
    /// The requests of `portolan reload`.
    reload_requests: mpsc::Receiver<ReloadRequest>,
    /// The process-wide services that outlive reloads.
    services: SharedServices,
    /// Everything that runs for the active configuration. A reload replaces it.
    generation: ConfigGeneration,
    /// Watches the host's addresses for the `bind` directives of the active configuration.
    bindings: BindAddressWatcher,
    upstreams: UpstreamFollower,
    admin: AdminServer,
    admin_plan: AdminPlan,
    container_ports: ContainerPorts,
    listener_log: LoggedListeners,
    /// The state that `/ready` reports.
    readiness: Readiness,
    log: ProcessLog,
    /// The reload metrics.
    counters: ReloadCounters,
    problems: ProblemReporter,
    /// The path of the pid file that is still to be written; `None` once written or if none is
    /// requested.
    pending_pid_file: Option<PathBuf>,
    /// The DNS port that names the abstract socket for commands such as `portolan status`; `None` once
    /// the socket is open.
    pending_command_socket: Option<u16>,
    /// The time limit for a graceful shutdown, if any.
    shutdown_timeout: Option<Duration>,
}

/// Something that the supervisor must react to.
enum Event {
    Signal(SignalRequest),
    /// The `reload` directive is due to check the configuration for changes.
    ReloadDue,
    /// `portolan reload` has been run.
    ReloadCommand(ReloadRequest),
    AdminRetryDue,
    ContainerPortsChanged,
    /// An interface that `bind` names has gained an address. Holds the active configuration.
    NewBindAddress(Arc<ValidatedConfig>),
    /// The settings have changed, and with them perhaps the upstreams.
    SettingsChanged,
    InspectionDue,
    /// The task that writes the record table has ended.
    TableFailed,
    /// A cluster member of this process has ended.
    MemberFailed,
}

/// Runs the server until a signal stops it, and returns the exit code of the process.
///
/// # Errors
///
/// Fails if the server cannot start, for example because its configuration is invalid or a port is
/// in use.
pub fn serve(options: &ServerOptions, plugins: &[PluginFactory]) -> anyhow::Result<ExitCode> {
    let sockets = inherited_sockets()?;
    let announcement = StartAnnouncement::begin();
    let origin = ConfigOrigin::find(options)?;
    let loaded = origin.load(options.port)?;
    let privilege_drop = PrivilegeDrop::plan(options.user.as_deref())?;
    if let Some(privilege_drop) = &privilege_drop {
        privilege_drop.forbid_new_privileges()?;
    }
    let log = start_log(options, &loaded.config)?;

    let low_priority = LowPriorityThreads::default();
    let control = runtime_builder("control", 1)
        .on_thread_start(low_priority.on_thread_start())
        .on_thread_stop(low_priority.on_thread_stop())
        .build()
        .context(NO_THREADS)?;
    let queries = runtime_builder("query", query_threads(&loaded.config))
        .build()
        .context(NO_THREADS)?;

    let code = control.block_on(async {
        // Handle signals from here on: scripts send them as soon as they see the banner.
        let mut signals = SignalListener::listen().context("cannot listen for signals")?;
        let starting = async {
            let metrics = new_metrics_registry(&log)?;
            let readiness = Readiness::default();
            let state = StateDirectory::from_environment(&dns_ports(&loaded.config));
            let services = SharedServices::new(
                &metrics,
                &readiness,
                queries.handle(),
                sockets,
                plugins,
                state,
            )?;
            Supervisor::start(
                options,
                origin,
                loaded,
                log,
                privilege_drop,
                &metrics,
                services,
            )
            .await
        };
        match signals.during(Box::pin(starting)).await {
            Ok((supervisor, next_signal)) => {
                let supervisor = supervisor?;
                let pidfile = options.pidfile.as_deref();
                announcement.finish();
                low_priority.lower_priority();
                Ok(Box::pin(supervisor.run(pidfile, signals, next_signal)).await)
            }
            // Nothing is being served yet, so there is nothing to drain.
            Err(_stop) => Ok(ExitCode::SUCCESS),
        }
    });

    control.shutdown_timeout(TASK_SHUTDOWN_TIMEOUT);
    queries.shutdown_timeout(TASK_SHUTDOWN_TIMEOUT);
    code
}

/// Returns the DNS ports in the order of their blocks, or 0 if there is none. The command socket
/// and the default state directory are named after one.
fn dns_ports(config: &ValidatedConfig) -> Vec<u16> {
    let mut ports: Vec<_> = config
        .blocks
        .iter()
        .flat_map(|block| &block.value.keys)
        .map(|key| key.value.port)
        .collect();
    ports.dedup();
    if ports.is_empty() { vec![0] } else { ports }
}

/// Returns the line of the banner for a zone on one listener.
fn banner_line(zone: &Name, listener: ListenAddr) -> String {
    let key = block_key(listener.scheme, zone, listener.port);
    match listener.ip {
        None => key,
        Some(ip) => format!("{key} on {ip}"),
    }
}

impl Supervisor {
    /// Opens all ports and starts serving.
    async fn start(
        options: &ServerOptions,
        origin: ConfigOrigin,
        loaded: LoadedConfig,
        log: LogGuard,
        privilege_drop: Option<PrivilegeDrop>,
        metrics: &MetricsRegistry,
        services: SharedServices,
    ) -> anyhow::Result<Self> {
        let has_stack_traces = log_panics(metrics.panics().clone());
        let readiness = services.sources.readiness.clone();
        // `/ready` is served before the socket for commands, the pid file and the stored state are.
        let startup_latch = readiness.latch("startup");
        if privilege_drop.is_some() {
            // The ports are opened as root, but stored rules and records are read as the final
            // user.
            services.state_directory.hold();
            services.server.hold_queries();
        }

        let (reload_sender, reload_requests) = mpsc::channel(MAX_QUEUED_RELOADS);
        let admin_services = AdminServices {
            metrics: metrics.clone(),
            readiness: readiness.clone(),
            routes: crate::admin::routes(&services, metrics, &readiness, &reload_sender),
            access_policy: services
                .access
                .policy(&services.server, services.active_config.clone()),
        };
        let mut admin = AdminServer::bind(admin_services, &[])?;
        let container_ports = ContainerPorts::restore(&services.state_directory, &mut admin);
        let counters = ReloadCounters::register(metrics.registry())?;
        let mut supervisor = Self {
            problems: ProblemReporter::new(),
            input: ConfigInput::new(origin, options.port),
            pending_pid_file: options.pidfile.clone(),
            pending_command_socket: dns_ports(&loaded.config).first().copied(),
            shutdown_timeout: loaded.config.shutdown_timeout,
            reload_requests,
            upstreams: UpstreamFollower::new(&services),
            services,
            generation: ConfigGeneration::empty(),
            bindings: BindAddressWatcher::new(),
            admin,
            admin_plan: AdminPlan::default(),
            container_ports,
            listener_log: LoggedListeners::default(),
            readiness,
            // Not taken over earlier, so that it outlives `services` if a step above fails.
            log: ProcessLog::new(log, has_stack_traces),
            counters,
        };

        log_warnings(&loaded);
        supervisor.input.note_origin();
        supervisor.put_settings_on_standby(&loaded.config);
        let banner_lines = supervisor.apply(&loaded, START_LOAD_TIMEOUT).await?;
        supervisor.write_pid_file();
        supervisor
            .continue_as_final_user(privilege_drop, &loaded.config)
            .await?;

        supervisor.report_settings_elsewhere();
        supervisor.report_crashes(&loaded.config).await;
        // Commands take the socket as the sign that they can read and change the stored state.
        supervisor.open_command_sockets();
        drop(startup_latch);
        print_banner(&banner_lines);
        supervisor
            .counters
            .loaded(&supervisor.input.digests.current);
        Ok(supervisor)
    }

    /// Drops privileges if that is planned, and then releases the stored state and the queries,
    /// which have waited for the final user.
    async fn continue_as_final_user(
        &mut self,
        privilege_drop: Option<PrivilegeDrop>,
        config: &ValidatedConfig,
    ) -> anyhow::Result<()> {
        if let Some(privilege_drop) = &privilege_drop {
            self.drop_privileges(privilege_drop, config).await?;
        }

        let services = &self.services;
        services.sources.has_final_user.send_replace(true);
        services.state_directory.release();
        services.zones.save_serials();
        if privilege_drop.is_some() {
            self.update_state(config).await;
        }
        Box::pin(self.follow_upstreams()).await;

        let services = &self.services;
        services.access.accounts.look_for_password().await;

        let now = Instant::now();
        let deadlines = LoadDeadlines {
            network: now,
            files: now,
        };
        services.plugins.ready(deadlines).await?;
        services.server.release_queries();
        Ok(())
    }

    /// Switches to a loaded configuration, or changes nothing on error. Returns the banner line for
    /// each zone and listener.
    async fn apply(
        &mut self,
        loaded: &LoadedConfig,
        load_timeout: Duration,
    ) -> anyhow::Result<Vec<String>> {
        let config = &loaded.config;
        self.input.watch_writers(config).await;
        let banner_lines = Box::pin(self.install(config, load_timeout)).await?;
        self.input.note_origin();
        self.update_state(config).await;
        self.input.digests = ConfigDigests {
            current: config.digest.clone(),
            ..ConfigDigests::default()
        };
        self.note_up_to_date();

        // Each warning has already been logged.
        let ignored = loaded.ignored.iter().map(problems::directive_ignored);
        self.problems
            .replace_with(problems::DIRECTIVE_IGNORED, ignored, |_| ());
        let warnings = problems::config_warnings(&self.input.origin.to_string(), loaded);
        self.problems
            .replace_with(problems::CONFIG_WARNINGS, warnings, |_| ());
        Ok(banner_lines)
    }

    /// Applies the active configuration again, because an interface has gained an address.
    async fn rebind(&mut self, config: &ValidatedConfig) {
        match self.install(config, START_LOAD_TIMEOUT).await {
            Ok(_zones) => tracing::info!(
                plugin = "bind",
                "listening on the new addresses of an interface"
            ),
            Err(error) => self.bindings.failed(&error),
        }
    }

    /// Builds `config` with the upstreams in the settings and starts serving it, without updating the
    /// state that tracks the configuration file.
    async fn install(
        &mut self,
        config: &ValidatedConfig,
        load_timeout: Duration,
    ) -> anyhow::Result<Vec<String>> {
        let upstreams = self.plan_upstreams(config).await;
        self.install_with(config, &upstreams, load_timeout).await
    }

    async fn install_with(
        &mut self,
        config: &ValidatedConfig,
        upstreams: &UpstreamPlan,
        load_timeout: Duration,
    ) -> anyhow::Result<Vec<String>> {
        let with_upstreams = upstreams.apply_to(config);
        let mut next = self
            .generation
            .prepare(
                with_upstreams.as_ref().unwrap_or(config),
                &mut self.services,
                load_timeout,
            )
            .await?;
        let ListenPlan {
            routings,
            endpoints,
            monitor,
            zones,
            locations,
            console_tls,
        } = std::mem::take(&mut next.plan);
        self.services.server.wait_for_closing(routings.keys()).await;

        let plan = AdminPlan {
            endpoints,
            locations,
        };
        let (dns, mut admin) = match self.open_ports(&plan, routings) {
            Ok(opened) => opened,
            Err(error) => {
                self.generation.discard(next, &mut self.services).await;
                return Err(error);
            }
        };

        // Nothing can fail from here on.
        self.admin_plan = plan;
        self.report_admin_ports(&mut admin);
        self.generation.gate_readiness(&next, &self.services);
        let neighbors = self.services.sources.network.neighbors();
        self.services.access.replace(config, neighbors, console_tls);
        self.generation
            .hand_over(next, &mut self.services, |services| {
                services.server.commit(dns);
                self.admin.commit(admin);
                self.readiness.set_monitor(monitor);
            });
        self.follow_active_config(config);
        self.note_upstreams(config, upstreams).await;

        Ok(zones
            .iter()
            .map(|(zone, listener)| banner_line(zone, *listener))
            .collect())
    }

    /// Opens the new HTTP and DNS ports of a configuration, without serving them yet.
    fn open_ports(
        &self,
        plan: &AdminPlan,
        routings: BTreeMap<ListenAddr, ListenerRouting>,
    ) -> anyhow::Result<(PreparedListeners, PreparedEndpoints)> {
        // The image asks for the version endpoint, so it yields to the ports of the Corefile.
        let (displaced, endpoints): (Vec<_>, Vec<_>) =
            plan.endpoints.iter().cloned().partition(|endpoint| {
                endpoint.serves == EndpointKind::Version
                    && port_conflict::takes_dns_port(endpoint, routings.keys())
            });
        let mut admin = port_conflict::check(&endpoints, routings.keys())
            .and_then(|()| self.admin.prepare(&endpoints))
            .map_err(|error| plan.locations.admin_error(error))?;
        for endpoint in displaced {
            admin.skip(endpoint.addr, "this server uses the port for DNS");
        }

        // Open the DNS sockets last: after a later failure, queries already waiting in them would
        // be lost.
        let server = &self.services.server;
        let dns = server
            .prepare(routings)
            .map_err(|error| port_conflict::dns_error(server, &plan.locations, &error))?;
        Ok((dns, admin))
    }

    /// Adapts the log, the reload timer and the watchers to `config`, which has just become active.
    fn follow_active_config(&mut self, config: &ValidatedConfig) {
        self.log.configure(config);
        self.input.reload = config.reload.as_ref().map(|reload| reload.value);
        self.bindings.follow(config);
        self.follow_container_ports();
        self.services.sources.network.set_bound(config);
        self.listener_log.update(&self.services.server, &self.admin);
    }

    /// Switches from root to an ordinary user that keeps access to the Docker engines' sockets.
    async fn drop_privileges(
        &mut self,
        privilege_drop: &PrivilegeDrop,
        config: &ValidatedConfig,
    ) -> anyhow::Result<()> {
        let sockets: Vec<PathBuf> = config
            .blocks
            .iter()
            .flat_map(|block| block.enabled_sources())
            .flat_map(|source| source.effects().sockets)
            .collect();
        let stores_names = config
            .blocks
            .iter()
            .any(|block| block.any_source(|effects| effects.stores_names));
        if stores_names || state::uses_directory(config) {
            self.services.state_directory.create_system_default();
        }

        let directory = self.services.state_directory.path();
        match privilege_drop.apply(&sockets, directory, &self.services.state_subdirectories)? {
            PrivilegeDropResult::Dropped if self.input.is_regular_file => self.check_access().await,
            PrivilegeDropResult::Dropped => {}
            PrivilegeDropResult::StillRoot { error, user } => {
                let problem = problems::running_as_root(&error, &user);
                self.problems.raise_with(problem, |problem| {
                    tracing::warn!(
                        problem = problem.kind.code,
                        "staying root: {error:#} (in a container: cap_add SETUID and SETGID, or \
                         user: \"{user}\")"
                    );
                });
            }
        }
        Ok(())
    }

    /// Handles signals and timers until shutdown. `next_signal` is a signal that arrived during
    /// startup.
    async fn run(
        mut self,
        pidfile: Option<&Path>,
        mut signals: SignalListener,
        mut next_signal: Option<SignalRequest>,
    ) -> ExitCode {
        let mut admin_retry = tokio::time::interval(ADMIN_RETRY_INTERVAL);
        admin_retry.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // The reload timer keeps running while admin ports are retried.
        let mut reload_timer = pin!(self.input.reload_timer());
        let mut inspection_timer = pin!(tick(inspect::MIN_INTERVAL));

        let code = loop {
            let event = match next_signal.take() {
                Some(request) => Event::Signal(request),
                None => tokio::select! {
                    request = signals.next() => Event::Signal(request),
                    () = &mut reload_timer => Event::ReloadDue,
                    Some(request) = self.reload_requests.recv() => Event::ReloadCommand(request),
                    _ = admin_retry.tick(), if self.admin.is_waiting() => Event::AdminRetryDue,
                    () = self.container_ports.changed() => Event::ContainerPortsChanged,
                    config = self.bindings.wait_for_new_address(&self.services.server) => {
                        Event::NewBindAddress(config)
                    }
                    () = self.upstreams.wait_for_change(&self.services) => Event::SettingsChanged,
                    () = &mut inspection_timer => Event::InspectionDue,
                    () = self.services.sources.builder.ended() => Event::TableFailed,
                    () = self.generation.wait_for_member_failure() => Event::MemberFailed,
                },
            };

            match event {
                Event::Signal(SignalRequest::Reload(signal)) => {
                    // The log has the result.
                    let reload = async { drop(self.reload_now(signal).await) };
                    next_signal = signals.until_stop(reload).await;
                    reload_timer.set(self.input.reload_timer());
                }
                Event::ReloadDue => {
                    next_signal = signals.until_stop(self.reload_if_changed()).await;
                    reload_timer.set(self.input.reload_timer());
                }
                Event::ReloadCommand(request) => {
                    next_signal = signals.until_stop(self.answer_reload(request)).await;
                    reload_timer.set(self.input.reload_timer());
                }
                Event::AdminRetryDue => self.retry_admin_ports(),
                Event::ContainerPortsChanged => self.apply_container_ports(),
                Event::NewBindAddress(config) => {
                    next_signal = Box::pin(signals.until_stop(self.rebind(&config))).await;
                }
                Event::SettingsChanged => {
                    next_signal = Box::pin(signals.until_stop(self.follow_upstreams())).await;
                }
                Event::InspectionDue => {
                    let mut interval = inspect::MIN_INTERVAL;
                    let checks = async { interval = self.inspect().await };
                    next_signal = signals.until_stop(checks).await;
                    inspection_timer.set(tick(interval));
                }
                Event::Signal(SignalRequest::Quit) => break ExitCode::SUCCESS,
                Event::Signal(SignalRequest::Terminate) => {
                    tracing::info!("SIGTERM: Shutting down servers then terminating");
                    break self.stop(&mut signals).await;
                }
                Event::Signal(SignalRequest::Interrupt) => {
                    tracing::info!("SIGINT: Shutting down");
                    break self.stop(&mut signals).await;
                }
                Event::TableFailed => {
                    // Names would never change again, so exit and let the service manager restart
                    // us.
                    tracing::error!("the record table is no longer kept, ending");
                    let _ = self.stop(&mut signals).await;
                    break ExitCode::FAILURE;
                }
                Event::MemberFailed => {
                    // Likewise, names would stop being exchanged with other hosts.
                    tracing::error!("the member of the cluster has broken down, ending");
                    let _ = self.stop(&mut signals).await;
                    break ExitCode::FAILURE;
                }
            }
        };

        self.prepare_exit(code, pidfile).await;
        code
    }

    /// Saves what must outlive the process, removes the pid file and flushes the log.
    async fn prepare_exit(&self, code: ExitCode, pidfile: Option<&Path>) {
        if code != ExitCode::FAILURE {
            crashes::note_stop(&self.services.state_directory);
        }

        let saving = tokio::time::timeout(SAVE_TIMEOUT, self.services.settings.save_before_exit());
        let (saved, ()) = tokio::join!(saving, self.services.plugins.shut_down());
        if saved.is_err() {
            tracing::warn!("the settings were not saved within {SAVE_TIMEOUT:?}");
        }

        if let Some(path) = pidfile {
            drop(fs::remove_file(path));
        }
        self.log.flush(TASK_SHUTDOWN_TIMEOUT);
    }

    /// Stops gracefully, unless that takes longer than the shutdown timeout.
    async fn stop(&self, signals: &mut SignalListener) -> ExitCode {
        let stopping = self.stop_gracefully(signals);
        let Some(limit) = self.shutdown_timeout else {
            return stopping.await;
        };
        match tokio::time::timeout(limit, stopping).await {
            Ok(code) => code,
            Err(_) => {
                tracing::warn!(
                    timeout = %GoDuration(limit),
                    "shutdown timeout exceeded, forcing exit"
                );
                ExitCode::SUCCESS
            }
        }
    }

    /// Shuts down in order: reports not ready, waits for the lame-duck time, then drains the
    /// queries in flight.
    async fn stop_gracefully(&self, signals: &mut SignalListener) -> ExitCode {
        self.readiness.shut_down();
        let graceful = async {
            let lameduck = self.generation.lameduck;
            if !lameduck.is_zero() {
                tracing::info!(
                    plugin = "health",
                    "Going into lameduck mode for {}",
                    GoDuration(lameduck),
                );
                tokio::time::sleep(lameduck).await;
            }
            let drained = self.services.server.shut_down(DRAIN_TIMEOUT).await;
            if !drained {
                tracing::warn!("queries in flight were not answered within {DRAIN_TIMEOUT:?}");
            }
        };
        let interrupted = async {
            loop {
                match signals.next().await {
                    SignalRequest::Interrupt => return ExitCode::from(2),
                    SignalRequest::Quit => return ExitCode::SUCCESS,
                    SignalRequest::Terminate | SignalRequest::Reload(_) => {}
                }
            }
        };
        let code = tokio::select! {
            () = graceful => ExitCode::SUCCESS,
            code = interrupted => return code,
        };

        self.generation.leave().await;
        self.generation.flush_errors();
        self.services.tasks.cancel();
        drop(tokio::time::timeout(TASK_SHUTDOWN_TIMEOUT, self.services.tasks.wait()).await);
        code
    }
}
