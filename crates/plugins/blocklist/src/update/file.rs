//! Follows a list in a local file.

use std::path::{Path, PathBuf};
use std::time::Duration;

use portolan_file_watch::problems::{STALE_MOUNT, stale_mount};
use portolan_file_watch::{FileStamp, FileWriteWatch, MemoryRetry, is_stale_mount};
use portolan_filtering::list::ListText;
use portolan_filtering::load::{ListLoadError, ParsedList};
use portolan_filtering::rule::ListAuthor;
use portolan_runtime::clock::{now, wall_time};
use portolan_server::BlockedResponse;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::ListUpdater;

/// The version of a file, or `None` if it is missing.
type ListFileVersion = Option<FileStamp>;

/// The interval at which the file is checked, because not every file system reports changes.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Reads the file whenever it changes. Never returns.
pub(super) async fn follow(mut updater: ListUpdater, path: PathBuf) {
    let mut watch = FileWriteWatch::new(&path).await;
    let mut known = None;
    let mut retry_at = None;
    let mut memory_retry = MemoryRetry::default();
    loop {
        let start = now();
        let is_due = retry_at.is_some_and(|time| time <= start);
        let skipped_version = if is_due { None } else { known };
        let attempt = read_if_changed(&updater, &path, skipped_version);
        if let Some(Some((version, result))) = watch.unless_written(attempt).await {
            if known.replace(version) != Some(version) {
                memory_retry = MemoryRetry::default();
            }
            let delay = match result.and_then(|parsed| install(&mut updater, parsed, &path)) {
                Ok(()) => None,
                Err(error @ ListLoadError::OutOfMemory(_)) => {
                    updater.report_failure(&error);
                    Some(memory_retry.next_delay(now().saturating_duration_since(start)))
                }
                Err(error) => Some(updater.fail(&error)),
            };
            retry_at = delay.map(|delay| now() + delay);
        }
        updater.list.local_read_done.cancel();
        updater.compact().await;
        report_stale_mount(&updater, &path).await;
        tokio::select! {
            () = watch.changed() => {}
            () = sleep(POLL_INTERVAL) => {}
            () = updater.list.refresh_requested.notified() => known = None,
        }
    }
}

/// Returns `None` if the file is still at version `known`, or changes while it is read.
async fn read_if_changed(
    updater: &ListUpdater,
    path: &Path,
    known: Option<ListFileVersion>,
) -> Option<(ListFileVersion, Result<ParsedList, ListLoadError>)> {
    let before = version(path).await;
    if known == Some(before) {
        return None;
    }
    let file = path.to_owned();
    let allowance = updater.allowance();
    let format = updater.list.format;
    let read = move || {
        format.parse(
            &mut portolan_text::file::open(file)?,
            allowance,
            ListAuthor::User,
        )
    };
    let result = updater.context.reads.run_for(path, read).await;
    (version(path).await == before).then_some((before, result))
}

fn install(
    updater: &mut ListUpdater,
    parsed: ParsedList,
    path: &Path,
) -> Result<(), ListLoadError> {
    updater.share.resize(parsed.rules.pattern_count())?;
    updater.install(parsed, Some(ListText::File(path.to_owned())));
    updater.report_suffix_rule();
    updater.succeed(wall_time());
    Ok(())
}

async fn version(path: &Path) -> ListFileVersion {
    tokio::fs::metadata(path).await.ok().map(FileStamp::from)
}

async fn report_stale_mount(updater: &ListUpdater, path: &Path) {
    let file = path.to_owned();
    let is_stale = spawn_blocking(move || is_stale_mount(&file)).await;
    let problem = matches!(is_stale, Ok(true))
        .then(|| stale_mount(&path.to_string_lossy()).with_plugin(BlockedResponse::PLUGIN));
    updater.problems.replace(STALE_MOUNT, problem);
}
