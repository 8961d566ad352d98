//! `file`: answers from a zone file.

use std::path::PathBuf;
use std::time::Duration;

use portolan_proto::Name;

use crate::diagnostic::ConfigError;
use crate::directive::fallthrough::Fallthrough;
use crate::form::ArgumentForm;
use crate::form::DirectiveForm;
use crate::form::PropertyForm;
use crate::form::TomlShape;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;
use crate::words::ArgumentCursor;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new("file FILE [ZONES...]")
    .shaped(TomlShape::Tables)
    .arguments(&[ArgumentForm::word("path"), ArgumentForm::words("zones")])
    .properties(&[
        PropertyForm::word("reload DURATION"),
        PropertyForm::flag("reload_by_mtime"),
        PropertyForm::zones("fallthrough [ZONES...]"),
    ]);

/// A zone file, and the zones that it is for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneFile {
    /// The file. It may be missing.
    pub path: PathBuf,
    /// The zones. Default the block's.
    pub zones: Vec<Name>,
    /// How often the file is looked at even if no change is reported; `None` for
    /// never. Default 1 min.
    pub reload: Option<Duration>,
    /// For which names that do not exist the next stage is asked.
    pub fallthrough: Option<Fallthrough>,
}

/// Reads the occurrences of `file`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Vec<Located<ZoneFile>> {
    let mut files = Vec::with_capacity(written.len());
    for directive in written {
        let file = read_arguments(
            &mut ArgumentCursor::arguments(scope.plugin, directive),
            scope,
        );
        let Some(mut file) = scope.sink.ok_or_record(file) else {
            continue;
        };
        scope.properties(directive, |words, scope| {
            read_property(words, scope, &mut file)
        });
        files.push(Located::new(file, &directive.name.position));
    }
    files
}

/// Reads `FILE [ZONES…]`.
fn read_arguments(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveScope<'_>,
) -> Result<ZoneFile, ConfigError> {
    let path = words.expect()?;
    if path.text.is_empty() {
        return Err(words.error("the name of the zone file is empty"));
    }
    let zones = words.rest();
    Ok(ZoneFile {
        path: scope.path(&path.text),
        zones: scope.zones_or_own(words, zones)?,
        reload: Some(DEFAULT_RELOAD),
        fallthrough: None,
    })
}

/// Reads one property.
fn read_property(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveScope<'_>,
    file: &mut ZoneFile,
) -> Result<(), ConfigError> {
    match words.current().text.as_str() {
        "reload" => file.reload = read_reload(words, scope)?,
        // The content decides anyway.
        "reload_by_mtime" => words.end()?,
        "fallthrough" => file.fallthrough = Some(Fallthrough::read(words)?),
        // Aliases are followed anyway.
        "upstream" => {
            words.rest();
        }
        _ => return Err(words.unknown_property()),
    }
    Ok(())
}

/// Reads `DURATION`; zero for never.
pub(crate) fn read_reload(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveScope<'_>,
) -> Result<Option<Duration>, ConfigError> {
    let interval = words.duration("reload")?;
    scope.end_property(words);
    Ok(Some(interval).filter(|interval| !interval.is_zero()))
}

/// How often files of zones are looked at if nothing else is said.
pub(crate) const DEFAULT_RELOAD: Duration = Duration::from_mins(1);
