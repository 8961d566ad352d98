use std::fs;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use portolan_sites::{
    ContainerMount, EngineProxies, EngineRegistration, PublishedPort, VariableSource,
};
use portolan_state::StateDirectory;

use super::*;
use crate::fixture::{ProxyFixture, names};
use crate::reader::{ProxyReader, ReaderSettings};

/// The files of a proxy, and an engine that runs containers.
struct Lab {
    files: ProxyFixture,
    directory: ProxyDirectory,
    engine: EngineRegistration,
    environment: Arc<Environment>,
}

/// The variables that all containers have, and the names that were asked for.
#[derive(Debug, Default)]
struct Environment {
    values: Mutex<ProxyVariables>,
    asked: Mutex<BTreeSet<String>>,
}

const NO_PORTS: ProxyNetwork = ProxyNetwork::Bridge(Vec::new());

#[tokio::test]
async fn only_the_variables_that_names_use_are_asked_for() {
    let caddy = "(dns) {\ntls {\ndns cloudflare {args[0]} {$SECRET} {$KEY:none}\n}\n}\n\
                 {$A}.{$DOMAIN} b.{env.DOMAIN} c.{$OTHER:localhost} {\nimport dns {$TOKEN}\n\
                 @bad not header Authorization {$KEY:none}\nheader {\nX-Api-Key {$KEY:none}\n}\n}\n";
    let nginx = "server { server_name ${A}.${DOMAIN} b.$DOMAIN c.$OTHER; set $a ${SECRET}; }";
    let traefik = "http:\n  routers:\n    a:\n      \
                   rule: Host(`{{ env \"A\" }}.{{ env \"DOMAIN\" }}`, `b.{{ env \"DOMAIN\" }}`)\n    c:\n      \
                   rule: Host(`c.{{ env \"OTHER\" | default \"localhost\" }}`) \
                   && Header(`X`, `{{ env \"KEY\" | default \"none\" }}{{ env \"TOKEN\" }}`)\n  \
                   middlewares: {auth: {users: '{{ env \"SECRET\" }}'}}\n";
    for (product, home, file, text) in [
        (ProxyProduct::Caddy, "/etc/caddy", "Caddyfile", caddy),
        (
            ProxyProduct::Nginx,
            "/etc/nginx/templates",
            "a.conf.template",
            nginx,
        ),
        (ProxyProduct::Traefik, "/dynamic", "a.yml", traefik),
    ] {
        let lab = Lab::new(&[(file, text)]);
        lab.set_variables("A=a DOMAIN=example.org OTHER=example.org SECRET=1 TOKEN=2 KEY=3");
        lab.run(&[lab.container(product, &[("", home)])]);
        let mut reader = lab.reader();
        assert_eq!(scan(&mut reader).await, "a b c", "{product}");
        assert_eq!(lab.files.problems(), [""; 0], "{product}");
        assert_eq!(lab.asked(), "A DOMAIN OTHER", "{product}");
    }
}

#[tokio::test]
async fn swag_gives_its_domains_unless_the_directive_has_some() {
    let main = "http { include /config/nginx/sites/*.conf; }";
    let site = "server { server_name a.* b.$DOMAIN; }";
    let mut lab = Lab::new(&[("nginx.conf", main), ("sites/a.conf", site)]);
    lab.set_variables(
        "DOMAIN=example.org URL=example.org EXTRA_DOMAINS=*.two.test,a.three.test,four.test",
    );
    lab.run(&[lab.container(ProxyProduct::Swag, &[("", "/config/nginx")])]);
    assert_eq!(scan(&mut lab.reader()).await, "a a.three.test a.two.test b");

    let settings = &mut lab.files.settings;
    settings.domains = vec!["own.test".parse().unwrap()];
    settings
        .variables
        .insert("DOMAIN".to_owned(), "own.test".to_owned());
    assert_eq!(scan(&mut lab.reader()).await, "a.own.test b.own.test");
}

#[tokio::test]
async fn paths_mean_what_they_mean_in_the_container() {
    let nginx = |name| format!("server {{ server_name {name}.example.org; }}");
    let main = format!("http {{ include conf.d/*.conf; {} }}", nginx("a"));
    let lab = Lab::new(&[
        ("nginx.conf", &main),
        ("sites/b.conf", &nginx("b")),
        ("extra", &nginx("c")),
        ("conf.d/off.conf", &nginx("off")),
    ]);
    let mounts = [
        ("nginx.conf", "/etc/nginx/nginx.conf"),
        ("sites", "/etc/nginx/conf.d"),
        ("extra", "/etc/nginx/conf.d/extra.conf"),
    ];
    lab.run(&[lab.container(ProxyProduct::Nginx, &mounts)]);
    assert_eq!(scan(&mut lab.reader()).await, "a b c");

    let lab = Lab::new(&[
        ("Caddyfile", "off.example.org {\n}\n"),
        (
            "production",
            "a.example.org {\n}\nimport apps/*\nimport /more/*\n",
        ),
        ("one/b", "b.example.org {\n}\n"),
        ("two/c", "-> /etc/caddy/c"),
        ("three", "c.example.org {\n}\n"),
    ]);
    let mounts = [
        ("production", "/etc/caddy/Caddyfile"),
        ("one", "/etc/caddy/apps"),
        ("two", "/more"),
        ("three", "/etc/caddy/c"),
    ];
    lab.run(&[lab.container(ProxyProduct::Caddy, &mounts)]);
    let mut reader = lab.reader();
    assert_eq!(scan(&mut reader).await, "a b c");
    assert_eq!(lab.files.problems(), [""; 0]);
}

