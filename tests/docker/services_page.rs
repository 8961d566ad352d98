//! The page of services in a browser, with real engines on two members.

use anyhow::ensure;
use portolan_testkit::wait::eventually;
use serde_json::{Value, json};

use super::engine::IMAGE;
use super::machine::{SimulatedHost, SimulatedLan};
use crate::cli::fixture::run_with_input;
use crate::console::browser::BrowserSession;
use crate::querylog::fixture::TOKEN;
use crate::support::portolan;

/// The host, the name, the project and the further options of each container.
const CONTAINERS: [(usize, &str, &str, &str); 10] = [
    (
        0,
        "immich",
        "photos",
        "-p2283:2283 -lcoredns.host.name=photos.home.arpa",
    ),
    (0, "postgres", "photos", "-p127.0.0.1:5432:5432"),
    (0, "jellyfin", "media", "-p8096:8096 -p7359:7359/udp"),
    (
        0,
        "navidrome",
        "media",
        "-ltraefik.http.routers.m.rule=Host(`music.home.arpa`) -ltraefik.http.routers.m.tls=true",
    ),
    (0, "dozzle", "tools", "-p8888:8080"),
    (0, "wiki", "", "-p8090:80 -lcoredns.hostname=wiki.home.arpa"),
    (1, "grafana", "monitoring", "-p3000:80"),
    (
        1,
        "prometheus",
        "monitoring",
        "-p9090:9090 --health-cmd=true --health-interval=1h",
    ),
    (1, "dozzle", "tools", "-p8888:8080"),
    (1, "mosquitto", "tools", "-p1883:1883"),
];

const CADDYFILE: &str = "\
    cloud.example.org {\n\treverse_proxy nextcloud:80\n}\n\
    assistant.example.org {\n\treverse_proxy 192.168.1.30:8123\n}\n";

#[test]
#[ignore = "needs docker, namespaces, mounts, cgroups, busybox, compose, dig, ip, iptables, chromium, playwright"]
fn an_application_on_another_host_and_the_reason_for_a_missing_name_are_two_taps_away()
-> anyhow::Result<()> {
    let site = SimulatedLan::start(2)?;
    let nas = &site.machines[0];
    let attic = &site.machines[1];
    let start = |machine: &SimulatedHost, name: &str| {
        let corefile = corefile(machine, name, nas.address());
        let sites = if name == "nas" { CADDYFILE } else { "" };
        machine.enter(|| {
            portolan()
                .corefile(&corefile)
                .file("token", TOKEN)
                .file("Caddyfile", sites)
                .start()
        })
    };
    let _servers = [start(nas, "nas")?, start(attic, "attic")?];
    for (host, name, project, options) in CONTAINERS {
        run(&site.machines[host], name, project, options)?;
    }
    let command = |arguments: &[&str]| nas.enter(|| Ok(run_with_input(arguments, &[], "")?.stdout));
    eventually(|| {
        let list: Value = serde_json::from_str(&command(&["containers", "--json"])?)?;
        let urls: Value = list["items"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|item| item["url"].clone())
            .collect();
        let expected = json!([
            "http://jellyfin.home.arpa:8096/",
            "https://music.home.arpa/",
            "http://photos.home.arpa:2283/",
            null,
            "http://dozzle.nas.home.arpa:8888/",
            "http://grafana.home.arpa:3000/",
            "http://prometheus.home.arpa:9090/",
            "http://dozzle.attic.home.arpa:8888/",
            null,
            null
        ]);
        ensure!(urls == expected, "{list:#}");
        Ok(())
    })?;
    let table = command(&["containers"])?;
    for text in [
        "8096:8096 7359:7359/udp",
        "waiting",
        "wiki on nas has no name.",
    ] {
        ensure!(table.contains(text), "{table}");
    }
    let url = format!("http://{}:8080/", nas.address());
    for path in [
        "services",
        "api/v1/services",
        "containers",
        "api/v1/containers",
        "api/v1/containers?q=8096",
    ] {
        let public = site.fetch(&format!("{url}{path}"))?;
        ensure!(
            !public.contains(":8096") && !public.contains("wiki"),
            "{public}"
        );
        ensure!(
            public.contains("jellyfin") != path.contains('?'),
            "{public}"
        );
    }

    // The program of the first ends with an error, and that of the second is killed on purpose.
    let line = format!(
        "run -d --name=paperless -lcom.docker.compose.project=documents {IMAGE} /bin/busybox false"
    );
    attic
        .engine()
        .docker(&line.split(' ').collect::<Vec<_>>())?;
    run(nas, "minecraft", "games", "-p25565:25565")?;
    nas.engine().docker(&["stop", "minecraft"])?;
    eventually(|| {
        let table = command(&["services"])?;
        let first = table.lines().nth(1).unwrap_or_default();
        ensure!(
            first.contains("paperless.home.arpa") && first.contains("crashed"),
            "{table}"
        );
        ensure!(
            table.contains("stopped") && table.contains("14 services on 2 hosts; 1 needs a look."),
            "{table}"
        );
        Ok(())
    })?;

    let resolved = format!(
        "MAP grafana.home.arpa {}",
        site.short(nas.address(), "grafana.home.arpa")?
    );
    let mut browser =
        site.enter(|| BrowserSession::start_script("services.py", &[&url, TOKEN, &resolved]))?;
    let faults = browser.next_message()?;
    ensure!(faults == json!([]), "{faults:#}");
    run(attic, "gitea", "tools", "-p3001:3000")?;
    browser.end()
}

/// Runs a web server whose page has its name.
fn run(machine: &SimulatedHost, name: &str, project: &str, options: &str) -> anyhow::Result<()> {
    let mut line = format!("run -d --stop-signal=KILL --name={name} {options}");
    if !project.is_empty() {
        line += &format!(" -lcom.docker.compose.project={project}");
    }
    let script = format!("echo This is {name}. >index.html; exec /bin/busybox httpd -f");
    let arguments: Vec<_> = line
        .split(' ')
        .chain([IMAGE, "/bin/sh", "-c", &script])
        .collect();
    machine.engine().docker(&arguments).map(drop)
}

fn corefile(machine: &SimulatedHost, name: &str, seed: &str) -> String {
    let engine = machine.engine();
    let address = machine.address();
    format!(
        ".:54 {{
            health :8080
            console {{
                token_file token
            }}
            docker-cluster {{
                docker_socket {}
                host_ip {address}
                names {{container}}.home.arpa {{container}}.{{node}}.home.arpa
                names_of traefik
                only com.docker.compose.project
                cluster_enabled true
                cluster_seeds {seed}:7946
                cluster_secret_file token
                node_name {name}
                fallthrough
            }}
            proxy-names Caddyfile
        }}",
        engine.host()
    )
}
