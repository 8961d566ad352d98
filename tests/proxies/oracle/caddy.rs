//! Written and generated Caddyfiles, each of which a real Caddy runs.

use anyhow::Context as _;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::random::{SeededRng, case_count};

use super::house::{DIRECTORY_COUNT, FIRST, House, SECOND};
use super::{PICKED_LABELS, Site, compare};

/// The addresses at which the sites of one Caddyfile listen.
struct Layout {
    global_option: &'static str,
    /// The lines of which each site has one.
    binds: &'static [&'static str],
    /// Whether `HOSTIP` has both IPv4 addresses.
    has_two_addresses: bool,
}

/// A writer of one random site. Each path matcher gets a new directory, so that none contradicts another.
struct Generator<'a> {
    random: &'a mut SeededRng,
    /// Whether the site is for a current Caddy, which has named routes.
    is_current: bool,
    /// The snippets and named routes.
    definitions: Vec<String>,
    paths: Vec<String>,
    id_count: usize,
}

/// The place of a directive in a site.
#[derive(Clone, Default)]
struct Scope {
    depth: usize,
    /// The directories with which all requests here started.
    requested: String,
    /// Those of them that `handle_path` has not removed.
    visible: String,
    is_in_named_route: bool,
    /// Whether the innermost block is a `route`.
    is_route: bool,
}

const LAYOUTS: [Layout; 4] = [
    Layout {
        global_option: "",
        binds: &["", "", "bind SECOND", "bind GLOBAL", "bind GLOBAL SECOND"],
        has_two_addresses: false,
    },
    Layout {
        global_option: "default_bind SECOND",
        binds: &["", "bind FIRST", "bind tcp6/[::]", "bind 127.0.0.1 FIRST"],
        has_two_addresses: false,
    },
    Layout {
        global_option: "",
        binds: &["bind [::]", "bind tcp4/SECOND"],
        has_two_addresses: true,
    },
    Layout {
        global_option: "",
        binds: &["bind 0.0.0.0", "bind FIRST"],
        has_two_addresses: false,
    },
];

/// The bodies of wildcard sites, after the patterns that people write.
const WRITTEN: [&str; 31] = [
    "",
    "abort",
    "respond 404",
    "respond \"Nothing is here\"",
    "error 404",
    "error 404\nhandle_errors {\nroot * FILES\nfile_server\n}",
    "redir https://DOMAIN{uri}",
    "reverse_proxy BACKEND",
    "root * FILES\nfile_server",
    "reverse_proxy BACKEND\nabort",
    "route {\nreverse_proxy BACKEND\nabort\n}",
    "route {\nabort\nreverse_proxy BACKEND\n}",
    "reverse_proxy /p1/* BACKEND",
    "respond /p1/* 403\nreverse_proxy BACKEND",
    "@other not path /p1/*\nabort @other\nreverse_proxy BACKEND",
    "handle_path /p1/* {\nreverse_proxy BACKEND\n}\nhandle {\nabort\n}",
    "handle /* {\nabort\n}\nhandle /p1/* {\nreverse_proxy BACKEND\n}",
    "handle {\nabort\n}\nhandle /* {\nreverse_proxy BACKEND\n}",
    "handle {\nencode gzip\n}\nhandle {\nreverse_proxy BACKEND\n}",
    "handle /p1/* {\nencode gzip\n}\nhandle {\nabort\n}\nreverse_proxy BACKEND",
    "handle /.well-known/acme-challenge/* {\nreverse_proxy BACKEND\n}\nhandle {\nabort\n}",
    "@one host one.DOMAIN\nreverse_proxy @one BACKEND",
    "@one host one.DOMAIN\nhandle @one {\nreverse_proxy BACKEND\n}\nhandle {\nabort\n}",
    "@one host one.DOMAIN\nhandle @one {\nreverse_proxy BACKEND\n}\nabort",
    "@one host one.DOMAIN\nhandle @one {\nabort\n}\nhandle {\nreverse_proxy BACKEND\n}",
    "@one host one.DOMAIN\nredir @one https://DOMAIN\nreverse_proxy BACKEND",
    "@other not host one.DOMAIN\nreverse_proxy @other BACKEND",
    "@other not host one.DOMAIN two.DOMAIN\nabort @other\nreverse_proxy BACKEND",
    "@other {\nnot {\nhost one.DOMAIN\n}\n}\nhandle @other {\nabort\n}\nhandle {\nreverse_proxy BACKEND\n}",
    "@lan remote_ip private_ranges\nhandle @lan {\nreverse_proxy BACKEND\n}\nhandle {\nabort\n}",
    "@outside not remote_ip private_ranges\nrespond @outside 403\nreverse_proxy BACKEND",
];