#[tokio::test]
async fn a_file_with_an_unknown_name_is_read_alone_or_in_its_directory() {
    let nginx = "server { server_name a.example.org; }";
    for (product, destination, text) in [
        (
            ProxyProduct::Caddy,
            "/etc/caddy/Caddyfile",
            "a.example.org {\n}\n",
        ),
        (ProxyProduct::Nginx, "/etc/nginx/conf.d/default.conf", nginx),
        (
            ProxyProduct::Nginx,
            "/etc/nginx/templates/a.conf.template",
            nginx,
        ),
    ] {
        for path in ["config", ""] {
            let mut lab = Lab::new(&[("config", text), ("secrets.yml", "} {{ [")]);
            lab.files.settings.paths = vec![lab.files.path(path)];
            lab.run(&[lab.container(product, &[("config", destination)])]);
            let mut reader = lab.reader();
            assert_eq!(scan(&mut reader).await, "a", "{destination} {path}");
            assert_eq!(lab.files.problems(), [""; 0], "{destination} {path}");
        }
    }
}

#[tokio::test]
async fn the_path_of_this_server_can_differ_from_that_of_the_host() {
    let lab = Lab::new(&[
        ("Caddyfile", "import /etc/caddy/a\n"),
        ("a", "a.example.org {\n}\n"),
    ]);
    let mut caddy = lab.container(ProxyProduct::Caddy, &[("", "/etc/caddy")]);
    caddy.mounts[0].source = "/srv/caddy".into();
    lab.engine.publish(EngineState::Listed(EngineProxies {
        own_mounts: vec![ContainerMount {
            source: "/srv/caddy".into(),
            destination: lab.files.path(""),
        }],
        ..lab.listed(&[caddy])
    }));
    let mut reader = lab.reader();
    assert_eq!(scan(&mut reader).await, "a");
    assert_eq!(lab.network(&reader), NO_PORTS);
}

#[tokio::test]
async fn only_the_proxy_itself_decides_the_network() {
    let main = "http { server { server_name a.example.org; } }";
    let lab = Lab::new(&[("nginx.conf", main), ("app/app.conf", "")]);
    let proxy = ProxyContainer {
        network: ProxyNetwork::Own(vec![[192, 0, 2, 80].into()]),
        ..lab.container(ProxyProduct::Nginx, &[("", "/etc/nginx")])
    };
    let editor = ProxyContainer {
        product: None,
        ..lab.container(ProxyProduct::Nginx, &[("", "/etc/nginx")])
    };
    let browser = lab.container(ProxyProduct::Nginx, &[("", "/usr/share/nginx/html")]);
    let app = lab.container(ProxyProduct::Nginx, &[("app", "/etc/nginx/conf.d")]);
    let elsewhere = lab.container(ProxyProduct::Nginx, &[("../other", "/etc/nginx")]);
    let moving_port_80 = ProxyContainer {
        network: ProxyNetwork::Bridge(vec![PublishedPort {
            host: ([0, 0, 0, 0], 80).into(),
            container: 8080,
        }]),
        ..elsewhere.clone()
    };
    let all = vec![editor.clone(), proxy.clone(), browser.clone(), app.clone()];
    for (containers, expected) in [
        (all, proxy.network),
        (vec![editor], ProxyNetwork::Unknown),
        (vec![browser], ProxyNetwork::Unknown),
        (vec![app], ProxyNetwork::Unknown),
        (vec![moving_port_80], ProxyNetwork::Unknown),
        (vec![elsewhere], ProxyNetwork::Host),
    ] {
        lab.run(&containers);
        let mut reader = lab.reader();
        scan(&mut reader).await;
        assert_eq!(lab.network(&reader), expected, "{containers:?}");
    }
}

