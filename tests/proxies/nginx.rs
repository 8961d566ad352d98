//! Checks that a real nginx serves each name from the site that Portolan names, and serves no other name.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use anyhow::{Context as _, ensure};
use portolan_testkit::http::HttpRequest;
use portolan_testkit::process::{ProcessBuilder, free_port};
use portolan_testkit::random::{SeededRng, case_count};
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::{serve, sites, write};

/// Writes a random configuration, in which each site responds with its own file and line.
struct Generator<'a> {
    random: SeededRng,
    home: &'a Path,
    port: u16,
    /// The labels that have been used, whether in the name of a site or elsewhere.
    labels: Vec<String>,
}

/// The response of the default site.
const NO_SITE: &str = "no site";

/// A line with which a site serves files, so that its wildcard counts.
const FILES: &str = "root html;";

/// The number of lines from the start of a site to its names.
const NAME_OFFSET: usize = 2;

/// Arguments of `server_name`, in which each `NAME` becomes a new label.
const NAMES: [&str; 8] = [
    "NAME.example.org",
    "NAME.Example.ORG NAME.example.org",
    "'NAME.example.org' \"NAME.example.org\"",
    "*.NAME.example.org",
    ".NAME.example.org",
    "NAME.example.org; server_name NAME.example.org",
    "NAME.example.org 192.0.2.1 _",
    "NAME.example.org; # NAME.example.org",
];

/// Other lines of a site.
const DIRECTIVES: [&str; 6] = [
    "add_header X-Note \"server_name NAME.example.org; } \\\" {\";",
    "set $c 'a;\n}';",
    "# server_name NAME.example.org; }",
    "set $a a#b}c;",
    "location ~ \"^/[a-z]{2}/\" { return 404; }",
    "if ($host = NAME.example.net){set $b ${host}x;}",
];

#[test]
#[ignore = "needs nginx"]
fn nginx_serves_each_name_from_the_site_that_is_named() -> anyhow::Result<()> {
    for seed in 0..case_count(6, 200) {
        check(seed).with_context(|| format!("seed {seed}"))?;
    }
    Ok(())
}

fn check(seed: u64) -> anyhow::Result<()> {
    let directory = TempDir::new()?;
    let home = directory.path().join("nginx");
    let mut generator = Generator {
        random: SeededRng::new(seed),
        home: &home,
        port: free_port(),
        labels: Vec::new(),
    };
    generator.write_all()?;
    let config = home.join("nginx.conf");
    let nginx = ProcessBuilder::program("nginx")?
        .args(["-e", "stderr", "-p", ".", "-c", &config.to_string_lossy()])
        .start()?;
    let fetch = |host: &str| {
        HttpRequest::get("/")
            .host(host)
            .send(generator.port)?
            .success()
    };
    eventually(|| fetch("default")).with_context(|| nginx.lines().join("\n"))?;

    // Portolan gets the directory at another place, as in a container.
    let mounted = directory.path().join("mounted");
    fs::rename(&home, &mounted)?;
    let server = serve(&mounted)?;
    let mut named = BTreeSet::new();
    for site in sites(&server)? {
        let host = site["name"].as_str().context("a name")?.replace('*', "x.y");
        let file = Path::new(site["owner"]["file"].as_str().context("a file")?);
        let file = file.file_name().context("a file name")?.display();
        let place = format!("{file}:{}", site["owner"]["line"]);
        ensure!(fetch(&host)? == place, "{site}");
        let is_wildcard = site["name"] != host;
        let url = (!is_wildcard).then(|| format!("http://{host}:{}/", generator.port));
        ensure!(site["url"].as_str() == url.as_deref(), "{site}");
        named.insert(host);
    }
    ensure!(!named.is_empty());

    for label in &generator.labels {
        for host in [
            format!("{label}.example.org"),
            format!("x.y.{label}.example.org"),
        ] {
            let has_site = fetch(&host)? != NO_SITE;
            ensure!(has_site == named.contains(&host), "{host}");
            ensure!(has_site == server.ports.address(&host)?.is_some(), "{host}");
        }
    }
    Ok(())
}

impl Generator<'_> {
    fn write_all(&mut self) -> anyhow::Result<()> {
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
            .map(|module| format!("{module}_temp_path .;"))
            .concat();
        let mut main = format!(
            "daemon off; master_process off; user root; pid nginx.pid; events {{}}\n\
             http {{ access_log off; {temporary}\n\
             server {{ listen 127.0.0.1:{} default_server; return 200 '{NO_SITE}'; }}\n\
             include conf.d/*.conf; include {}/sites-enabled/*;\n",
            self.port,
            self.home.display()
        );
        self.add_sites(&mut main, "nginx.conf")?;
        write(self.home, "nginx.conf", &(main + "}\n"))?;

        fs::create_dir(self.home.join("sites-enabled"))?;
        for number in 0..8 {
            let (directory, name) = match self.random.below(4) {
                0 => ("conf.d", format!("{number}.conf")),
                1 => ("conf.d", format!("{number}.conf.disabled")),
                _ => ("sites-available", number.to_string()),
            };
            let mut text = String::new();
            self.add_sites(&mut text, &name)?;
            if self.random.chance(30) {
                text = text.replace('\n', "\r\n");
            }
            let path = format!("{directory}/{name}");
            write(self.home, &path, &text)?;
            if directory == "sites-available" && self.random.chance(70) {
                let start = self.random.pick(&[self.home, Path::new("..")]);
                symlink(start.join(path), self.home.join("sites-enabled").join(name))?;
            }
        }
        Ok(())
    }

    /// Appends sites to the text of `file`.
    fn add_sites(&mut self, text: &mut String, file: &str) -> anyhow::Result<()> {
        for _ in 0..=self.random.below(3) {
            let mut names = format!("server_name {}\n;", self.pick(&NAMES));
            if names.contains('#') {
                names.pop();
            }
            let mut place = format!("{file}:{}", text.lines().count() + 1 + NAME_OFFSET);
            if self.random.chance(20) {
                let snippet = format!("{}.inc", self.labels.len());
                write(self.home, &format!("snippets/{snippet}"), &names)?;
                names = format!("include snippets/{snippet};");
                place = format!("{snippet}:1");
            }
            let other = self.pick(&DIRECTIVES);
            let port = self.port;
            text.push_str(&format!(
                "server {{\nlisten 127.0.0.1:{port};\n{names}\n{other}\n{FILES}\nlocation = / {{ return 200 '{place}'; }}\n}}\n"
            ));
        }
        Ok(())
    }

    /// Picks a template, and gives it new names.
    fn pick(&mut self, templates: &[&str]) -> String {
        let mut text = self.random.pick(templates).to_owned();
        while text.contains("NAME") {
            let label = format!("n{}", self.labels.len());
            text = text.replacen("NAME", &label, 1);
            self.labels.push(label);
        }
        text
    }
}
