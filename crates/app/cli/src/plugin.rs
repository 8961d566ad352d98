//! The entries of the list of plugins.

use clap::{ArgMatches, Parser};
use portolan_config::DirectiveDefinition;
use portolan_console::ConsolePlugin;
use portolan_daemon::{Plugin, PluginFactory, ServerOptions};

/// Everything that a plugin adds to the program.
pub struct PluginDefinition {
    pub(crate) directive: Option<DirectiveDefinition>,
    pub(crate) factory: PluginFactory,
    pub(crate) commands: &'static [CommandDefinition],
}

/// The arguments of a plugin's command. Its doc comment is the command's line in the help.
pub trait PluginCommand: Parser {
    /// The command of which this is a subcommand, if any.
    const PARENT: Option<&'static str> = None;

    /// Its group in the help, and an example without `portolan`. Only a subcommand has none.
    const EXAMPLE: Option<(CommandGroup, &'static str)> = None;

    /// Whether its work depends on the configuration, so that its help lists `--conf`.
    const READS_CONFIG: bool = false;

    /// Whether it prints a list by default, so that the word `list` may follow it.
    const PRINTS_LIST: bool = false;

    /// Runs the command, and returns the exit code.
    ///
    /// # Errors
    ///
    /// An error is printed, and yields the exit code 1, or 3 if no server is reachable.
    fn run(&self, options: &ServerOptions) -> anyhow::Result<u8>;
}

/// A [`PluginCommand`] without its type.
pub struct CommandDefinition {
    pub(crate) parent: Option<&'static str>,
    pub(crate) example: Option<(CommandGroup, &'static str)>,
    pub(crate) reads_config: bool,
    pub(crate) prints_list: bool,
    pub(crate) define: fn() -> clap::Command,
    pub(crate) run: fn(&ArgMatches, &ServerOptions) -> anyhow::Result<u8>,
}

impl PluginDefinition {
    /// Returns the definition of the plugin `P` with these commands.
    pub const fn of<P: Plugin>(commands: &'static [CommandDefinition]) -> Self {
        Self {
            directive: Some(DirectiveDefinition::of::<P::Directive>()),
            factory: PluginFactory::of::<P>(),
            commands,
        }
    }

    /// Returns the definition of a plugin that has only a part of the console and these commands.
    pub const fn without_directive<C: ConsolePlugin + Default + 'static>(
        commands: &'static [CommandDefinition],
    ) -> Self {
        Self {
            directive: None,
            factory: PluginFactory::of_console::<C>(),
            commands,
        }
    }
}

/// Adds the directives of `plugins` to the configuration language of this process.
pub fn register(plugins: &'static [PluginDefinition]) {
    portolan_config::register_directives(
        plugins
            .iter()
            .filter_map(|plugin| plugin.directive.as_ref()),
    );
}

impl CommandDefinition {
    /// Returns the definition of the command whose arguments are a `C`.
    pub const fn of<C: PluginCommand>() -> Self {
        Self {
            parent: C::PARENT,
            example: C::EXAMPLE,
            reads_config: C::READS_CONFIG,
            prints_list: C::PRINTS_LIST,
            define: C::command,
            run: |matches, options| C::from_arg_matches(matches)?.run(options),
        }
    }

    /// Returns the arguments of this command, if it is the one on the command line.
    pub(crate) fn find_in<'m>(&self, root: &'m ArgMatches) -> Option<&'m ArgMatches> {
        let parent = self
            .parent
            .map_or(Some(root), |name| root.subcommand_matches(name))?;
        parent.subcommand_matches((self.define)().get_name())
    }
}

/// A group of commands in the help.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandGroup {
    /// Commands that show the state of a running server.
    Inspect,
    /// Commands that change a running server.
    Change,
    /// Commands for installing and configuring a server.
    SetUp,
}
