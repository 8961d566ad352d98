//! Written and generated configurations of nginx, each of which a real nginx runs.

use std::fmt::Write as _;

use anyhow::Context as _;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::random::{SeededRng, case_count};

use super::house::{DIRECTORY_COUNT, FIRST, House, SECOND};
use super::{Site, compare};

/// The addresses at which the blocks of one configuration listen.
struct Layout {
    /// The groups of addresses of which each block has one.
    addresses: &'static [&'static [&'static str]],
    /// Whether `HOSTIP` has both IPv4 addresses.
    has_two_addresses: bool,
}

/// A writer of the random blocks for one name.
struct Generator<'a> {
    random: &'a mut SeededRng,
    has_wildcard: bool,
    paths: Vec<String>,
}

const LAYOUTS: [Layout; 4] = [
    Layout {
        addresses: &[&["*", "[::]"], &["SECOND"]],
        has_two_addresses: false,
    },
    Layout {
        addresses: &[&["FIRST"], &["SECOND", "127.0.0.1"], &["[::]"]],
        has_two_addresses: false,
    },
    Layout {
        addresses: &[&["0.0.0.0"], &["SECOND"], &["GLOBAL"]],
        has_two_addresses: true,
    },
    Layout {
        addresses: &[&["*"], &["FIRST", "GLOBAL"]],
        has_two_addresses: false,
    },
];

/// The bodies of wildcard blocks, after the patterns that people write.
const WRITTEN: [&str; 26] = [
    "",
    "return 301 https://$host$request_uri;",
    "return 444;",
    "return 200 'Nothing is here';",
    "rewrite ^ https://DOMAIN$request_uri? permanent;",
    "rewrite ^(.*)$ https://DOMAIN$1;",
    "root FILES;",
    "root FILES; deny all;",
    "root FILES; location / { try_files $uri $uri/ =404; }",
    "root FILES; location / { return 404; }",
    "location / { proxy_pass http://BACKEND; }",
    "location / { proxy_pass http://BACKEND; } return 503;",
    "location / { proxy_pass http://BACKEND; return 503; }",
    "location / { deny all; proxy_pass http://BACKEND; }",
    "deny all; location / { allow all; proxy_pass http://BACKEND; }",
    "allow 10.0.0.0/8; deny all; location / { proxy_pass http://BACKEND; }",
    "location / { return 404; } location /p1/ { proxy_pass http://BACKEND; }",
    "location / { return 404; } location /p1/ { alias FILES/; }",
    "location / { return 404; } location /p1/ { internal; proxy_pass http://BACKEND; }",
    "location / { return 404; } location @app { proxy_pass http://BACKEND; }",
    "location / { try_files /missing @app; } location @app { proxy_pass http://BACKEND; }",
    "location / { rewrite ^ /p1/page last; } location /p1/ { internal; proxy_pass http://BACKEND; }",
    "include parts/acme.conf; location / { return 301 https://$host$request_uri; }",
    "if ($host = DOMAIN) { return 301 https://$host$request_uri; } return 404;",
    "if ($scheme = http) { return 301 https://$host; } include parts/proxy.conf;",
    "error_page 404 /page; location = /page { root FILES; internal; } location / { return 404; }",
];

/// The files that blocks include.
const PARTS: [(&str, &str); 4] = [
    (
        "acme",
        "location ^~ /.well-known/acme-challenge/ { allow all; root FILES; }",
    ),
    ("proxy", "location / { include parts/pass.conf; }"),
    (
        "pass",
        "proxy_set_header Host $host; proxy_pass http://BACKEND;",
    ),
    ("redirect", "return 308 https://example.org;"),
];

/// The lines of a block outside of its locations.
const BLOCK_LINES: [&str; 10] = [
    "return 301 https://example.org$request_uri;",
    "include parts/redirect.conf;",
    "rewrite ^ https://example.org permanent;",
    "rewrite ^/old/(.*)$ /$1 permanent;",
    "deny all;",
    "include parts/acme.conf;",
    "location ~ /\\.ht { deny all; }",
    "if ($host = old.example.org) { return 404; }",
    "add_header X-Note a;",
    "root FILES;",
];

/// The lines of a location, in groups of which it has at most one each.
const LOCATION_LINES: [&[&str]; 4] = [
    &["proxy_pass http://BACKEND;", "include parts/pass.conf;"],
    &["root FILES;"],
    &[
        "return 404;",
        "return 200 ok;",
        "include parts/redirect.conf;",
        "rewrite ^ https://example.org redirect;",
        "rewrite ^/old/(.*)$ /$1 break;",
    ],
    &["deny all;", "allow all;", "internal;", "expires 1h;"],
];

const ALLOW_LIST: &str = "allow 10.0.0.0/8; allow fc00::/7; deny all;";

const PORTS: [&str; 2] = ["80", "443 ssl"];

/// The number of names in a generated configuration.
const SITE_COUNT: usize = 80;

#[test]
#[ignore = "needs namespaces, ipv6, ip, nginx"]
fn nginx_serves_the_names_that_written_sites_get() -> anyhow::Result<()> {
    let layout = &LAYOUTS[0];
    let listen = listen_lines(layout.addresses[0], &PORTS);
    let block = |body| format!("server {{\n{listen}server_name *.DOMAIN;\n{body}\n}}\n");
    check(layout, &Site::written(WRITTEN.map(block)))
}

