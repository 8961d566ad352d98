//! Finds the sites in the files of nginx, and of the programs that are built on it.

mod backends;
mod lexer;
mod listen;
mod locations;
mod routing;
mod server;
mod syntax;

use std::collections::HashSet;
use std::path::Path;
use std::sync::Arc;

use self::routing::RoutingStep;
use self::server::ServerBlock;
pub(crate) use self::syntax::NginxFile;
use self::syntax::Statement;
use crate::MAX_DEPTH;
use crate::environment::{EnvVariables, is_variable_character};
use crate::expansion::{ExpansionBudget, FILE_COST};
use crate::findings::{Findings, OmissionCause};
use crate::includes::IncludeFault;
use crate::layout::{Layout, MAIN_FILE, SITE_DIRECTORIES, TEMPLATES};
use crate::site::Place;
use crate::tree::{ConfigFile, ConfigRoot, ConfigTree};

/// A walk through the files of one configuration, in the order in which nginx reads them.
struct NginxWalk<'w, 't> {
    tree: &'t ConfigTree,
    layout: &'t Layout,
    findings: &'w mut Findings<'t>,
    /// The files that are being read, the outermost first.
    open_files: Vec<&'t Arc<str>>,
    /// The files that have been read at least once.
    read_files: HashSet<&'t Arc<str>>,
    /// Whether the `http` block has a `root`, which servers inherit.
    has_common_files: bool,
    budget: ExpansionBudget,
}

/// The limit on the time of a walk, in files and statements.
const MAX_COST: usize = 2_000_000;

/// The memory that a server block takes for a name, a location or an include, in a vector that doubles.
const ENTRY_BYTES: usize = 2 * size_of::<(&str, Place)>();

/// The starts of the paths that certbot and NPMplus include into each site. They have no names, so it is no
/// fault that they are outside of the configured paths.
const IGNORED_INCLUDE_PREFIXES: [&str; 2] = ["/etc/letsencrypt/", "/data/custom_nginx/server_"];

