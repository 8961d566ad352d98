//! The list of commands in `portolan --help`, which clap cannot divide into groups.

use crate::plugin::{CommandGroup, PluginDefinition};

const HEADINGS: [(CommandGroup, &str); 3] = [
    (CommandGroup::Inspect, "See what the server does"),
    (CommandGroup::Change, "Change the running server"),
    (CommandGroup::SetUp, "Set up a server"),
];

/// An example of each built-in command, in the order of the help.
const EXAMPLES: &[(CommandGroup, &str)] = &[
    (CommandGroup::Inspect, "status"),
    (CommandGroup::Inspect, "explain web.home.arpa"),
    (CommandGroup::Inspect, "services"),
    (CommandGroup::Inspect, "containers"),
    (CommandGroup::Inspect, "records --json"),
    (CommandGroup::Inspect, "clients"),
    (CommandGroup::Inspect, "members"),
    (CommandGroup::Inspect, "upstreams"),
    (CommandGroup::Inspect, "pools"),
    (CommandGroup::Inspect, "wan"),
    (CommandGroup::Inspect, "top"),
    (CommandGroup::Inspect, "health"),
    (CommandGroup::Change, "reload"),
    (CommandGroup::Change, "password"),
    (CommandGroup::Change, "token add homepage --read-only"),
    (CommandGroup::Change, "backup home.json"),
    (CommandGroup::Change, "restore home.json --dry-run"),
    (CommandGroup::Change, "dismiss"),
    (CommandGroup::Change, "flush www.example.org"),
    (
        CommandGroup::Change,
        "record set nas.home.arpa A 192.168.1.20",
    ),
    (CommandGroup::SetUp, "serve --conf Corefile"),
    (CommandGroup::SetUp, "corefile"),
    (CommandGroup::SetUp, "check Corefile"),
    (CommandGroup::SetUp, "convert Corefile"),
    (
        CommandGroup::SetUp,
        "import pi-hole teleporter.zip --settings home.json",
    ),
    (CommandGroup::SetUp, "dnssec ds example.org"),
    (CommandGroup::SetUp, "completions bash"),
    (CommandGroup::SetUp, "version"),
];

/// Makes the help of `root` list its commands in groups, each as an example with a description.
pub(crate) fn with_groups(root: clap::Command, plugins: &[PluginDefinition]) -> clap::Command {
    let of_plugins = plugins
        .iter()
        .flat_map(|plugin| plugin.commands)
        .filter_map(|command| command.example);
    let examples: Vec<_> = EXAMPLES.iter().copied().chain(of_plugins).collect();
    let mut commands = String::new();
    for (group, heading) in HEADINGS {
        commands += &format!("\n{heading}:\n");
        for (_, example) in examples.iter().filter(|(own, _)| *own == group) {
            let name = example.split(' ').next().unwrap_or_default();
            if let Some(about) = root
                .find_subcommand(name)
                .and_then(clap::Command::get_about)
            {
                commands += &format!("  portolan {example}\n      {about}\n");
            }
        }
    }
    // Clap wraps this text, but not the template.
    root.before_help(commands.trim().to_owned()).help_template(
        "{about}\n\n{usage-heading} {usage}\n\n{before-help}Server options:\n{options}{after-help}",
    )
}