const ADDRESSES: [&str; 7] = [
    "*.DOMAIN",
    "*.DOMAIN, DOMAIN",
    "http://*.DOMAIN",
    "http://*.DOMAIN",
    "http://*.DOMAIN, http://DOMAIN",
    "DOMAIN",
    "http://DOMAIN",
];

/// The directives without a block, each with its arguments.
const DIRECTIVES: [(&str, &str); 9] = [
    ("abort", ""),
    ("respond", "404"),
    ("error", "410"),
    ("redir", "https://example.org"),
    ("reverse_proxy", "BACKEND"),
    ("reverse_proxy", "BACKEND"),
    ("file_server", ""),
    ("header", "X-Note a"),
    ("encode", "gzip"),
];

const ALLOW_LIST: &str =
    "@outside not remote_ip private_ranges\nredir @outside https://example.org";

const MAX_DEPTH: usize = 3;

/// The number of sites in a generated Caddyfile.
const SITE_COUNT: usize = 60;

#[test]
#[ignore = "needs namespaces, ipv6, ip, nginx, caddy, current-caddy"]
fn caddy_serves_the_names_that_written_sites_get() -> anyhow::Result<()> {
    let texts = WRITTEN.map(|body| format!("*.DOMAIN {{\ntls PEM PEM\n{body}\n}}\n"));
    let sites = Site::written(texts);
    for program in ["caddy", "current-caddy"] {
        check(program, &LAYOUTS[0], &sites).context(program)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, ipv6, ip, nginx, current-caddy"]
fn current_caddy_serves_the_names_that_generated_sites_get() -> anyhow::Result<()> {
    check_generated("current-caddy", case_count(4, 60))
}

#[test]
#[ignore = "needs namespaces, ipv6, ip, nginx, caddy"]
fn debians_caddy_serves_the_names_that_generated_sites_get() -> anyhow::Result<()> {
    check_generated("caddy", case_count(1, 40))
}

fn check_generated(program: &str, count: usize) -> anyhow::Result<()> {
    for (seed, layout) in (0..).zip(LAYOUTS.iter().cycle().take(count)) {
        let mut random = SeededRng::new(seed);
        let generate = |number| {
            let generator = Generator {
                random: &mut random,
                is_current: program == "current-caddy",
                definitions: Vec::new(),
                paths: Vec::new(),
                id_count: 0,
            };
            generator.site(number, layout)
        };
        let sites: Vec<_> = (0..SITE_COUNT).map(generate).collect();
        check(program, layout, &sites).with_context(|| format!("seed {seed}"))?;
    }
    Ok(())
}

fn check(program: &str, layout: &Layout, sites: &[Site]) -> anyhow::Result<()> {
    let house = House::start()?;
    let mut text = format!(
        "{{\nadmin off\nauto_https disable_certs\nservers {{\nprotocols h1\n}}\n{}\n}}\n",
        layout.global_option
    );
    text.extend(sites.iter().map(|site| site.text.as_str()));
    let caddyfile = house.write("Caddyfile", &text)?;
    let caddy = ProcessBuilder::program(program)?
        .args(["run", "--config", &caddyfile.to_string_lossy()])
        .env("HOME", ".");
    let _caddy = house.start_proxy(caddy, "serving initial configuration", sites)?;

    let both = format!("{FIRST},{SECOND}");
    let host_ip = if layout.has_two_addresses { &both } else { "" };
    compare(&house, sites, &[("HOSTIP", host_ip)])
}

impl Generator<'_> {
    fn site(mut self, number: usize, layout: &Layout) -> Site {
        let addresses = self.random.pick(&ADDRESSES);
        let bind = self.random.pick(layout.binds);
        let mut lines = vec![bind, "root * FILES"];
        if !addresses.starts_with("http:") {
            lines.push("tls PEM PEM");
        }
        let has_only_ipv6 = matches!(bind, "bind GLOBAL" | "bind tcp6/[::]");
        if !has_only_ipv6 && self.random.chance(30) {
            lines.push(ALLOW_LIST);
        }
        let options = lines.join("\n");
        let body = self.block(&Scope::default());
        let definitions = self.definitions.concat();
        let text = format!("{definitions}{addresses} {{\n{options}\n{body}}}\n");
        Site::new(number, &text, self.paths)
    }

    fn block(&mut self, scope: &Scope) -> String {
        let count = self.random.below(5 - scope.depth);
        (0..count).map(|_| self.directive(scope)).collect()
    }

    /// Returns a block that responds to all its requests. Those that left a `handle` for one path would contradict
    /// the paths of later directives.
    fn ending_block(&mut self, scope: &Scope) -> String {
        let last = self.random.pick(&["abort", "reverse_proxy BACKEND"]);
        format!("{}{last}\n", self.block(scope))
    }

    fn directive(&mut self, scope: &Scope) -> String {
        let mut inner = scope.clone();
        inner.depth += 1;
        if inner.depth > MAX_DEPTH || self.random.chance(55) {
            let (name, arguments) = self.random.pick(&DIRECTIVES);
            let (definition, matcher) = self.matcher(&mut inner);
            return format!("{definition}{name} {matcher} {arguments}\n");
        }
        // In a `route`, Debian's Caddy runs each `handle` that matches, and not only the first.
        let allows_handle = self.is_current || !scope.is_route;
        match self.random.below(8) {
            // In a named route, Caddy expands no import, and finds no other named route.
            0 if !scope.is_in_named_route => {
                let id = self.id();
                let body = self.block(&inner);
                // Debian's Caddy does not expand an import at the start of a snippet.
                self.definitions
                    .push(format!("({id}) {{\nvars a b\n{body}}}\n"));
                format!("import {id}\n")
            }
            1 if self.is_current && !scope.is_in_named_route => {
                let id = self.id();
                let (definition, matcher) = self.matcher(&mut inner);
                inner.is_in_named_route = true;
                let body = self.block(&inner);
                // Of a named route without any matcher, Caddy 2.11 keeps only the first directive.
                self.definitions
                    .push(format!("&({id}) {{\nvars /unused a b\n{body}}}\n"));
                format!("{definition}invoke {matcher} {id}\n")
            }
            2 if allows_handle => {
                let path = self.path(&mut inner);
                inner.visible.clear();
                format!("handle_path {path} {{\n{}}}\n", self.ending_block(&inner))
            }
            _ => {
                inner.is_route = !allows_handle || self.random.chance(33);
                let name = if inner.is_route { "route" } else { "handle" };
                let (definition, matcher) = self.matcher(&mut inner);
                let body = if name == "handle" && inner.requested != scope.requested {
                    self.ending_block(&inner)
                } else {
                    self.block(&inner)
                };
                format!("{definition}{name} {matcher} {{\n{body}}}\n")
            }
        }
    }

    /// Returns the definition of a matcher if it needs one, and its word. It narrows `scope` to its path.
    fn matcher(&mut self, scope: &mut Scope) -> (String, String) {
        let label = self.random.pick(&PICKED_LABELS);
        let condition = match self.random.below(13) {
            0..=3 => return (String::new(), String::new()),
            4 => return (String::new(), "*".to_owned()),
            5 | 6 => return (String::new(), self.path(scope)),
            7 | 8 => format!("host {label}.DOMAIN"),
            9 => format!("not host {label}.DOMAIN"),
            10 => "host *.DOMAIN".to_owned(),
            11 => format!("path {}", self.path(scope)),
            _ => format!("{{\nhost {label}.DOMAIN\npath {}\n}}", self.path(scope)),
        };
        let id = self.id();
        (format!("@{id} {condition}\n"), format!("@{id}"))
    }

    /// Narrows `scope` to a new directory, and returns the pattern for that.
    fn path(&mut self, scope: &mut Scope) -> String {
        let directory = format!("/p{}", self.paths.len() % DIRECTORY_COUNT + 1);
        scope.requested += &directory;
        scope.visible += &directory;
        self.paths.push(format!("{}/page", scope.requested));
        format!("{}/*", scope.visible)
    }

    fn id(&mut self) -> String {
        self.id_count += 1;
        format!("ID_{}", self.id_count)
    }
}
