//! Reports the lines of hosts files that are ignored or suspicious.

use portolan_file_watch::FileMonitorConfig;
use portolan_file_watch::problems::{DOUBTFUL_FILE, with_restart};
use portolan_problems::{Problem, ProblemReporter};
use tracing::warn;

use super::parse::ParsedHosts;
use crate::problems::BAD_HOSTS_LINES;

/// Raises or clears the problems about the lines of one hosts file. `position` converts a line
/// number to `FILE:LINE`.
pub(super) fn lines(
    reporter: &ProblemReporter,
    target: &FileMonitorConfig,
    file: &str,
    parsed: &ParsedHosts,
    position: impl Fn(usize) -> String,
) {
    match parsed.loopback_line {
        Some(number) => raise_loopback(reporter, target, file, &position(number)),
        None => drop(reporter.clear(DOUBTFUL_FILE, file)),
    }
    let Some(first) = parsed.bad_lines.first() else {
        reporter.clear(BAD_HOSTS_LINES, file);
        return;
    };
    let plugin = target.plugin;
    let first_position = position(first.number);
    let (title, others) = match parsed.bad_count {
        1 => (
            format!("{first_position} is ignored, wholly or in part."),
            String::new(),
        ),
        count => (
            format!("{first_position} and further lines are ignored, wholly or in part."),
            format!(" This is the first of {count} such lines; the log lists more."),
        ),
    };
    let problem = Problem::new(BAD_HOSTS_LINES, file, title)
        .with_detail(format!("{first_position}: {first}.{others}"))
        .with_remedy(with_restart(
            target,
            "Correct or remove the line.".to_owned(),
        ))
        .with_plugin(plugin);
    // Log every line on each load, even if the problem is unchanged.
    reporter.raise_with(problem.clone(), |_| {});
    let hint = &*problem.remedy;
    let problem = problem.kind.code;
    for line in &parsed.bad_lines {
        warn!(
            plugin,
            place = position(line.number),
            error = %line,
            problem,
            hint,
            "bad line left out"
        );
    }
    let more = parsed.bad_count - parsed.bad_lines.len();
    if more > 0 {
        warn!(plugin, hostsfile = %file, more, problem, "further bad lines left out");
    }
}

fn raise_loopback(
    reporter: &ProblemReporter,
    target: &FileMonitorConfig,
    file: &str,
    position: &str,
) {
    let plugin = target.plugin;
    let problem = Problem::new(
        DOUBTFUL_FILE,
        file,
        "A hosts line points a name to a loopback address.",
    )
    .with_detail(format!(
        "Clients that query the name at {position} will connect to themselves."
    ))
    .with_remedy("If other hosts use the name, give it an address that they can reach.")
    .with_plugin(plugin);
    reporter.raise_with(problem, |problem| {
        warn!(
            plugin,
            "place" = position,
            problem = problem.kind.code,
            hint = problem.remedy,
            "names point to an address that every host has for itself: clients that ask for them find themselves"
        );
    });
}
