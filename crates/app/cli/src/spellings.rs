//! Handles the words that people know from other programs.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};

use crate::plugin::PluginDefinition;

/// The built-in commands that print a list.
const LISTING_COMMANDS: [&str; 7] = [
    "services",
    "records",
    "clients",
    "containers",
    "members",
    "upstreams",
    "pools",
];

/// Returns whether people may type `word` after a command that prints a list anyway.
pub(crate) fn is_list_word(word: &str) -> bool {
    matches!(word, "list" | "ls")
}

/// Removes `list` or `ls` after a listing command, unless the command takes it as its argument `text`,
/// for [`crate::api::search_text`]. `record list` becomes `records`.
pub(crate) fn remove_list_word(
    args: &mut Vec<OsString>,
    root: &clap::Command,
    plugins: &[PluginDefinition],
) {
    let mut words = args
        .iter()
        .enumerate()
        .skip(1)
        .skip_while(|(_, word)| root.find_subcommand(word).is_none())
        .filter(|(_, word)| *word != "--json");
    let (Some((command_index, command)), Some((word_index, word))) = (words.next(), words.next())
    else {
        return;
    };
    let is_search = || {
        let matches = root
            .clone()
            .try_get_matches_from(&*args)
            .unwrap_or_default();
        matches
            .subcommand()
            .is_some_and(|(_, matches)| matches.ids().any(|id| id == "text"))
    };
    if !word.to_str().is_some_and(is_list_word) || is_search() {
        return;
    }
    let name = match command.to_str().unwrap_or_default() {
        "record" => "records",
        name => name,
    };
    let mut plugin_commands = plugins.iter().flat_map(|plugin| plugin.commands);
    if LISTING_COMMANDS.contains(&name)
        || plugin_commands
            .any(|command| command.prints_list && (command.define)().get_name() == name)
    {
        args[command_index] = name.into();
        args.remove(word_index);
    }
}

/// Explains that `word` is no command, and names what the user may have meant.
pub(crate) fn unknown_command(word: &str, root: &clap::Command) -> String {
    let distance = |name: &&str| strsim::damerau_levenshtein(word, name);
    let names = root.get_subcommands().map(clap::Command::get_name);
    let suggestion = match word {
        "run" | "start" => Some("serve"),
        "validate" | "test" => Some("check"),
        "list" | "ls" => Some("records"),
        "restart" => Some("reload"),
        _ => names
            .min_by_key(distance)
            .filter(|name| distance(name) <= 2),
    };
    let advice = match suggestion {
        _ if word == "stop" => " To stop the server, press Ctrl-C or send it SIGTERM.".to_owned(),
        Some(name) => format!(" Did you mean '{name}'?"),
        None => String::new(),
    };
    format!("{word:?} is not a command.{advice} Run 'portolan --help' to list the commands.")
}

/// Returns the advice that follows a usage error, which is empty for most.
pub(crate) fn unknown_flag(error: &clap::Error) -> &'static str {
    match (error.kind(), error.get(ContextKind::InvalidArg)) {
        (ErrorKind::UnknownArgument, Some(ContextValue::String(flag))) if flag == "--port" => {
            "The flag for the DNS port is -dns.port, or -p."
        }
        _ => "",
    }
}