#[test]
#[ignore = "needs namespaces, ipv6, ip, nginx"]
fn nginx_serves_the_names_that_generated_sites_get() -> anyhow::Result<()> {
    for (seed, layout) in (0..case_count(4, 100)).zip(LAYOUTS.iter().cycle()) {
        let mut random = SeededRng::new(seed);
        let generate = |number| {
            let generator = Generator {
                random: &mut random,
                has_wildcard: false,
                paths: Vec::new(),
            };
            generator.site(number, layout)
        };
        let sites: Vec<_> = (0..SITE_COUNT).map(generate).collect();
        check(layout, &sites).with_context(|| format!("seed {seed}"))?;
    }
    Ok(())
}

fn check(layout: &Layout, sites: &[Site]) -> anyhow::Result<()> {
    let house = House::start()?;
    for (name, text) in PARTS {
        house.write(&format!("parts/{name}.conf"), text)?;
    }
    for site in sites {
        house.write(&format!("conf.d/{}.conf", site.domain), &site.text)?;
    }
    let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|module| format!("{module}_temp_path .;"))
        .concat();
    // Without a default, the first site at each socket would serve all names. The root stands for the one that is
    // built in, which has a welcome page.
    let listen = listen_lines(
        &layout.addresses.concat(),
        &["80 default_server", "443 ssl default_server"],
    );
    let main = format!(
        "daemon off; master_process off; user root; pid nginx.pid; error_log stderr notice;\n\
         events {{}}\n\
         http {{\n\
         access_log off; error_log stderr crit; {temporary}\n\
         root FILES; server_names_hash_max_size 4096; ssl_certificate PEM; ssl_certificate_key PEM;\n\
         server {{\n{listen}return 444;\n}}\n\
         include conf.d/*.conf;\n\
         }}\n"
    );
    let main = house.write("nginx.conf", &main)?;
    let nginx = ProcessBuilder::program("nginx")?;
    let nginx = nginx.args(["-e", "stderr", "-p", ".", "-c", &main.to_string_lossy()]);
    // It logs its version once its sockets are open.
    let _nginx = house.start_proxy(nginx, "nginx/", sites)?;

    let both = format!("{FIRST},{SECOND}");
    let host_ip = if layout.has_two_addresses { &both } else { "" };
    compare(&house, sites, &[("HOSTIP", host_ip)])
}

fn listen_lines(addresses: &[&str], ports: &[&str]) -> String {
    let mut lines = String::new();
    for address in addresses {
        for port in ports {
            let _ = writeln!(lines, "listen {address}:{port};");
        }
    }
    lines
}

impl Generator<'_> {
    fn site(mut self, number: usize, layout: &Layout) -> Site {
        let name = self
            .random
            .pick(&["*.DOMAIN", "*.DOMAIN", ".DOMAIN", "DOMAIN"]);
        self.has_wildcard = name != "DOMAIN";
        let mut groups = layout.addresses.to_vec();
        let addresses = groups.swap_remove(self.random.below(groups.len()));
        let others = self.random.pick(&groups);
        // nginx ignores a second block for a name at the same socket.
        let sockets = match self.random.below(6) {
            0 | 1 => vec![(addresses, &PORTS[..1])],
            2 => vec![(addresses, &PORTS[..])],
            3 => vec![(addresses, &PORTS[..1]), (addresses, &PORTS[1..])],
            4 => vec![(others, &PORTS[..1]), (addresses, &PORTS[1..])],
            _ => vec![(others, &PORTS[1..]), (addresses, &PORTS[1..])],
        };
        let text: String = sockets
            .into_iter()
            .map(|(addresses, ports)| self.block(name, addresses, ports))
            .collect();
        Site::new(number, &text, self.paths)
    }

    fn block(&mut self, name: &str, addresses: &[&str], ports: &[&str]) -> String {
        let mut lines: Vec<_> = BLOCK_LINES
            .iter()
            .filter(|_| self.random.chance(10))
            .map(|line| (*line).to_owned())
            .collect();
        let has_only_ipv6 = matches!(addresses, ["[::]" | "GLOBAL"]);
        if !has_only_ipv6 && self.random.chance(25) {
            lines.push(ALLOW_LIST.to_owned());
        }
        if self.random.chance(70) {
            lines.push(self.location("/", ""));
        }
        while self.random.chance(30) {
            lines.push(self.subdirectory(""));
        }
        let listen = listen_lines(addresses, ports);
        let body = lines.join("\n");
        format!("server {{\n{listen}server_name {name};\n{body}\n}}\n")
    }

    /// Returns a location for a new directory in `parent`.
    fn subdirectory(&mut self, parent: &str) -> String {
        let directory = format!("{parent}/p{}", self.paths.len() % DIRECTORY_COUNT + 1);
        self.paths.push(format!("{directory}/page"));
        match self.random.below(4) {
            0 => format!("location = {directory}/page {{ {} }}", self.lines()),
            1 => format!("location ~ ^{directory}/ {{ {} }}", self.lines()),
            2 => self.location(&format!("^~ {directory}/"), &directory),
            _ => self.location(&format!("{directory}/"), &directory),
        }
    }

    /// Returns a location for a prefix, which may have another inside.
    fn location(&mut self, prefix: &str, directory: &str) -> String {
        let mut body = self.lines();
        if self.random.chance(15) {
            body += &self.subdirectory(directory);
        }
        format!("location {prefix} {{ {body} }}")
    }

    fn lines(&mut self) -> String {
        let mut lines = Vec::new();
        for group in LOCATION_LINES {
            if self.random.chance(40) {
                lines.push(self.random.pick(group));
            }
        }
        let mut text = lines.join(" ");
        // Portolan does not open these includes, because they may have secrets.
        if !self.has_wildcard || text.contains("proxy_pass") {
            for (name, content) in PARTS {
                text = text.replace(&format!("include parts/{name}.conf;"), content);
            }
        }
        text
    }
}