const CONF_D: &str = "conf.d/*.conf";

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
        read_files: HashSet::new(),
        has_common_files: false,
        budget: ExpansionBudget::new(MAX_COST),
    };
    for entry in &layout.entries {
        walk.include(entry, &layout.place(entry), None);
    }
    // A file without an `http` block is not the main one, whatever its name. It is mounted into that of an image.
    if layout.entries == [MAIN_FILE] && !layout.is_single_file && !walk.has_read_http() {
        for entry in SITE_DIRECTORIES {
            walk.include(entry, &layout.place(entry), None);
        }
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
        self.budget.spend(FILE_COST, false);
        // A file that we do not see may have the `allow` lines before a `deny all`.
        let is_unread = |path| !self.tree.files.contains_key(path);
        if let Some(server) = &mut server
            && (listing.fault.is_some() || listing.files.iter().any(is_unread))
        {
            server.routing.add(RoutingStep::Allow);
        }
        match (listing.fault, &mut server) {
            // A missing file is no fault, because an image has files such as `mime.types` itself.
            (None | Some(IncludeFault::NoFile), _) | (Some(IncludeFault::NoDirectory), Some(_)) => {
            }
            (Some(IncludeFault::NoDirectory), None) => self.omit_missing_directory(pattern, place),
            (Some(IncludeFault::Outside), Some(server)) => {
                self.budget.hold(ENTRY_BYTES);
                server.outside_includes.push(place.clone());
            }
            (Some(fault), _) => self
                .findings
                .omit(OmissionCause::Include(fault), place.clone()),
        }
        self.read_files(&listing.files, place, server.as_deref_mut());
        if server.is_none() && pattern.ends_with(CONF_D) {
            self.include_templates(&listing.files, place);
        }
    }

    /// Reports a missing directory of sites, which a container that we do not know may get under another name.
    fn omit_missing_directory(&mut self, pattern: &str, place: &Place) {
        if self.layout.has_unread_sites && place.line.is_some() && pattern.ends_with(CONF_D) {
            let cause = OmissionCause::Include(IncludeFault::NoDirectory);
            self.findings.omit(cause, place.clone());
        }
    }

    fn has_read_http(&self) -> bool {
        self.read_files
            .iter()
            .any(|path| match self.tree.files.get(*path) {
                Some(ConfigFile::Nginx(file)) => file.has_http,
                _ => false,
            })
    }

    /// Reads the templates whose results are not among `rendered`, because they exist only in the container.
    fn include_templates(&mut self, rendered: &[Arc<str>], place: &Place) {
        let templates = &self.findings.include(self.layout.pattern(TEMPLATES)).files;
        if templates.is_empty() || self.budget.exhaustion(false).is_some() {
            return;
        }
        self.budget.spend(rendered.len() + templates.len(), false);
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
            let is_repeated = self.read_files.contains(path);
            let is_too_deep = self.open_files.len() == MAX_DEPTH;
            let exhaustion = self.budget.exhaustion(is_repeated);
            if let Some(cause) =
                exhaustion.or_else(|| is_too_deep.then_some(OmissionCause::TooComplex))
            {
                // The part that is not read may serve requests.
                if let Some(server) = server {
                    server.routing.add_unread_part();
                }
                return self.findings.omit(cause, place.clone());
            }
            self.budget.spend(1, is_repeated);
            if self.open_files.contains(&path) {
                self.findings.omit(OmissionCause::Loop, place.clone());
            } else if let Some(ConfigFile::Nginx(file)) = self.tree.files.get(path) {
                self.read_file(path, file, server.as_deref_mut());
            }
        }
    }

    fn read_file(
        &mut self,
        path: &'t Arc<str>,
        file: &'t NginxFile,
        server: Option<&mut ServerBlock<'t>>,
    ) {
        let cost = file.statements.iter().map(Statement::cost).sum();
        let is_repeated = !self.read_files.insert(path);
        if !is_repeated {
            self.budget.earn(cost);
        }
        self.budget.spend(cost, is_repeated);
        if let Some(line) = file.stream_map_line {
            self.findings
                .omit(OmissionCause::StreamMap, Place::new(path, line));
        }
        self.open_files.push(path);
        self.read(path, &file.statements, server);
        self.open_files.pop();
    }

    fn read(
        &mut self,
        path: &Arc<str>,
        statements: &'t [Statement],
        mut server: Option<&mut ServerBlock<'t>>,
    ) {
        self.has_common_files |= server.is_none()
            && statements
                .iter()
                .any(|statement| matches!(statement, Statement::Files));
        for statement in statements {
            match (statement, server.as_deref_mut()) {
                (Statement::Include { pattern, line }, server) => {
                    self.include(pattern, &Place::new(path, *line), server);
                }
                (Statement::Server(statements), None) => {
                    let mut server = ServerBlock {
                        has_files: self.has_common_files,
                        ..ServerBlock::default()
                    };
                    self.read(path, statements, Some(&mut server));
                    self.add_server(server);
                }
                (Statement::ServerName { name, line }, Some(server)) => {
                    self.budget.hold(ENTRY_BYTES);
                    server.names.push((name, Place::new(path, *line)));
                }
                (Statement::Listen(listener), Some(server)) => server.add_listener(*listener),
                (Statement::SslOn, Some(server)) => server.has_ssl_on = true,
                (Statement::Certificate, Some(server)) => server.has_certificate = true,
                (Statement::Files, Some(server)) => server.has_files = true,
                (Statement::Backend(backend), Some(server)) => server.backend.clone_from(backend),
                (Statement::Routing(step), Some(server)) => server.routing.add(*step),
                (Statement::Location(kind, statements), Some(server)) => {
                    self.budget.hold(ENTRY_BYTES);
                    server.locations.push((*kind, statements));
                }
                (Statement::Server(_), Some(_)) | (_, None) => {}
            }
        }
    }

    fn add_server(&mut self, mut server: ServerBlock<'t>) {
        self.add_locations(&mut server);
        let service = server.service();
        self.budget
            .release(ENTRY_BYTES * (server.names.len() + server.outside_includes.len()));
        for place in server.outside_includes {
            let cause = if server.names.is_empty() {
                OmissionCause::Include(IncludeFault::Outside)
            } else {
                OmissionCause::OutsideOfNamedSite
            };
            self.findings.omit(cause, place);
        }
        for (name, place) in server.names {
            match hosts_of(name, self.findings.root()) {
                Ok(hosts) => {
                    for host in hosts {
                        self.findings.add_host(&host, place.clone(), &service);
                    }
                }
                Err(cause) => self.findings.omit(cause, place),
            }
        }
    }
}

/// Returns the hosts that one argument of `server_name` stands for.
fn hosts_of(argument: &str, root: &ConfigRoot) -> Result<Vec<String>, OmissionCause> {
    if argument.starts_with('~') {
        return Err(OmissionCause::Expression);
    }
    if REQUEST_VARIABLES.contains(&argument) {
        return Ok(Vec::new());
    }
    if !argument.contains('$') {
        return complete(argument, root);
    }
    // The variable of a template may stand for several arguments.
    let mut hosts = Vec::new();
    for name in with_variables(argument, &root.inputs.variables)?.split_whitespace() {
        hosts.extend(complete(name, root)?);
    }
    Ok(hosts)
}

/// Returns the hosts of a name that may start with `.` or end with `.*`.
fn complete(name: &str, root: &ConfigRoot) -> Result<Vec<String>, OmissionCause> {
    if let Some(domain) = name.strip_prefix('.') {
        return Ok(vec![domain.to_owned(), format!("*.{domain}")]);
    }
    let Some(start) = name.strip_suffix(".*") else {
        return Ok(vec![name.to_owned()]);
    };
    if root.inputs.domains.is_empty() {
        return Err(OmissionCause::NoDomain);
    }
    let in_domains = root
        .inputs
        .domains
        .iter()
        .map(|domain| format!("{start}.{domain}"));
    let prefix = format!("{start}.");
    let certified = root
        .inputs
        .extra_hosts
        .iter()
        .filter(|host| host.starts_with(&prefix))
        .cloned();
    Ok(in_domains.chain(certified).collect())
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
mod action_tests;
#[cfg(test)]
mod tests;
