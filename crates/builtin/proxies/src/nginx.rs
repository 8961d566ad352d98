//! Finds the sites in the files of nginx, and of the programs that are built on it.

mod lexer;
mod syntax;

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use portolan_table::SitePort;

pub(crate) use self::syntax::NginxFile;
use self::syntax::Statement;
use crate::MAX_DEPTH;
use crate::environment::{EnvVariables, is_variable_character};
use crate::findings::{Findings, OmissionCause};
use crate::includes::IncludeFault;
use crate::layout::Layout;
use crate::site::{HTTP, Place, link_order};
use crate::tree::{ConfigFile, ConfigTree};

/// A walk through the files of one configuration, in the order in which nginx reads them.
struct NginxWalk<'w, 't> {
    tree: &'t ConfigTree,
    layout: &'t Layout,
    findings: &'w mut Findings<'t>,
    /// The files that are being read, the outermost first.
    open_files: Vec<&'t Arc<str>>,
    steps_left: usize,
}

/// The settings of one `server` block, including those from its includes.
#[derive(Default)]
struct ServerBlock<'t> {
    names: Vec<(&'t str, Place)>,
    /// The port of each `listen`, or `None` for one that a browser cannot use.
    ports: Vec<Option<SitePort>>,
    /// Its includes that lead out of the configured paths.
    outside_includes: Vec<Place>,
}

/// The maximum number of files and statements in one walk. Files that include each other repeatedly could
/// otherwise take exponential time.
const MAX_STEPS: usize = 1_000_000;

/// The starts of the paths that certbot and NPMplus include into each site. They have no names, so it is no
/// fault that they are outside of the configured paths.
const IGNORED_INCLUDE_PREFIXES: [&str; 2] = ["/etc/letsencrypt/", "/data/custom_nginx/server_"];

/// The official image fills in the variables of these files, and writes them to `conf.d`.
const TEMPLATES: &str = "templates/*.conf.template";

/// Variables that people write for a site without a name. They are not replaced in `server_name`.
const REQUEST_VARIABLES: [&str; 3] = ["$host", "$http_host", "$server_addr"];

/// Adds the sites of a configuration to `findings`.
pub(crate) fn find_sites<'t>(
    tree: &'t ConfigTree,
    layout: &'t Layout,
    findings: &mut Findings<'t>,
) {
    let mut walk = NginxWalk {
        tree,
        layout,
        findings,
        open_files: Vec::new(),
        steps_left: MAX_STEPS,
    };
    for entry in &layout.entries {
        walk.include(entry, &layout.place(entry), None);
    }
}

