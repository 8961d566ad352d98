//! The `auto` directive: serves all zone files in a directory.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use portolan_corefile::diagnostic::{ConfigError, IgnoredDirectiveExtent};
use portolan_corefile::form::{
    ArgumentSyntax, DirectiveSyntax, DirectiveTomlShape, PropertySyntax,
};
use portolan_corefile::pattern;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::source::{LocalDataKind, SourceDescription};
use portolan_corefile::token::{RawDirective, Token};
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::Name;
use regex::Regex;

use super::loader::ZoneFileMapping;
use super::setup::{DEFAULT_RELOAD, read_reload};

/// The syntax of the `auto` directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("auto [ZONES...]")
    .shaped(DirectiveTomlShape::Tables)
    .arguments(&[ArgumentSyntax::words("zones")])
    .properties(&[
        PropertySyntax::table(
            "directory DIRECTORY [REGEXP TEMPLATE]",
            &[
                ArgumentSyntax::word("path"),
                ArgumentSyntax::word("pattern"),
                ArgumentSyntax::word("template"),
            ],
        ),
        PropertySyntax::word("reload DURATION"),
    ]);

/// An `auto` directive: a directory of zone files, and the rule that maps file names to zones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ZoneDirectory {
    /// The directory, which need not exist.
    pub path: PathBuf,
    /// The regular expression that matches the names of zone files, already validated. Default
    /// `db\.(.*)`.
    pub pattern: String,
    /// The template for a file's zone name, in which `{1}` is the first capture group. Default
    /// `{1}`.
    pub template: String,
    /// The zones to serve; files for zones outside them are skipped. Defaults to the block's zones.
    pub zones: Vec<Name>,
    /// The interval at which the directory is rescanned even without a change notification, or
    /// `None` for never. Default 1 min.
    pub reload: Option<Duration>,
}

impl ZoneDirectory {
    /// Describes the names for which the directive is responsible.
    pub fn describe(&self) -> SourceDescription {
        SourceDescription {
            name: FORM.name(),
            kind: LocalDataKind::ZoneDirectory,
            zones: self.zones.clone(),
            fallthrough: None,
        }
    }

    /// Returns the rule that derives zone names from the file names in the directory.
    pub(super) fn naming(&self) -> ZoneFileMapping {
        // The pattern was already validated when the configuration was loaded.
        let pattern = Regex::new(&self.pattern).ok();
        let template = self.template.replace('{', "${");
        let zones = self.zones.clone();
        ZoneFileMapping::ByFile(Arc::new(move |file| {
            let mut zone = String::new();
            pattern
                .as_ref()?
                .captures(file)?
                .expand(&template, &mut zone);
            let zone: Name = zone.parse().ok()?;
            zones.iter().any(|own| zone.is_within(own)).then_some(zone)
        }))
    }
}

/// Parses the `auto` directives of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Vec<Located<ZoneDirectory>> {
    let mut directories = Vec::with_capacity(written.len());
    for directive in written {
        let words = &mut ArgumentCursor::arguments(scope.plugin, directive);
        let zones = words.rest();
        let zones = scope.zones_or_own(words, zones);
        let mut auto = ZoneDirectory {
            path: PathBuf::new(),
            pattern: r"db\.(.*)".to_owned(),
            template: "{1}".to_owned(),
            zones: scope.sink.ok_or_record(zones).unwrap_or_default(),
            reload: Some(DEFAULT_RELOAD),
        };
        scope.properties(directive, |words, scope| {
            match words.current().text.as_str() {
                "directory" => read_directory(words, scope, &mut auto),
                "reload" => {
                    auto.reload = read_reload(words, scope)?;
                    Ok(())
                }
                // Accepted for compatibility: CNAMEs are always followed.
                "upstream" => {
                    words.rest();
                    Ok(())
                }
                _ => Err(words.unknown_property()),
            }
        });
        if auto.path.is_empty() {
            let message = "'auto' has no directory and serves no zones: remove it, or write \
                           'directory DIRECTORY' into its braces";
            scope.warn_ignored(&directive.name, IgnoredDirectiveExtent::Whole, message);
            continue;
        }
        directories.push(Located::new(auto, &directive.name.position));
    }
    directories
}

/// Parses `DIRECTORY [REGEXP TEMPLATE]`.
fn read_directory(
    words: &mut ArgumentCursor<'_>,
    scope: &mut DirectiveParseContext<'_>,
    auto: &mut ZoneDirectory,
) -> Result<(), ConfigError> {
    let directory = words.expect()?;
    // An empty word, such as from an unset variable, must not be taken as the root directory.
    if !directory.text.is_empty() {
        auto.path = scope.path(&directory.text);
        if !auto.path.exists() {
            let message = format!("Directory does not exist: {}", auto.path.display());
            scope.sink.warn(&directory.position, message);
        }
    }
    let Some(expression) = words.take() else {
        return Ok(());
    };
    let regex = pattern::compile(words, expression)?;
    let template = words.expect()?;
    words.end()?;
    warn_about_template(scope, template, regex.captures_len());
    auto.pattern = regex.to_string();
    auto.template.clone_from(&template.text);
    Ok(())
}

/// Warns about a template that uses no group, or one that the expression does not have.
fn warn_about_template(scope: &mut DirectiveParseContext<'_>, template: &Token, groups: usize) {
    let highest = template
        .text
        .split('{')
        .skip(1)
        .filter_map(|part| part.split_once('}')?.0.parse::<usize>().ok())
        .max();
    let message = match highest {
        Some(number) if number < groups => return,
        Some(number) => format!(
            "the expression has no group {number}, so {{{number}}} is empty: put '(' and ')' \
             around the part to capture"
        ),
        None => format!(
            "'{}' is the same for each file, so only one file is served: write {{1}} for the text \
             that the first group captures",
            template.text
        ),
    };
    scope.warn_at(template, message);
}
