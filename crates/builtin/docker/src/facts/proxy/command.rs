//! Finds the programs and their options in the command of a container.

/// The entry point and the command of a container. A script for `sh -c` is split into its commands.
#[derive(Debug)]
pub(super) struct CommandLine<'a> {
    commands: Vec<Vec<&'a str>>,
}

/// The programs that only start the one which is named after them.
const LAUNCHERS: [&str; 7] = [
    "catatonit",
    "docker-init",
    "dumb-init",
    "env",
    "exec",
    "nice",
    "tini",
];

const SHELLS: [&str; 4] = ["ash", "bash", "dash", "sh"];

const MAX_WORDS: usize = 1_024;

impl<'a> CommandLine<'a> {
    /// Reads the separate arguments of an inspection.
    pub(super) fn new(arguments: impl Iterator<Item = &'a str>) -> Self {
        let words: Vec<_> = arguments.take(MAX_WORDS).collect();
        let commands = match script_start(&words).and_then(|start| words.get(start)) {
            Some(script) => split_script(script),
            None => vec![words],
        };
        Self { commands }
    }

    /// Reads the text of a list. Engines join the arguments with spaces, and do not escape quotes in them.
    pub(super) fn from_text(text: &'a str) -> Self {
        let mut commands = split_script(text);
        if let Some(first) = commands.first_mut()
            && let Some(start) = script_start(first)
        {
            first.drain(..start);
        }
        Self { commands }
    }

    /// Returns the arguments of the last command that runs a program called `name`.
    pub(super) fn arguments_of(&self, name: &str) -> Option<&[&'a str]> {
        self.commands
            .iter()
            .rev()
            .filter_map(|words| program_of(words))
            .find_map(|(program, arguments)| (program == name).then_some(arguments))
    }

    /// Returns the name and the arguments of the program that runs last.
    pub(super) fn last_command(&self) -> Option<(&'a str, &[&'a str])> {
        self.commands
            .iter()
            .rev()
            .find_map(|words| program_of(words))
    }

    /// Returns whether the command ends with a shell that has no script.
    pub(super) fn is_bare_shell(&self) -> bool {
        self.words()
            .last()
            .is_some_and(|word| SHELLS.contains(&file_name(word)))
    }

    /// Returns the words of all commands.
    pub(super) fn words(&self) -> Vec<&'a str> {
        self.commands.concat()
    }
}

/// Returns the value of the last option with one of the `names`, which follows it after `=` or as the next word.
pub(super) fn option<'a>(words: &[&'a str], names: &[&str]) -> Option<&'a str> {
    let is_wanted = |name: &str| names.iter().any(|wanted| name.eq_ignore_ascii_case(wanted));
    words
        .iter()
        .enumerate()
        .rev()
        .find_map(|(index, word)| match word.split_once('=') {
            Some((name, value)) if is_wanted(name) => Some(value),
            None if is_wanted(word) => words.get(index + 1).copied(),
            _ => None,
        })
}

/// Returns the name and the arguments of the program that one command runs.
fn program_of<'w, 'a>(words: &'w [&'a str]) -> Option<(&'a str, &'w [&'a str])> {
    let start = words.iter().position(|word| !precedes_program(word))?;
    let (program, arguments) = words.get(start..)?.split_first()?;
    Some((file_name(program), arguments))
}

/// Returns the index of the word after a shell's option `-c`.
fn script_start(words: &[&str]) -> Option<usize> {
    let shell = words
        .iter()
        .take_while(|word| precedes_program(word))
        .position(|word| SHELLS.contains(&file_name(word)))?;
    let option = words
        .get(shell + 1..)?
        .iter()
        .take_while(|word| word.starts_with('-'))
        .position(|word| !word.starts_with("--") && word.contains('c'))?;
    Some(shell + option + 2)
}

/// Splits a script at the operators between commands, and those into words without their quotes.
fn split_script(script: &str) -> Vec<Vec<&str>> {
    let mut room = MAX_WORDS;
    script
        .split([';', '&', '|', '\n'])
        .take(MAX_WORDS)
        .map(|command| {
            let words: Vec<_> = command
                .split_whitespace()
                .map(|word| word.trim_matches(['\'', '"']))
                .take(room)
                .collect();
            room -= words.len();
            words
        })
        .collect()
}

/// Returns whether a word is a launcher, a script, one of their options, or the assignment of a variable.
fn precedes_program(word: &str) -> bool {
    let name = file_name(word);
    let is_script = name.ends_with(".sh") || name.contains("entrypoint");
    let is_setting = word.starts_with('-') || word.contains('=');
    is_script || is_setting || LAUNCHERS.contains(&name) || SHELLS.contains(&name)
}

fn file_name(path: &str) -> &str {
    path.rsplit_once('/').map_or(path, |(_, name)| name)
}
