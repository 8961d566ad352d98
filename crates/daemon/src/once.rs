//! `portolan publish --once` and `--withdraw`: publishers without a server.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use portolan_config::{Config, Publish, ServerBlock};
use portolan_feed::Wishes;
use portolan_proto::Name;
use portolan_publish::Ending;
use portolan_telemetry::metrics::Metrics;
use portolan_telemetry::readiness::Readiness;
use tokio::runtime::{Builder, Handle};

use crate::cli::{Options, PublishArgs};
use crate::load::Origin;
use crate::parts::Parts;
use crate::process;
use crate::publish::{Gatherer, lead, names_to_take_over};
use crate::source::Source;
use crate::terminal::complain;

/// How long the engines may take to list their containers.
const PATIENCE: Duration = Duration::from_mins(1);

/// How long an engine that has failed is tried again.
const RETRY: Duration = Duration::from_secs(2);

/// How long the log may take to be written at the end.
const FLUSH: Duration = Duration::from_secs(5);

/// The exit code when changes are left, or no record is ours.
const LEFT: u8 = 4;

/// Runs one cycle of each publisher.
pub(crate) fn publish(options: &Options, args: &PublishArgs) -> ExitCode {
    match try_publish(options, args) {
        Ok(Ending::Done) => ExitCode::SUCCESS,
        Ok(Ending::Left | Ending::Empty) => ExitCode::from(LEFT),
        Ok(Ending::Failed) => ExitCode::FAILURE,
        Err(error) => {
            complain(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}

/// Sets up what publishers need, then runs them.
fn try_publish(options: &Options, args: &PublishArgs) -> anyhow::Result<Ending> {
    ensure!(
        args.action.is_none(),
        "'confirm' needs a running server: remove --once and --withdraw"
    );
    let loaded = Origin::find(options)?.load(options.port)?;
    let log = process::start_log(options, &loaded.config)?;
    process::warn(&loaded);
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let ending = runtime.block_on(cycles(&loaded.config, args, &process::metrics(&log)?));
    log.flush(FLUSH);
    runtime.shutdown_background();
    ending
}

/// Runs the cycles, and says how the worst has ended.
async fn cycles(config: &Config, args: &PublishArgs, metrics: &Metrics) -> anyhow::Result<Ending> {
    let mut parts = Parts::new(metrics, &Readiness::default(), &Handle::current())?;
    if let Some(wan) = config.wan_address.as_ref().filter(|_| !args.withdraw) {
        let mut public = parts.sources.wan.public();
        parts
            .sources
            .wan
            .configure(Some(&wan.settings), &parts.tasks, &parts.stop);
        // Names that point to an address that is not found stay as they are.
        drop(
            tokio::time::timeout(
                wan.settings.timeout + RETRY,
                public.wait_for(|it| !it.is_unknown()),
            )
            .await,
        );
    }
    let requested = names_to_take_over(args)?;
    let (mut worst, mut unwanted) = (None, requested.clone());
    for block in config.blocks.iter().filter(|it| !it.publish.is_empty()) {
        let wishes = match args.withdraw {
            true => None,
            false => Some(wishes(block, &mut parts).await?),
        };
        for directive in &block.publish {
            let mut directive = directive.value.clone();
            directive.dry_run |= args.dry_run;
            let is_meant = args.publisher.iter().all(|it| *it == directive.name);
            let take_over = match wishes.as_ref().filter(|_| is_meant) {
                Some(wishes) => wanted_among(&requested, wishes, &directive),
                None => BTreeSet::new(),
            };
            unwanted.retain(|name| !take_over.contains(name));
            let cycle = parts
                .publishers
                .once(&directive, wishes.as_ref(), take_over);
            worst = worst.max(Some(cycle.await));
        }
    }
    let worst =
        worst.context("the configuration has no 'publish': name the right file with --conf")?;
    if let Some(name) = unwanted.first() {
        bail!("no publisher is configured to publish {name}: check --take-over and --publisher");
    }
    Ok(worst)
}

/// Returns those of `names` that a source wants from a publisher.
fn wanted_among(names: &BTreeSet<Name>, wishes: &Wishes, publisher: &Publish) -> BTreeSet<Name> {
    let wanted = wishes.listen().borrow().clone();
    let all = wanted.values().flat_map(|wishes| wishes.iter());
    all.filter(|wish| wish.is_for(&publisher.name) && names.contains(&wish.name))
        .map(|wish| wish.name.clone())
        .collect()
}

/// What the sources of a block want, once all have been read.
async fn wishes(block: &ServerBlock, parts: &mut Parts) -> anyhow::Result<Wishes> {
    ensure!(
        block.docker_cluster.iter().all(|it| !it.cluster.enabled),
        "--once would delete the names of the other members of the cluster: let the servers \
         publish, and use 'dry_run' to preview the changes"
    );
    let mut sources = Vec::new();
    for config in parts.directives.sources(block) {
        let layer = parts.layers.number(|_| true);
        let source = Source::start(&*config, layer, &[], &parts.sources).await?;
        if source.wishes().is_none() {
            continue;
        }
        if let Some(handle) = source.kubernetes() {
            drop(handle.is_ready().wait_for(|is| *is).await);
            ensure!(
                *handle.is_complete().borrow(),
                "Kubernetes has not listed every kind of object that 'resources' names: see the \
                 log for the cause"
            );
        }
        let loaded = tokio::time::timeout(PATIENCE, source.loaded()).await;
        for load in source.loads() {
            let mut is_complete = load.is_complete.clone();
            let listed = tokio::time::timeout(RETRY, is_complete.wait_for(|is| *is)).await;
            ensure!(
                loaded.is_ok() && matches!(listed, Ok(Ok(_))),
                "the container engine has not listed its containers: check 'docker_socket'; with \
                 'swarm', the engine has to list services, tasks and nodes too"
            );
        }
        sources.push(source);
    }
    let sources: Vec<&Source> = sources.iter().collect();
    if let Some(gatherer) = Gatherer::new(block, &sources) {
        let mut is_gathered = gatherer.is_gathered();
        parts.publishers.gather([gatherer]);
        let gathered = tokio::time::timeout(RETRY, is_gathered.wait_for(|is| *is)).await;
        gathered.context(
            "a file is missing or cannot be read, or its names have no address: stopping, because \
             the records published from that file would be deleted",
        )??;
    }
    let wishes = lead(&sources).and_then(Source::wishes).cloned();
    wishes.context("there is nothing to publish: the block has no 'docker-cluster'")
}
