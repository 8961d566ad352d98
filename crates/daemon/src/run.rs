//! `portolan serve`: start, reload, stop.

mod digests;
mod reload;

use std::fs;
use std::path::{Path, PathBuf};
use std::pin::pin;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context as _;
use portolan_config::{Config, Loaded};
use portolan_telemetry::admin::{Admin, Services};
use portolan_telemetry::errors::GoDuration;
use portolan_telemetry::log::LogGuard;
use portolan_telemetry::readiness::Readiness;
use tokio::runtime::Runtime;
use tokio::time::MissedTickBehavior;

use self::digests::{Digests, ReloadCounters};
use crate::addresses;
use crate::cli::Options;
use crate::console::Console;
use crate::generation::{Generation, Plan};
use crate::load::Origin;
use crate::parts::{Parts, cores};
use crate::privileges::{Belongings, Descent};
use crate::process::{
    banner, debug, hook_panics, metrics, runtime, stacktrace, start_log, warn, write_pid,
};
use crate::signals::{Request, Signals};
use crate::terminal::complain;
use crate::yielding::Yielding;
use crate::{clash, flush, members, publish, version, wan};

/// How long sources may delay the first answer. What they have not said by
/// then, they say later.
const START_PATIENCE: Duration = Duration::from_millis(100);

/// How long after the first answer sources have, as a rule, said what they know.
const SETTLING: Duration = Duration::from_secs(1);

/// How long queries in flight may take after the signal to stop.
const GRACE: Duration = Duration::from_secs(5);

/// How long background tasks may take to end after that.
const TASKS_GRACE: Duration = Duration::from_secs(1);

/// How often an admin port that another program has is tried again.
const ADMIN_RETRY: Duration = Duration::from_secs(5);

/// What is wrong if there cannot be a runtime.
const NO_THREADS: &str = "cannot start threads";

/// The program at work.
struct Supervisor {
    /// Where the configuration comes from.
    origin: Origin,
    /// Port of server blocks that name none.
    port: Option<u16>,
    /// What generations share.
    parts: Parts,
    /// The configuration in effect.
    generation: Generation,
    /// Its digest, and that of the one that failed last.
    digests: Digests,
    /// `reload` of the configuration in effect.
    reload: Option<portolan_config::Reload>,
    /// The admin endpoints.
    admin: Admin,
    /// What `/ready` looks at.
    readiness: Readiness,
    /// The log.
    log: LogGuard,
    /// What reloads count.
    counters: ReloadCounters,
    /// Whether a panic is logged with its stack, as `errors` may ask.
    stacktrace: Arc<AtomicBool>,
}

