//! The `loadbalance` directive, including loading and reloading its weights.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use arc_swap::ArcSwap;
use portolan_config as config;
use portolan_config::ServerBlock;
use portolan_files::WriteWatch;
use portolan_problems::Problem;
use portolan_problems::ProblemKind;
use portolan_problems::ProblemReporter;
use portolan_server::AddressWeights;
use portolan_server::LoadBalanceFilter;
use portolan_server::ResponseFilter;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use portolan_corefile::location::ConfigLocation;

const BAD_WEIGHTS_FILE: ProblemKind = ProblemKind::warning("bad_weights_file");

/// The size limit of a file of weights, in bytes.
const MAX_FILE_SIZE: u64 = 16 << 20;

/// Returns the filter that orders the addresses in a block's responses, if the block contains the
/// directive.
pub(super) fn response_filter(
    block: &ServerBlock,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> anyhow::Result<Option<Arc<dyn ResponseFilter>>> {
    let Some(directive) = &block.loadbalance else {
        return Ok(None);
    };
    let order = start(&directive.value, tasks, stop)
        .with_context(|| ConfigLocation::directive("loadbalance", directive).to_string())?;
    Ok(Some(Arc::new(order)))
}

/// Builds the load balancer. Its weights are loaded now and reloaded until `stop` is cancelled.
fn start(
    directive: &config::LoadBalance,
    tasks: &TaskTracker,
    stop: &CancellationToken,
) -> anyhow::Result<LoadBalanceFilter> {
    let weights = match &directive.policy {
        config::LoadBalancePolicy::RoundRobin => None,
        config::LoadBalancePolicy::Weighted { file, reload } => {
            let weights = Arc::new(ArcSwap::from_pointee(read_weights(file)?));
            if let Some(interval) = reload {
                let stop = stop.clone();
                let follow = reload_weights(file.clone().into(), *interval, Arc::clone(&weights));
                tasks.spawn(async move {
                    stop.run_until_cancelled(follow).await;
                });
            }
            Some(weights)
        }
    };
    Ok(LoadBalanceFilter::new(weights, directive.prefer.clone()))
}

fn read_weights(file: &Path) -> anyhow::Result<AddressWeights> {
    let name = file.display();
    let bytes = portolan_text::file::read(file, MAX_FILE_SIZE).with_context(|| name.to_string())?;
    let text = String::from_utf8(bytes).with_context(|| name.to_string())?;
    AddressWeights::parse(&text).with_context(|| name.to_string())
}

/// Reloads a file of weights every `interval`. An invalid file leaves the weights unchanged and
/// raises a problem until it is fixed.
async fn reload_weights(
    file: Box<Path>,
    interval: Duration,
    weights: Arc<ArcSwap<AddressWeights>>,
) {
    let reporter = ProblemReporter::new();
    let mut writers = WriteWatch::new(&file).await;
    loop {
        tokio::time::sleep(interval).await;
        let path = file.clone();
        let read = async { tokio::task::spawn_blocking(move || read_weights(&path)).await };
        let Some(read) = writers.unless_written(read).await else {
            continue;
        };
        match read {
            Ok(Ok(fresh)) => {
                reporter.replace(BAD_WEIGHTS_FILE, None);
                if **weights.load() != fresh {
                    weights.store(Arc::new(fresh));
                }
            }
            Ok(Err(error)) => raise_bad_file(&reporter, &file, &error),
            Err(_) => return,
        }
    }
}

fn raise_bad_file(reporter: &ProblemReporter, file: &Path, error: &anyhow::Error) {
    let file = file.to_string_lossy();
    let problem = Problem::new(
        BAD_WEIGHTS_FILE,
        &*file,
        format!("The weights in {file} cannot be loaded."),
    )
    .with_detail("The weights that were read earlier are still in effect.")
    .with_remedy(match error.is::<std::io::Error>() {
        true => format!("Make the file readable for the server: {error:#}."),
        false => format!("Correct {error:#}."),
    })
    .with_plugin("loadbalance");
    reporter.raise_with(problem, |problem| {
        let (plugin, problem, hint) = (problem.plugin, problem.kind.code, &*problem.remedy);
        tracing::warn!(
            plugin,
            problem,
            hint,
            "weights stay as they were: {error:#}"
        );
    });
}
