//! What engines and files say of a name when they are asked.

use std::sync::Arc;
use std::time::Duration;

use portolan_console::Owner;
use portolan_docker::{Reason, Witness};
use portolan_files::Config;
use portolan_files::hosts::{Line, lines_with};
use portolan_files::traefik::router_with;
use portolan_proto::Name;
use portolan_table::{Explanation, LayerId, Source};
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::held::Held;
use crate::at_work::{BlockAtWork, Layout};
use crate::source::Tellers;

/// What engines and files say of a name.
#[derive(Default)]
pub(super) struct Witnesses {
    /// Containers that have it, or almost, and the layer of their source.
    pub(super) containers: Vec<(LayerId, Witness)>,
    /// Lines of hosts files that have it, or almost, and the layer of their source.
    pub(super) lines: Vec<(LayerId, Line)>,
    /// Whether somebody did not tell in time.
    pub(super) is_incomplete: bool,
    /// Routers of Traefik's files that are for it, by file.
    routers: Vec<(Arc<str>, String)>,
    /// Whom the files are of.
    tellers: Vec<(LayerId, Tellers)>,
}

/// What one of them says.
enum Word {
    /// An engine; nothing if it cannot be asked.
    Containers(LayerId, Option<Vec<Witness>>),
    /// Hosts files.
    Lines(LayerId, Vec<Line>),
    /// A file of Traefik's.
    Router(Arc<str>, Option<String>),
}

/// How long people wait for engines and files.
const PATIENCE: Duration = Duration::from_secs(1);

// === impl Witnesses ===

impl Witnesses {
    /// Asks everybody at once; of Traefik's files those that say something of the name.
    pub(super) async fn about(name: &Name, layout: &Layout, held: &[Held]) -> Self {
        let mut asked = JoinSet::new();
        for source in &layout.sources {
            let layer = source.layer;
            match &source.tellers {
                Tellers::Engines(engines) => {
                    for engine in engines {
                        let (reasons, name) = (engine.reasons.clone(), name.clone());
                        let word = async move { reasons.about(&name).await };
                        asked.spawn(async move { Word::Containers(layer, word.await) });
                    }
                }
                Tellers::Hosts(config) => {
                    let (config, name) = (Arc::clone(config), name.clone());
                    asked.spawn_blocking(move || Word::Lines(layer, lines_with(&config, &name)));
                }
                Tellers::Traefik(config, _) => {
                    let files = held.iter().filter_map(|held| match &held.row.source {
                        Source::TraefikFile(path) if source.has(held.row.layer) => Some(path),
                        _ => None,
                    });
                    for path in files {
                        let (config, name) = (Arc::clone(config), name.clone());
                        let path = Arc::clone(path);
                        asked.spawn_blocking(move || {
                            let router = router_with(&config, &path, &name);
                            Word::Router(path, router)
                        });
                    }
                }
                Tellers::None | Tellers::Pools(_) | Tellers::Kubernetes(_) => {}
            }
        }
        let tellers = layout.sources.iter();
        let mut witnesses = Self {
            tellers: tellers
                .map(|source| (source.layer, source.tellers.clone()))
                .collect(),
            ..Self::default()
        };
        let all = async {
            while let Some(word) = asked.join_next().await {
                match word {
                    Ok(Word::Containers(layer, Some(containers))) => {
                        let containers = containers.into_iter().map(|it| (layer, it));
                        witnesses.containers.extend(containers);
                    }
                    Ok(Word::Lines(layer, lines)) => {
                        let lines = lines.into_iter().map(|it| (layer, it));
                        witnesses.lines.extend(lines);
                    }
                    Ok(Word::Router(path, router)) => {
                        witnesses
                            .routers
                            .extend(router.map(|router| (path, router)));
                    }
                    // That an engine is away is told in other words.
                    Ok(Word::Containers(_, None)) | Err(_) => {}
                }
            }
        };
        let is_late = timeout(PATIENCE, all).await.is_err();
        witnesses.is_incomplete = is_late;
        witnesses
    }

    /// Adds to the owner of a name what only the container or file itself tells: the label,
    /// the line, the router.
    pub(super) fn complete(&self, row: &Explanation, owner: &mut Owner) {
        match &row.source {
            Source::Container { id, .. } | Source::Service { id, .. } => {
                let mut containers = self.containers.iter();
                let found = containers.find(|(_, witness)| witness.id == *id);
                if let Some(Reason::Served(label)) = found.map(|(_, witness)| &witness.reason) {
                    owner.label.clone_from(label);
                }
            }
            Source::HostsFile(path) => {
                let is_it =
                    |line: &Line| line.file.as_deref() == Some(path) && line.fault.is_none();
                let line = self.lines.iter().find(|(_, line)| is_it(line));
                owner.line = line.map(|(_, line)| line.number);
            }
            Source::Inline => {
                // Several directives may have lines with the name.
                let is_it = |(layer, line): &&(LayerId, Line)| {
                    *layer == row.layer && line.file.is_none() && line.fault.is_none()
                };
                if let Some((layer, line)) = self.lines.iter().find(is_it) {
                    self.place(*layer, line, owner);
                }
            }
            Source::TraefikFile(path) => {
                let router = self.routers.iter().find(|(file, _)| file == path);
                owner.router = router.map(|(_, router)| router.clone());
            }
            _ => {}
        }
    }

    /// Where the engines of a block may have names that are not read.
    pub(super) fn unread(&self, block: Option<&BlockAtWork>) -> Vec<String> {
        let told = |(layer, witness): &(LayerId, Witness)| {
            let text = match witness.reason {
                Reason::VariablesNotRead => {
                    "nginx-proxy runs here. VIRTUAL_HOST is read only with \
                     \"names_of nginx-proxy\" in docker-cluster."
                }
                Reason::ServicesNotRead => {
                    "Swarm tasks run here. Labels of services are read only on a manager, with \
                     \"swarm\" in docker-cluster."
                }
                _ => return None,
            };
            block?.has(*layer).then(|| text.to_owned())
        };
        self.containers.iter().filter_map(told).collect()
    }

    /// The owner that a line is, of a source with that layer.
    pub(super) fn line_owner(&self, layer: LayerId, line: &Line, host: &str) -> Owner {
        let mut owner = Owner {
            kind: "hosts".to_owned(),
            file: line.file.clone(),
            line: Some(line.number),
            host: host.to_owned(),
            here: true,
            ..Owner::default()
        };
        if line.file.is_none() {
            self.place(layer, line, &mut owner);
        }
        owner
    }

    /// Tells where a line stands that is in the configuration itself.
    fn place(&self, layer: LayerId, line: &Line, owner: &mut Owner) {
        let config = self.tellers.iter().find_map(|(it, tellers)| match tellers {
            Tellers::Hosts(config) if *it == layer => Some(config),
            _ => None,
        });
        let inline = |config: &Arc<Config>| {
            let line = config.inline.get(line.number.checked_sub(1)?)?;
            // File, line and column.
            let (place, _) = line.position.rsplit_once(':')?;
            let (file, line) = place.rsplit_once(':')?;
            Some((file.to_owned(), line.parse::<usize>().ok()?))
        };
        if let Some((file, line)) = config.and_then(inline) {
            owner.kind = "config".to_owned();
            owner.file = Some(file);
            owner.line = Some(line);
        }
    }
}