impl<'t> NginxWalk<'_, 't> {
    /// Reads the files that match `pattern`, as part of `server` or else of `http`.
    fn include(&mut self, pattern: &str, place: &Place, mut server: Option<&mut ServerBlock<'t>>) {
        let is_ignored = IGNORED_INCLUDE_PREFIXES
            .iter()
            .any(|known| pattern.starts_with(known));
        if is_ignored || pattern.ends_with("/mime.types") {
            return;
        }
        let listing = self.findings.include(self.layout.pattern(pattern));
        // A missing file is no fault, because an image has files such as `mime.types` itself.
        if listing.fault == Some(IncludeFault::Outside) {
            let cause = OmissionCause::Include(IncludeFault::Outside);
            match &mut server {
                Some(server) => server.outside_includes.push(place.clone()),
                None => self.findings.omit(cause, place.clone()),
            }
        }
        self.read_files(&listing.files, place, server.as_deref_mut());
        if server.is_none() && self.steps_left > 0 && pattern.ends_with("conf.d/*.conf") {
            self.include_templates(&listing.files, place);
        }
    }

    /// Reads the templates whose results are not among `rendered`, because they exist only in the container.
    fn include_templates(&mut self, rendered: &[Arc<str>], place: &Place) {
        let templates = &self.findings.include(self.layout.pattern(TEMPLATES)).files;
        self.steps_left = self.steps_left.saturating_sub(templates.len());
        let rendered: HashSet<_> = rendered
            .iter()
            .map(|file| Path::new(&**file).file_name())
            .collect();
        let unrendered = templates
            .iter()
            .filter(|file| !rendered.contains(&Path::new(&***file).file_stem()));
        self.read_files(unrendered, place, None);
    }

    fn read_files(
        &mut self,
        files: impl IntoIterator<Item = &'t Arc<str>>,
        place: &Place,
        mut server: Option<&mut ServerBlock<'t>>,
    ) {
        for path in files {
            if self.steps_left == 0 || self.open_files.len() == MAX_DEPTH {
                self.findings.omit(OmissionCause::TooComplex, place.clone());
                return;
            }
            self.steps_left -= 1;
            if self.open_files.contains(&path) {
                self.findings.omit(OmissionCause::Loop, place.clone());
            } else if let Some(ConfigFile::Nginx(file)) = self.tree.files.get(path) {
                self.open_files.push(path);
                self.read(path, &file.statements, server.as_deref_mut());
                self.open_files.pop();
            }
        }
    }

    fn read(
        &mut self,
        path: &Arc<str>,
        statements: &'t [Statement],
        mut server: Option<&mut ServerBlock<'t>>,
    ) {
        self.steps_left = self.steps_left.saturating_sub(statements.len());
        for statement in statements {
            match (statement, server.as_deref_mut()) {
                (Statement::Include { pattern, line }, server) => {
                    self.include(pattern, &Place::new(path, *line), server);
                }
                (Statement::Server(statements), None) => {
                    let mut server = ServerBlock::default();
                    self.read(path, statements, Some(&mut server));
                    self.add_server(server);
                }
                (Statement::ServerName { name, line }, Some(server)) => {
                    server.names.push((name, Place::new(path, *line)));
                }
                (Statement::Listen(port), Some(server)) => server.ports.push(*port),
                (Statement::Server(_), Some(_))
                | (Statement::ServerName { .. } | Statement::Listen(_), None) => {}
            }
        }
    }

    fn add_server(&mut self, server: ServerBlock<'t>) {
        for place in server.outside_includes {
            let cause = if server.names.is_empty() {
                OmissionCause::Include(IncludeFault::Outside)
            } else {
                OmissionCause::OutsideOfNamedSite
            };
            self.findings.omit(cause, place);
        }
        let best_port = server
            .ports
            .into_iter()
            .min_by_key(|port| link_order(*port));
        let port = best_port.unwrap_or(Some(HTTP));
        for (name, place) in server.names {
            match hosts_of(name, self.tree) {
                Ok(hosts) => {
                    for host in hosts {
                        self.findings.add_host(&host, place.clone(), port);
                    }
                }
                Err(cause) => self.findings.omit(cause, place),
            }
        }
    }
}

/// Returns the hosts that one argument of `server_name` stands for.
fn hosts_of(argument: &str, tree: &ConfigTree) -> Result<Vec<String>, OmissionCause> {
    if argument.starts_with('~') {
        return Err(OmissionCause::Expression);
    }
    if REQUEST_VARIABLES.contains(&argument) {
        return Ok(Vec::new());
    }
    if !argument.contains('$') {
        return complete(argument, tree);
    }
    // The variable of a template may stand for several arguments.
    let mut hosts = Vec::new();
    for name in with_variables(argument, &tree.variables)?.split_whitespace() {
        hosts.extend(complete(name, tree)?);
    }
    Ok(hosts)
}

/// Returns the hosts of a name that may start with `.` or end with `.*`.
fn complete(name: &str, tree: &ConfigTree) -> Result<Vec<String>, OmissionCause> {
    if let Some(domain) = name.strip_prefix('.') {
        return Ok(vec![domain.to_owned(), format!("*.{domain}")]);
    }
    let Some(start) = name.strip_suffix(".*") else {
        return Ok(vec![name.to_owned()]);
    };
    if tree.domains.is_empty() {
        return Err(OmissionCause::NoDomain);
    }
    let hosts = tree
        .domains
        .iter()
        .map(|domain| format!("{start}.{domain}"));
    Ok(hosts.collect())
}

/// Replaces `$NAME` and `${NAME}`, such as `$hostname` and the variables of a template.
fn with_variables(text: &str, variables: &EnvVariables) -> Result<String, OmissionCause> {
    let mut pieces = text.split('$');
    let mut result = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, rest) = match piece.strip_prefix('{') {
            Some(braced) => braced.split_once('}').unwrap_or((braced, "")),
            None => {
                let end = piece.find(|character| !is_variable_character(character));
                piece.split_at(end.unwrap_or(piece.len()))
            }
        };
        let value = variables.get(name);
        result.push_str(value.ok_or_else(|| OmissionCause::variable(name))?);
        result.push_str(rest);
    }
    Ok(result)
}

#[cfg(test)]
mod tests;
