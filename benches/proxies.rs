//! The cost of the sites of a reverse proxy, each in a file of its own.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::wait::{TEST_TIMEOUT, clock, pause};
use tempfile::TempDir;

use crate::options::{Options, PortolanBuild};
use crate::servers::{MeasuredServer, ServerCommand};
use crate::statistics::{mebibytes, median, milliseconds};
use crate::table::Table;

/// The files of one proxy.
struct ProxyFormat {
    name: &'static str,
    /// A file besides the sites, with its text.
    main_file: (&'static str, &'static str),
    /// The path and the text of a site, in which `NUMBER` is replaced.
    path: &'static str,
    site: &'static str,
}

const FORMATS: [ProxyFormat; 3] = [
    ProxyFormat {
        name: "nginx",
        main_file: (
            "nginx.conf",
            "http {\n  include /etc/nginx/sites/*.conf;\n}\n",
        ),
        path: "sites/NUMBER.conf",
        site: "server {\n  listen 80;\n  listen [::]:80;\n  listen 443 ssl;\n  listen [::]:443 ssl;\n  \
               server_name siteNUMBER.example.org;\n  include snippets/tls.conf;\n  \
               access_log /var/log/nginx/NUMBER.log;\n  location / {\n    \
               proxy_set_header Host $host;\n    proxy_pass http://192.0.2.30:3000;\n  }\n}\n",
    },
    ProxyFormat {
        name: "Caddy",
        main_file: (
            "Caddyfile",
            "(common) {\n\tencode gzip\n\ttls internal\n}\nimport sites/*\n",
        ),
        path: "sites/NUMBER.caddy",
        site: "siteNUMBER.example.org {\n\timport common\n\t@api path /api/*\n\t\
               reverse_proxy @api 192.0.2.30:3001\n\treverse_proxy 192.0.2.30:3000\n}\n",
    },
    ProxyFormat {
        name: "Traefik",
        main_file: ("tls.yml", "tls:\n  options: {}\n"),
        path: "sites/NUMBER.yml",
        site: "http:\n  routers:\n    siteNUMBER:\n      rule: Host(`siteNUMBER.example.org`)\n      \
               service: siteNUMBER\n      tls: {}\n  services:\n    siteNUMBER:\n      \
               loadBalancer:\n        servers:\n          - url: http://192.0.2.30:3000\n",
    },
];

const ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

/// The time over which the idle server is measured. It checks the files twice meanwhile.
const IDLE_TIME: Duration = Duration::from_secs(10);

pub(crate) fn run(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let count = options.names.unwrap_or(2_000);
    let mut table = Table::new(
        "sites of a proxy, each in a file",
        "proxy | sites | start ms | new site ms | % of a core when idle | MiB more than for one site",
    );
    table.note("For 2,000 sites, the targets are 1,000 ms for a new site, and 10 MiB.".into());
    for format in &FORMATS {
        let mut least_memory = None;
        for sites in [1, count, 10 * count] {
            let directory = TempDir::new()?;
            format.write_all(directory.path(), sites)?;
            let started = clock();
            let server = start(build, directory.path())?;
            let start_time = milliseconds(started.elapsed());

            let mut delays = Vec::new();
            for number in sites..sites + options.rounds.unwrap_or(5) {
                pause(Duration::from_secs(1));
                delays.push(format.time_new_site(directory.path(), number, &server)?);
            }
            pause(Duration::from_secs(2));
            let before = server.processor_time()?;
            pause(IDLE_TIME);
            let idle = server.processor_time()?.saturating_sub(before);
            let memory = server.process.anonymous_kib()?;
            table.row(format!(
                "{} | {sites} | {start_time:.0} | {:.0} | {:.1} | {:.1}",
                format.name,
                median(delays),
                idle.div_duration_f64(IDLE_TIME) * 100.0,
                mebibytes(memory.saturating_sub(*least_memory.get_or_insert(memory))),
            ));
        }
    }
    table.print()
}

impl ProxyFormat {
    fn write_all(&self, directory: &Path, sites: u32) -> anyhow::Result<()> {
        let (path, text) = self.main_file;
        fs::write(directory.join(path), text)?;
        fs::create_dir(directory.join("sites"))?;
        (0..sites).try_for_each(|number| self.write_site(directory, number))
    }

    fn write_site(&self, directory: &Path, number: u32) -> anyhow::Result<()> {
        let number = number.to_string();
        let path = directory.join(self.path.replace("NUMBER", &number));
        Ok(fs::write(path, self.site.replace("NUMBER", &number))?)
    }

    /// Returns the milliseconds from writing the file of a site to the first answer for its name.
    fn time_new_site(
        &self,
        directory: &Path,
        number: u32,
        server: &MeasuredServer,
    ) -> anyhow::Result<f64> {
        let client = DnsClient::udp(server.address);
        let name = format!("site{number}.example.org");
        let written = clock();
        self.write_site(directory, number)?;
        while client.query(&name, RecordType::A)?.answers.is_empty() {
            ensure!(written.elapsed() < TEST_TIMEOUT, "{name} is not served");
            pause(Duration::from_millis(2));
        }
        Ok(milliseconds(written.elapsed()))
    }
}

fn start(build: &PortolanBuild, directory: &Path) -> anyhow::Result<MeasuredServer> {
    let directive = format!(
        "proxy-names {} {{\n address {ADDRESS}\n }}\n",
        directory.display()
    );
    let server = ServerCommand::portolan(build, ".", &directive).start()?;
    server.await_answer("site0.example.org", ADDRESS)?;
    Ok(server)
}
