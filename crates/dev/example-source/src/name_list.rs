//! The `name-list` directive: points the names in a file, one on each line, to one address.
//!
//! It reads the file once, when it starts. A real source would follow it with a `FileMonitor`.

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context as _, anyhow};
use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::fallthrough::Fallthrough;
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;
use portolan_proto::Name;
use portolan_source::{
    FileSearch, LayerRole, LookupSettings, NameMention, NameSource, SourceContext, SourceInspector,
    SourceLayer, SourceServices, StartedSource,
};
use portolan_table::{
    LoadPolicy, LoadState, RecordChangeBatch, RecordRow, RecordSource, SourceDetails,
    SourceGroupKind, SourceKind, SourceLoad, SourceRecordsUpdate,
};
use tokio::sync::watch;

/// The settings of the directive.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct NameList {
    path: PathBuf,
    address: IpAddr,
    fallthrough: Option<Fallthrough>,
}

/// The words with which the commands, the API and the console describe a list.
static NAME_LIST: SourceKind = SourceKind {
    word: "name-list",
    label: "name list",
    noun: "entry",
    edit_hint: "Edit that list",
    group: &SourceGroupKind {
        word: "name-list",
        counted_as: Some("name list"),
        heading: |path| format!("Name list {path}"),
        ..SourceGroupKind::FILE
    },
    phrase: |details| {
        let list = format!("the name list {}", details.file());
        details.with_host(match details.line {
            Some(line) => format!("entry {line} of {list}"),
            None => list,
        })
    },
    ..SourceKind::FILE
};

const MAX_FILE_BYTES: u64 = 64 * 1024;

/// The TTL of the records, in seconds.
const TTL: u32 = 60;

impl NameSource for NameList {
    const SYNTAX: &'static DirectiveSyntax = &DirectiveSyntax::new("name-list FILE ADDRESS")
        .arguments(&[
            ArgumentSyntax::word("file"),
            ArgumentSyntax::word("address"),
        ])
        .properties(&[PropertySyntax::zones("fallthrough [ZONES...]")]);
    const KINDS: &'static [&'static SourceKind] = &[&NAME_LIST];

    type Shared = ();

    fn parse(scope: &mut DirectiveParseContext<'_>, raw: &[&RawDirective]) -> Vec<Located<Self>> {
        let Some(directive) = scope.once(raw) else {
            return Vec::new();
        };
        match Self::parse_directive(scope, directive) {
            Ok(list) => vec![Located::new(list, &directive.name.position)],
            Err(error) => {
                scope.sink.error(error);
                Vec::new()
            }
        }
    }

    fn lookup(&self) -> LookupSettings<'_> {
        LookupSettings {
            fallthrough: self.fallthrough.clone(),
            ..LookupSettings::default()
        }
    }

    fn layers(&self) -> Vec<SourceLayer> {
        vec![SourceLayer {
            role: LayerRole::Shared(portolan_table::Sharing::Joined),
            ..SourceLayer::default()
        }]
    }

    fn check(&self) -> anyhow::Result<()> {
        self.read_names().map(drop)
    }

    /// `fallthrough` concerns only the lookup.
    fn runs_like(&self, other: &Self) -> bool {
        self.path == other.path && self.address == other.address
    }

    fn new_shared(_: &SourceServices) -> anyhow::Result<()> {
        Ok(())
    }

    async fn start(&self, (): &(), context: &SourceContext<'_>) -> anyhow::Result<StartedSource> {
        let names = self.read_names()?;
        let path: Arc<str> = self.path.to_string_lossy().into();
        let rows = names
            .iter()
            .map(|name| RecordRow::new(name.clone(), self.address.into(), TTL))
            .collect();
        let update = SourceRecordsUpdate {
            layer: context.layer(),
            source: RecordSource::file(&NAME_LIST, Arc::clone(&path)),
            rows,
        };

        // Queries for unknown names wait until the table has the rows.
        let (progress, state) = watch::channel(LoadState::Starting);
        let batch = RecordChangeBatch {
            changes: vec![update],
            published: Some(Box::new(move || LoadState::Complete.announce(&progress))),
            ..RecordChangeBatch::default()
        };
        let batches = context.batches();
        context
            .tasks
            .spawn(async move { drop(batches.send(batch).await) });

        let load = SourceLoad {
            subject: format!("the name list {path}").into(),
            policy: LoadPolicy::FILES,
            zones: vec![Name::root()],
            state,
        };
        let inspector = NameListInspector { path, names };
        Ok(StartedSource::new(vec![load], Arc::new(inspector)))
    }
}

impl NameList {
    fn parse_directive(
        scope: &mut DirectiveParseContext<'_>,
        directive: &RawDirective,
    ) -> Result<Self, ConfigError> {
        let mut args = ArgumentCursor::arguments(scope.plugin, directive);
        let path = scope.path(&args.expect()?.text);
        let text = &args.expect()?.text;
        let address = text
            .parse()
            .map_err(|_| args.error(format!("expected an IP address, but found '{text}'")))?;
        args.end()?;

        let mut fallthrough = None;
        scope.properties(directive, |args, _| match args.current().text.as_str() {
            "fallthrough" => Fallthrough::read_into(args, &mut fallthrough),
            _ => Err(args.unknown_property()),
        });
        Ok(Self {
            path,
            address,
            fallthrough,
        })
    }

    /// Returns the name on each line of the file.
    fn read_names(&self) -> anyhow::Result<Vec<Name>> {
        let path = self.path.display();
        let octets = portolan_text::file::read(&self.path, MAX_FILE_BYTES)
            .with_context(|| format!("cannot read the name list {path}"))?;
        portolan_text::decode_lossy(octets)?
            .lines()
            .zip(1..)
            .map(|(text, line)| {
                text.trim()
                    .parse()
                    .map_err(|_| anyhow!("line {line} of {path} is not a domain name"))
            })
            .collect()
    }
}

/// Finds the line of a name, which the record table does not know.
struct NameListInspector {
    path: Arc<str>,
    names: Vec<Name>,
}

impl SourceInspector for NameListInspector {
    fn search(&self, name: &Name, _: Vec<RecordSource>) -> Option<FileSearch> {
        let index = self.names.iter().position(|listed| listed == name)?;
        let mention = NameMention {
            source: RecordSource::file(&NAME_LIST, Arc::clone(&self.path)),
            details: SourceDetails {
                file: Some(self.path.to_string()),
                line: Some(index + 1),
                ..SourceDetails::default()
            },
            error: None,
        };
        Some(Box::new(move || vec![mention]))
    }
}