/// Serves until told to stop. `settled` is called when the start is over.
pub(crate) fn serve(options: &Options, settled: fn()) -> ExitCode {
    match try_serve(options, settled) {
        Ok(code) => code,
        Err(error) => {
            complain(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

/// Sets up everything, then runs.
fn try_serve(options: &Options, settled: fn()) -> anyhow::Result<ExitCode> {
    let origin = Origin::find(options)?;
    let loaded = origin.load(options.port)?;
    let descent = Descent::plan(options.user.as_deref())?;
    if let Some(descent) = &descent {
        descent.forbid_gain()?;
    }
    let log = start_log(options, &loaded.config)?;
    let yielding = Yielding::default();
    let control = runtime("control", 1)
        .on_thread_start(yielding.started())
        .on_thread_stop(yielding.stopped())
        .build()
        .context(NO_THREADS)?;
    let queries = runtime("query", cores()).build().context(NO_THREADS)?;
    let code = control.block_on(async {
        // From here on a signal is obeyed: scripts send them once they see the
        // banner.
        let mut signals = Signals::listen().context("cannot listen for signals")?;
        let starting = Supervisor::start(options, origin, loaded, log, descent, &queries);
        match signals.during(starting).await {
            Ok((supervisor, waiting)) => {
                let (supervisor, pidfile) = (supervisor?, options.pidfile.as_deref());
                yielding.begin();
                let (tasks, stop) = (&supervisor.parts.tasks, supervisor.parts.stop.clone());
                tasks.spawn(stop.run_until_cancelled_owned(async move {
                    tokio::time::sleep(SETTLING).await;
                    settled();
                }));
                Ok(Box::pin(supervisor.run(pidfile, signals, waiting)).await)
            }
            // Nobody is being served yet.
            Err(_stop) => Ok(ExitCode::SUCCESS),
        }
    });
    control.shutdown_timeout(TASKS_GRACE);
    queries.shutdown_timeout(TASKS_GRACE);
    code
}

// === impl Supervisor ===

impl Supervisor {
    /// Builds everything, opens every port and serves.
    async fn start(
        options: &Options,
        origin: Origin,
        loaded: Loaded,
        log: LogGuard,
        descent: Option<Descent>,
        queries: &Runtime,
    ) -> anyhow::Result<Self> {
        let metrics = metrics(&log)?;
        let stacktrace = Arc::new(AtomicBool::new(false));
        hook_panics(metrics.panics().clone(), Arc::clone(&stacktrace));
        let readiness = Readiness::default();
        let parts = Parts::new(&metrics, &readiness, queries.handle())?;
        let mut routes = vec![
            members::route(parts.clusters.clone()),
            flush::route(parts.caches.clone()),
            version::route(),
            wan::route(parts.sources.wan.clone()),
        ];
        routes.extend(publish::routes(&parts.publishers, &readiness));
        routes.extend(Console::new(&parts, &metrics, &readiness).routes());
        let services = Services {
            metrics: metrics.clone(),
            readiness: readiness.clone(),
            routes,
            readers: parts.access.readers(&parts.server),
        };
        let admin = Admin::bind(services, &[])?;
        let counters = ReloadCounters::register(metrics.registry())?;
        let mut supervisor = Self {
            origin,
            port: options.port,
            parts,
            generation: Generation::none(),
            digests: Digests::default(),
            reload: None,
            admin,
            readiness,
            log,
            counters,
            stacktrace,
        };
        warn(&loaded);
        let zones = supervisor.apply(&loaded.config, START_PATIENCE).await?;
        supervisor.open_socket(&loaded.config);
        if let Some(path) = options.pidfile.as_deref() {
            write_pid(path);
        }
        if let Some(descent) = descent {
            descent.descend(&supervisor.belongings(&loaded.config))?;
        }
        banner(&zones);
        supervisor.counters.loaded(&supervisor.digests.current);
        Ok(supervisor)
    }

    /// Serves `config` from now on, or leaves everything as it was. Gives the
    /// banner's line for each zone and listener.
    async fn apply(&mut self, config: &Config, patience: Duration) -> anyhow::Result<Vec<String>> {
        let mut next = self
            .generation
            .prepare(config, &mut self.parts, patience)
            .await?;
        let Plan {
            routings,
            endpoints,
            monitor,
            zones,
            askers,
        } = std::mem::take(&mut next.plan);
        // What can fail is over once a DNS socket is open: queries that wait in
        // one that is not served would be lost with it.
        let bound = clash::check(&endpoints, routings.keys())
            .and_then(|()| self.admin.prepare(&endpoints))
            .map_err(|error| askers.admin_error(error))
            .and_then(|admin| {
                let dns = self.parts.server.prepare(routings);
                Ok((
                    dns.map_err(|error| clash::dns_error(&askers, &error))?,
                    admin,
                ))
            });
        let (dns, mut admin) = match bound {
            Ok(bound) => bound,
            Err(error) => {
                self.generation.discard(next, &self.parts).await;
                return Err(error);
            }
        };
        for error in admin.taken() {
            let error = askers.admin_error(error).to_string().replace('\n', "; ");
            tracing::error!("{error}; trying again every {ADMIN_RETRY:?}");
        }
        self.generation.count_for_readiness(&next, &self.parts);
        let neighbors = self.parts.sources.network.neighbors();
        let console = config.console.as_ref().map(|console| &console.value);
        self.parts.access.replace(console, neighbors);
        self.parts.server.commit(dns);
        self.admin.commit(admin);
        self.readiness.set_monitor(monitor);
        self.generation.hand_over(next, &self.parts);
        self.log.set_debug(debug(config));
        self.stacktrace.store(stacktrace(config), Ordering::Relaxed);
        self.reload = config.reload.as_ref().map(|reload| reload.value);
        self.digests = Digests {
            current: config.digest.clone(),
            failed: None,
        };
        Ok(zones
            .into_iter()
            .map(|(zone, listener)| {
                let key = addresses::key(listener.scheme.as_str(), &zone, listener.port);
                match listener.ip {
                    None => key,
                    Some(ip) => format!("{key} on {ip}"),
                }
            })
            .collect())
    }

    /// Serves the programs beside this one. It goes without: the ports do the same.
    fn open_socket(&self, config: &Config) {
        let mut keys = config.blocks.iter().flat_map(|block| &block.value.keys);
        let port = keys.next().map_or(0, |key| key.value.port);
        if let Err(error) = self.admin.open_socket(port) {
            tracing::warn!(%error, "no socket for the commands of this program: they need the address of `health`");
        }
    }

    /// What has to stay in reach once the process is no longer root.
    fn belongings(&self, config: &Config) -> Belongings {
        let blocks = config.blocks.iter();
        let sources = blocks.flat_map(|block| self.parts.directives.sources(&block.value));
        Belongings {
            sockets: sources.flat_map(|source| source.sockets()).collect(),
            files: self.origin.path().map(PathBuf::from).into_iter().collect(),
        }
    }

    /// Obeys signals and the reload timer until told to stop. `waiting` is a
    /// signal that came before.
    async fn run(
        mut self,
        pidfile: Option<&Path>,
        mut signals: Signals,
        mut waiting: Option<Request>,
    ) -> ExitCode {
        let mut retry = tokio::time::interval(ADMIN_RETRY);
        retry.set_missed_tick_behavior(MissedTickBehavior::Delay);
        // It runs on while admin ports are tried again.
        let mut due = pin!(self.next_look());
        let code = loop {
            let request = match waiting.take() {
                Some(request) => Some(request),
                None => tokio::select! {
                    request = signals.next() => Some(request),
                    () = &mut due => None,
                    _ = retry.tick(), if self.admin.is_waiting() => {
                        self.admin.retry();
                        continue;
                    }
                    () = self.parts.sources.builder.ended() => {
                        // Names would stay as they are for ever: whoever restarts us
                        // does better.
                        tracing::error!("the record table is no longer kept, ending");
                        self.stop(&mut signals).await;
                        break ExitCode::FAILURE;
                    }
                    () = self.generation.member_ended() => {
                        // The same goes for names of other hosts, and for ours there.
                        tracing::error!("the member of the cluster has broken down, ending");
                        self.stop(&mut signals).await;
                        break ExitCode::FAILURE;
                    }
                },
            };
            match request {
                None => waiting = signals.until_stop(self.reload_if_changed()).await,
                Some(Request::Reload(signal)) => {
                    tracing::info!("{signal}: Reloading");
                    waiting = signals.until_stop(self.reload_now(signal)).await;
                }
                Some(Request::Quit) => break ExitCode::SUCCESS,
                Some(Request::Terminate) => {
                    tracing::info!("SIGTERM: Shutting down servers then terminating");
                    break self.stop(&mut signals).await;
                }
                Some(Request::Interrupt) => {
                    tracing::info!("SIGINT: Shutting down");
                    break self.stop(&mut signals).await;
                }
            }
            due.set(self.next_look());
        };
        if let Some(path) = pidfile {
            drop(fs::remove_file(path));
        }
        self.log.flush(TASKS_GRACE);
        code
    }

    /// Stops: not ready at once, then the lame-duck time, then the drain.
    async fn stop(&self, signals: &mut Signals) -> ExitCode {
        self.readiness.shut_down();
        let gentle = async {
            let lameduck = self.generation.lameduck;
            if !lameduck.is_zero() {
                tracing::info!(
                    plugin = "health",
                    "Going into lameduck mode for {}",
                    GoDuration(lameduck),
                );
                tokio::time::sleep(lameduck).await;
            }
            let drained = self.parts.server.shut_down(GRACE).await;
            if !drained {
                tracing::warn!("queries in flight were not answered within {GRACE:?}");
            }
        };
        let impatient = async {
            loop {
                match signals.next().await {
                    Request::Interrupt => return ExitCode::from(2),
                    Request::Quit => return ExitCode::SUCCESS,
                    Request::Terminate | Request::Reload(_) => {}
                }
            }
        };
        let code = tokio::select! {
            () = gentle => ExitCode::SUCCESS,
            code = impatient => return code,
        };
        self.generation.leave().await;
        self.generation.flush();
        self.parts.stop.cancel();
        self.parts.tasks.close();
        drop(tokio::time::timeout(TASKS_GRACE, self.parts.tasks.wait()).await);
        code
    }
}
