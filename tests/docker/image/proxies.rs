//! Runs `deploy/home` on two simulated machines, beside a real Caddy on one and a real nginx on the other.

use anyhow::{Context as _, ensure};
use portolan_testkit::program;
use portolan_testkit::wait::eventually;

use super::home::fixture::{FakeInternet, HomeHost};

/// A proxy whose files are in the directory `proxy`, and which sees them in `/etc/NAME`.
struct Proxy {
    name: &'static str,
    /// The name of its program in the tests.
    program: &'static str,
    arguments: &'static str,
    main_file: (&'static str, &'static str),
    /// A script that adds the site `HOST`, which responds with that name.
    add: &'static str,
    /// A script that removes it.
    remove: &'static str,
}

const PROXIES: [Proxy; 2] = [
    Proxy {
        name: "caddy",
        program: "current-caddy",
        arguments: "run --config /etc/caddy/Caddyfile",
        main_file: (
            "Caddyfile",
            "http://first.example.org {\n}\nimport /etc/caddy/sites/*\n",
        ),
        add: "mkdir -p sites && printf 'http://HOST {\nrespond HOST\n}\n' >sites/new",
        remove: "rm sites/new",
    },
    Proxy {
        name: "nginx",
        program: "nginx",
        arguments: "-e stderr -c /etc/nginx/nginx.conf",
        main_file: (
            "nginx.conf",
            "daemon off; master_process off; user root; pid /nginx.pid; events {}\n\
             http {\n\
             access_log off; client_body_temp_path /a; proxy_temp_path /b; fastcgi_temp_path /c;\n\
             uwsgi_temp_path /d; scgi_temp_path /e;\n\
             server { server_name second.example.org; return 404; }\n\
             include /etc/nginx/sites-enabled/*;\n\
             }\n",
        ),
        add: "mkdir -p sites-available sites-enabled
              echo 'server { server_name HOST; return 200 HOST; }' >sites-available/new
              ln -s /etc/nginx/sites-available/new sites-enabled/new",
        remove: "rm sites-enabled/new",
    },
];

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn a_site_is_added_fetched_from_the_other_host_and_removed() -> anyhow::Result<()> {
    let (lan, image) = super::machines(2)?;
    let internet = FakeInternet::start(&lan)?;
    let hosts = [
        HomeHost::new(&lan, 0, &internet)?,
        HomeHost::new(&lan, 1, &internet)?,
    ];
    for (host, proxy) in hosts.iter().zip(&PROXIES) {
        host.shell(&format!(
            "docker tag {} portolan.invalid/portolan",
            image.name()
        ))?;
        start(host, proxy).context(proxy.name)?;
    }
    for (number, proxy) in PROXIES.iter().enumerate() {
        let host = &hosts[number];
        let other = &hosts[1 - number];
        let name = format!("{}.example.org", proxy.name);
        host.shell(&format!(
            "(cd proxy\n{})\ndocker restart proxy",
            proxy.add.replace("HOST", &name)
        ))?;
        other.await_answer(&name, host.machine.address())?;
        let resolver = other.machine.address();
        let fetch = format!(
            "docker run --rm --dns {resolver} --entrypoint busybox portolan.invalid/portolan \
             wget -q -O- http://{name}/"
        );
        ensure!(eventually(|| other.shell(&fetch))? == name);
        let explained = other.command(&format!("explain {name}"))?;
        ensure!(explained.contains("/new:1"), "{explained}");

        host.shell(&format!("cd proxy\n{}", proxy.remove))?;
        for asked in [host, other] {
            asked.await_answer(&name, &internet.address)?;
        }
    }
    hosts
        .iter()
        .try_for_each(|host| eventually(|| host.command("status").map(drop)))
}

fn start(host: &HomeHost<'_>, proxy: &Proxy) -> anyhow::Result<()> {
    host.write(
        ".env",
        "CLUSTER_ENABLED=true\nCLUSTER_SECRET=0123456789abcdef\n",
    )?;
    host.shell("echo PROXY_FILES=$PWD/proxy >>.env")?;

    let (file, text) = proxy.main_file;
    host.write(&format!("proxy/{file}"), text)?;
    // There is no registry, so the container gets the program and its libraries from this machine.
    let tools = program::tools_directory().display().to_string();
    let service = serde_json::json!({
        "image": "portolan.invalid/portolan",
        "container_name": "proxy",
        "network_mode": "host",
        "stop_signal": "SIGKILL",
        "healthcheck": {"disable": true},
        "entrypoint": format!("{tools}/bin/{} {}", proxy.program, proxy.arguments),
        "volumes": [
            format!("./proxy:/etc/{}:ro", proxy.name),
            format!("{tools}:{tools}:ro"),
            "/lib:/lib:ro",
            "/lib64:/lib64:ro",
        ],
    });
    host.write("proxy.yml", &format!("services:\n  proxy: {service:#}\n"))?;
    host.shell("docker compose -p proxy -f proxy.yml up -d")?;
    host.up()
}