#[tokio::test]
async fn the_last_facts_apply_until_a_new_container_runs() {
    let lab = Lab::new(&[("Caddyfile", "a.{$DOMAIN} {\n}\n")]);
    let caddy = lab.container(ProxyProduct::Caddy, &[("", "/etc/caddy")]);
    lab.set_variables("DOMAIN=example.org");
    lab.run(std::slice::from_ref(&caddy));
    let mut reader = lab.reader();
    scan(&mut reader).await;
    reader.save().await.unwrap();

    lab.set_variables("DOMAIN=new.test");
    for state in [EngineState::Listed(lab.listed(&[])), EngineState::Unknown] {
        lab.engine.publish(state);
        assert!(reader.scan().await.unwrap().is_none());
        let mut restarted = lab.reader();
        assert_eq!(scan(&mut restarted).await, "a");
        assert_eq!(lab.network(&restarted), NO_PORTS);
    }

    lab.run(&[ProxyContainer {
        id: "new".to_owned(),
        network: ProxyNetwork::Host,
        ..caddy
    }]);
    assert_eq!(scan(&mut reader).await, "a.new.test");
    assert_eq!(lab.network(&reader), ProxyNetwork::Host);
}

#[test]
fn the_network_of_an_absent_container_ends_after_minutes_and_the_rest_after_a_day() {
    let lab = Lab::new(&[("Caddyfile", "")]);
    let path = lab.files.path("");
    let layout = Layout::detect(&path, None).unwrap().unwrap();
    let caddy = lab.container(ProxyProduct::Caddy, &[("", "/etc/caddy")]);
    let mut tracker = ProxyTracker::new(path);
    let start = portolan_runtime::clock::now();
    tracker.follow(&EngineState::Listed(lab.listed(&[caddy])), &layout, start);
    let without = EngineState::Listed(lab.listed(&[]));
    let hour = Duration::from_hours(1);
    for (state, time, network, is_known) in [
        (&EngineState::Unknown, hour, NO_PORTS, true),
        (&without, 2 * hour, NO_PORTS, true),
        (
            &without,
            2 * hour + REPLACEMENT_TIME,
            ProxyNetwork::Host,
            true,
        ),
        (&without, hour + FACTS_LIFETIME, ProxyNetwork::Host, false),
    ] {
        tracker.follow(state, &layout, start + time);
        assert_eq!(tracker.facts().network, network, "{time:?}");
        assert_eq!(tracker.facts().container.is_some(), is_known, "{time:?}");
    }
}

#[tokio::test]
async fn a_second_caddy_does_not_take_the_place_of_the_one_with_the_main_file() {
    let lab = Lab::new(&[
        ("Caddyfile", "a.example.org {\n}\n"),
        ("Caddyfile.tunnel", "b.example.org {\n}\n"),
    ]);
    let proxy = ProxyContainer {
        network: ProxyNetwork::Own(vec![[192, 0, 2, 80].into()]),
        ..lab.container(ProxyProduct::Caddy, &[("", "/etc/caddy")])
    };
    let tunnel = ProxyContainer {
        configuration: Some("/conf/Caddyfile.tunnel".into()),
        ..lab.container(ProxyProduct::Caddy, &[("", "/conf")])
    };
    let file_server = lab.container(ProxyProduct::Caddy, &[("../", "/srv")]);
    lab.run(std::slice::from_ref(&file_server));
    let mut reader = lab.reader();
    scan(&mut reader).await;
    assert_eq!(lab.network(&reader), ProxyNetwork::Unknown);

    let all = [tunnel, file_server, proxy.clone()];
    for containers in [&all[..], &all[..2]] {
        lab.run(containers);
        reader.request_search();
        assert_eq!(scan(&mut reader).await, "a");
        assert_eq!(lab.network(&reader), proxy.network);
    }
}

#[tokio::test]
async fn a_container_that_only_mounts_the_files_removes_no_variable() {
    let lab = Lab::new(&[("Caddyfile", "a.{$DOMAIN} {\n}\n")]);
    let unrecognized = |destination| ProxyContainer {
        product: None,
        ..lab.container(ProxyProduct::Caddy, &[("", destination)])
    };
    lab.set_variables("DOMAIN=example.org");
    lab.run(&[unrecognized("/proxy")]);
    let mut reader = lab.reader();
    assert_eq!(scan(&mut reader).await, "a");
    lab.set_variables("");
    lab.run(&[unrecognized("/backup")]);
    reader.request_search();
    assert_eq!(scan(&mut reader).await, "a");
}

#[tokio::test]
async fn an_import_that_no_readable_mount_has_is_looked_up_beside_the_main_file() {
    let main = ("Caddyfile", "/etc/caddy/Caddyfile");
    for mounts in [&[main][..], &[main, ("../volume", "/etc/caddy/sites")]] {
        let lab = Lab::new(&[
            ("Caddyfile", "import sites/*\n"),
            ("sites/a", "a.example.org {\n}\n"),
        ]);
        lab.run(&[lab.container(ProxyProduct::Caddy, mounts)]);
        let mut reader = lab.reader();
        assert_eq!(scan(&mut reader).await, "a");
        assert_eq!(lab.files.problems(), [""; 0]);
    }
}

