//! `root`: the base directory for the relative paths of a server block.

use std::path::{Path, PathBuf};

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;

pub(crate) const FORM: DirectiveSyntax = DirectiveSyntax::new("root DIRECTORY")
    .shaped(DirectiveTomlShape::Arguments)
    .arguments(&[ArgumentSyntax::word("root")]);

/// Parses the last `root` directive of a server block, and warns if the directory does not exist.
pub(crate) fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<PathBuf>> {
    let directive = scope.last(written)?;
    let directory = read(&mut ArgumentCursor::arguments(scope.plugin, directive));
    scope.no_properties(directive);
    let directory = scope.sink.ok_or_record(directory)?;
    if !directory.exists() {
        let message = format!("Root path does not exist: {}", directory.display());
        scope.sink.warn(&directive.name.position, message);
    }
    Some(Located::new(directory, &directive.name.position))
}

/// Returns the effective root directory, or an empty path if there is none. Used by directives that
/// are parsed before `root`.
pub(crate) fn effective_root(directives: &[RawDirective]) -> &Path {
    let directory = directives
        .iter()
        .rev()
        .find(|directive| directive.name.text == FORM.name())
        .and_then(|directive| directive.arguments.first());
    directory.map_or_else(|| Path::new(""), |directory| Path::new(&directory.text))
}

/// Reads `DIRECTORY`.
fn read(words: &mut ArgumentCursor<'_>) -> Result<PathBuf, ConfigError> {
    let directory = PathBuf::from(&words.expect()?.text);
    words.end()?;
    Ok(directory)
}
