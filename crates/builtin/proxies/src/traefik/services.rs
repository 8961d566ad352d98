//! Finds the backend of each name among the services of its own file.

use std::collections::HashMap;
use std::rc::Rc;

use portolan_gotemplate::is_marker;
use portolan_sites::SiteAction;
use portolan_yaml::{NodeId, YamlDocument};

use super::routers::{Route, RoutedName, get_ignore_case, toml_text};
use crate::backend::{MAX_TARGET_LENGTH, backend_of};
use crate::site::link_order;

/// The service of each name of a file, in the order of the names.
#[derive(Default)]
pub(super) struct NameServices(Vec<RouterService>);

/// The service of one router.
#[derive(Clone)]
pub(super) struct RouterService {
    /// It is `None` if the service cannot be one for HTTP in the same file.
    name: Option<Rc<str>>,
    order: RouterOrder,
}

/// A value that is least for the router that stands for the whole site.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RouterOrder {
    is_idle: bool,
    needs_path: bool,
    has_condition: bool,
    link: u8,
}

impl RouterService {
    pub(super) fn new(service: Option<&str>, rule: &str, route: Route) -> Self {
        let name = match service {
            Some(name) if route.port.is_some() && is_known(name) => {
                Some(Rc::from(name.strip_suffix("@file").unwrap_or(name)))
            }
            _ => None,
        };
        let order = RouterOrder {
            is_idle: route.action != SiteAction::Serves,
            needs_path: rule.matches("Path").count() > rule.matches("!Path").count(),
            has_condition: rule.matches("&&").count() > rule.matches("&& !").count(),
            link: link_order(route.port),
        };
        Self { name, order }
    }
}

impl NameServices {
    /// Notes a router of the name at `index`, which is a known name or the next one.
    pub(super) fn offer(&mut self, index: usize, service: &RouterService) {
        match self.0.get_mut(index) {
            Some(known) if service.order < known.order => known.clone_from(service),
            Some(_) => {}
            None => self.0.push(service.clone()),
        }
    }

    /// Gives `names` their backends. This uses up steps of the document, so it must follow all other lookups.
    pub(super) fn read_yaml(&self, document: &YamlDocument<'_>, names: &mut [RoutedName]) {
        let services: HashMap<&str, NodeId> = document
            .root()
            .and_then(|root| yaml_value(document, root, &["http", "services"]))
            .and_then(|services| document.entries(services).ok())
            .into_iter()
            .flatten()
            .collect();
        self.fill_in(names, |name| {
            let service = *services.get(name)?;
            let servers = yaml_value(document, service, &["loadBalancer", "servers"])?;
            let first = *document.items(servers).first()?;
            document.text(yaml_value(document, first, &["url"])?)
        });
    }

    /// Gives `names` their backends.
    pub(super) fn read_toml(&self, root: &toml::Table, names: &mut [RoutedName]) {
        let services = toml_table(root, "http").and_then(|http| toml_table(http, "services"));
        self.fill_in(names, |name| {
            let balancer = toml_table(services?.get(name)?.as_table()?, "loadBalancer")?;
            let servers = get_ignore_case(balancer, "servers")?.as_array()?;
            toml_text(servers.first()?, "url")
        });
    }

    /// Looks up each service once, so that its names share the backend.
    fn fill_in<'d>(&self, names: &mut [RoutedName], url_of: impl Fn(&str) -> Option<&'d str>) {
        let mut backends = HashMap::new();
        for (routed, service) in names.iter_mut().zip(&self.0) {
            if let Some(name) = service.name.as_deref() {
                let backend = backends
                    .entry(name)
                    .or_insert_with(|| url_of(name).and_then(backend_of));
                routed.backend.clone_from(backend);
            }
        }
    }
}

/// Returns whether the name of a service has no gap, and is short enough to be compared for each router.
fn is_known(name: &str) -> bool {
    name.len() <= MAX_TARGET_LENGTH && !name.contains(is_marker)
}

fn yaml_value(document: &YamlDocument<'_>, start: NodeId, keys: &[&str]) -> Option<NodeId> {
    keys.iter()
        .try_fold(start, |map, key| document.value(map, key).ok().flatten())
}

fn toml_table<'t>(table: &'t toml::Table, key: &str) -> Option<&'t toml::Table> {
    get_ignore_case(table, key)?.as_table()
}

#[cfg(test)]
mod tests {
    use crate::fixture::ProxyFixture;

    const SERVICES: &str = r#"
  services:
    app: {loadBalancer: {servers: [{url: "http://admin:secret@app:80/x"}, {url: "http://two"}]}}
    api: {loadBalancer: {servers: [{url: "http://api"}]}}
    gap: {loadBalancer: {servers: [{url: 'http://app{{ env "NONE" }}'}]}}
"#;

    #[tokio::test]
    async fn a_name_has_the_first_server_of_its_main_router() {
        for (service, expected) in [
            ("app", "a=app:80"),
            ("app@file", "a=app:80"),
            ("app@docker", ""),
            ("elsewhere", ""),
            ("gap", ""),
        ] {
            let api = "{rule: 'Host(`a.example.org`) && PathPrefix(`/api`)', service: api}";
            let main = format!("{{rule: 'Host(`a.example.org`)', service: {service}}}");
            let text = format!("http:\n  routers:\n    api: {api}\n    main: {main}{SERVICES}");
            let fixture = ProxyFixture::new(&[("a.yml", &text)]);
            assert_eq!(fixture.backends().await, expected, "{service}");
        }
    }

    #[tokio::test]
    async fn only_routers_for_http_get_its_services_in_toml() {
        let text = "
[http.routers.a]
rule = 'Host(`a.example.org`)'
service = 'app'
[tcp.routers.b]
rule = 'HostSNI(`b.example.org`)'
service = 'app'
[[http.services.app.loadBalancer.servers]]
url = 'http://192.0.2.1:8080/'
";
        let fixture = ProxyFixture::new(&[("a.toml", text)]);
        assert_eq!(fixture.backends().await, "a=192.0.2.1:8080");
    }

    #[tokio::test]
    async fn services_with_too_many_references_leave_the_names() {
        let keys: Vec<_> = (0..3_000).map(|n| format!("k{n}: 1")).collect();
        let services: Vec<_> = (0..2_000).map(|n| format!("s{n}: *wide")).collect();
        let routers: Vec<_> = (0..2_000)
            .map(|n| format!("r{n}: {{rule: 'Host(`h{n}.example.org`)', service: s{n}}}"))
            .collect();
        let text = format!(
            "x-wide: &wide {{{}}}\nhttp:\n  services: {{{}}}\n  routers:\n    {}\n",
            keys.join(", "),
            services.join(", "),
            routers.join("\n    ")
        );
        let search = ProxyFixture::new(&[("a.yml", &text)]).search().await;
        assert_eq!(search.name_count, 2_000);
    }
}