#[tokio::test]
async fn the_facts_outlast_a_change_of_the_settings() {
    let mut lab = Lab::new(&[("Caddyfile", "a.{$DOMAIN} {\n}\n")]);
    lab.set_variables("DOMAIN=example.org");
    lab.run(&[lab.container(ProxyProduct::Caddy, &[("", "/etc/caddy")])]);
    let mut reader = lab.reader();
    scan(&mut reader).await;
    reader.save().await.unwrap();
    lab.run(&[]);
    lab.files.settings.domains = vec!["other.test".parse().unwrap()];
    assert_eq!(scan(&mut lab.reader()).await, "a");

    let mut without_store = ProxyReader::new(ReaderSettings {
        containers: Some(lab.directory.clone()),
        earlier_facts: reader.facts(),
        ..lab.files.settings.reader_settings()
    });
    assert_eq!(scan(&mut without_store).await, "a");
}

#[tokio::test(start_paused = true)]
async fn the_names_are_incomplete_until_a_slow_engine_has_answered() {
    let lab = Lab::new(&[("Caddyfile", "a.example.org {\n}\n")]);
    let mut reader = lab.reader();
    assert_eq!(scan(&mut reader).await, "a");
    assert!(!reader.has_read_required());
    lab.engine.publish(EngineState::Unknown);
    assert!(reader.has_read_required());
}

impl Lab {
    fn new(files: &[(&str, &str)]) -> Self {
        let directory = ProxyDirectory::default();
        let environment = Arc::new(Environment::default());
        Self {
            files: ProxyFixture::new(files),
            engine: directory.register_engine(Arc::<Environment>::clone(&environment)),
            directory,
            environment,
        }
    }

    /// Returns a container without ports. Each mount has a path in the proxy's directory, and its destination.
    fn container(&self, product: ProxyProduct, mounts: &[(&str, &str)]) -> ProxyContainer {
        let configuration = match product {
            ProxyProduct::Caddy => Some("/etc/caddy/Caddyfile"),
            ProxyProduct::Nginx => Some("/etc/nginx/nginx.conf"),
            ProxyProduct::Swag => Some("/config/nginx/nginx.conf"),
            _ => None,
        };
        ProxyContainer {
            id: format!("{mounts:?}"),
            name: "proxy".to_owned(),
            product: Some(product),
            configuration: configuration.map(PathBuf::from),
            mounts: mounts
                .iter()
                .map(|(source, destination)| ContainerMount {
                    source: self.files.path(source).components().collect(),
                    destination: destination.into(),
                })
                .collect(),
            network: NO_PORTS,
        }
    }

    fn listed(&self, containers: &[ProxyContainer]) -> EngineProxies {
        EngineProxies {
            containers: containers.iter().cloned().map(Arc::new).collect(),
            searched_paths: self.files.settings.paths.iter().cloned().collect(),
            ..EngineProxies::default()
        }
    }

    fn run(&self, containers: &[ProxyContainer]) {
        self.engine
            .publish(EngineState::Listed(self.listed(containers)));
    }

    /// Sets the variables of all containers, from assignments that spaces separate.
    fn set_variables(&self, assignments: &str) {
        *self.environment.values.lock() = assignments
            .split(' ')
            .filter_map(|assignment| assignment.split_once('='))
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
    }

    fn asked(&self) -> String {
        let asked = self.environment.asked.lock();
        asked.iter().cloned().collect::<Vec<_>>().join(" ")
    }

    fn reader(&self) -> ProxyReader {
        let state = self.files.path("../state");
        fs::create_dir_all(&state).unwrap();
        ProxyReader::new(ReaderSettings {
            containers: Some(self.directory.clone()),
            state_directory: Some(StateDirectory::new(Some(state))),
            ..self.files.settings.reader_settings()
        })
    }

    fn network(&self, reader: &ProxyReader) -> ProxyNetwork {
        reader
            .network(self.files.settings.paths[0].to_str().unwrap())
            .clone()
    }
}

impl VariableSource for Environment {
    fn variables<'a>(
        &'a self,
        _container: &'a str,
        names: &'a BTreeSet<String>,
    ) -> BoxFuture<'a, Option<ProxyVariables>> {
        self.asked.lock().extend(names.iter().cloned());
        let mut values = self.values.lock().clone();
        values.retain(|name, _| names.contains(name));
        Box::pin(std::future::ready(Some(values)))
    }
}

/// Scans the files, and returns their names.
async fn scan(reader: &mut ProxyReader) -> String {
    let search = reader.scan().await.unwrap();
    names(&search.expect("a change").sites).join(" ")
}
