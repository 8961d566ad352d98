//! Generates random configurations in which every record and every upstream has its own address.

use std::fmt::Write as _;
use std::net::SocketAddr;

use portolan_testkit::random::SeededRng;

/// The maximum number of `forward` directives in one configuration.
pub(super) const MAX_FORWARDS: u8 = 6;

/// The zones that blocks and directives choose from.
pub(super) const ZONES: [&str; 5] = [
    ".",
    "org.",
    "example.org.",
    "lab.example.org.",
    "example.net.",
];

/// The names that sources choose from, besides [`WILDCARDS`].
pub(super) const NAMES: [&str; 6] = [
    "example.org.",
    "a.example.org.",
    "api.shop.example.org.",
    "lab.example.org.",
    "a.lab.example.org.",
    "a.example.net.",
];

const WILDCARDS: [&str; 4] = [
    "*.org.",
    "*.example.org.",
    "*.lab.example.org.",
    "*.example.net.",
];

const BINDS: [&str; 4] = ["127.0.0.1", "127.0.0.1", "127.0.0.2", "127.0.0.1 127.0.0.2"];

/// A generated configuration, with the facts that the test needs to check it.
#[derive(Debug, Default)]
pub(super) struct RoutingCase {
    pub(super) corefile: String,
    pub(super) files: Vec<(String, String)>,
    /// The name and the address of each container.
    pub(super) containers: Vec<(&'static str, String)>,
    /// The line of each `forward` and `file`, and the prefix of the addresses that only that
    /// directive returns.
    pub(super) directives: Vec<(usize, String)>,
    pub(super) listeners: Vec<&'static str>,
    /// Whether names, rather than zones, may use up all the queries of a directive.
    pub(super) has_wildcards: bool,
    pub(super) has_rewrites: bool,
    /// Whether a zone passes names on to the wildcards of the record table.
    pub(super) has_zone_fallthrough: bool,
}

struct RoutingCaseGenerator<'a> {
    random: SeededRng,
    case: RoutingCase,
    /// The upstream at index N answers 198.51.N.1.
    upstreams: &'a [SocketAddr],
    forwards: usize,
    addresses: u8,
}

/// Returns the configuration for a seed. `engine` is the address of the Docker Engine.
pub(super) fn generate(seed: u64, upstreams: &[SocketAddr], engine: &str) -> RoutingCase {
    let mut generator = RoutingCaseGenerator {
        random: SeededRng::new(seed),
        case: RoutingCase::default(),
        upstreams,
        forwards: 0,
        addresses: 0,
    };
    generator.case.has_wildcards = generator.random.chance(60);
    let mut unused = ZONES.to_vec();
    let blocks = 1 + generator.random.below(3);
    let with_docker = generator.random.below(blocks + 1);
    for index in 0..blocks {
        let mut zones = vec![unused.remove(generator.random.below(unused.len().min(3)))];
        if index < 2 && generator.random.chance(25) {
            zones.push(unused.remove(generator.random.below(unused.len())));
        }
        generator.block(&zones, (index == with_docker).then_some(engine));
    }
    generator.case
}

impl RoutingCaseGenerator<'_> {
    fn block(&mut self, zones: &[&str], engine: Option<&str>) {
        let is_first = self.case.corefile.is_empty();
        let keys: Vec<String> = zones.iter().map(|zone| format!("{zone}:@dns")).collect();
        let bind = self.random.pick(&BINDS);
        self.write(&format!("{} {{\nbind {bind}", keys.join(" ")));
        for address in bind.split(' ') {
            if !self.case.listeners.contains(&address) {
                self.case.listeners.push(address);
            }
        }
        if is_first {
            self.write("health 127.0.0.1:@health");
        }
        self.rewrite_and_template();
        self.hosts();
        if self.random.chance(40) {
            let name = self.name();
            let parent = name.trim_start_matches("*.");
            if zones.iter().any(|zone| is_within(parent, zone)) {
                let address = self.address();
                self.write(&format!("pool {name} {{\ntarget {address}\n}}"));
            }
        }
        self.zone_files();
        if let Some(engine) = engine {
            let fallthrough = self.fallthrough();
            self.write(&format!(
                "docker-cluster {{\ndocker_socket {engine}\nhost_ip 192.0.2.10\n\
                 unknown_action nxdomain\n{fallthrough}\n}}"
            ));
            for _ in 0..3 {
                let container = (self.name(), self.address());
                self.case.containers.push(container);
            }
        }
        for _ in 0..self.random.below(3) {
            let zone = self.zone();
            let upstream = self.upstreams[self.forwards];
            let except = if self.random.chance(20) {
                format!(" {{\nexcept {}\n}}", self.random.pick(&ZONES[2..]))
            } else {
                String::new()
            };
            self.directive(format!("198.51.{}.", self.forwards));
            self.write(&format!("forward {zone} {upstream}{except}"));
            self.forwards += 1;
        }
        self.write("}");
    }

    fn rewrite_and_template(&mut self) {
        if self.random.chance(20) {
            self.case.has_rewrites = true;
            let rule = if self.random.chance(50) {
                format!(
                    "exact {} {}",
                    self.random.pick(&NAMES),
                    self.random.pick(&NAMES)
                )
            } else {
                "suffix .example.net. .example.org. answer auto".to_owned()
            };
            self.write(&format!("rewrite name {rule}"));
        }
        if self.random.chance(15) {
            let rtype = self.random.pick(&["A", "ANY"]);
            let zone = self.random.pick(&ZONES[2..]);
            // A template for one type leaves the others to later stages, and only A is queried.
            self.case.has_wildcards |= rtype == "A";
            self.write(&format!(
                "template IN {rtype} {zone} {{\nanswer \"{{{{ .Name }}}} 60 IN A 203.0.113.1\"\n}}"
            ));
        }
    }

    fn hosts(&mut self) {
        if !self.random.chance(60) {
            return;
        }
        let zone = if self.random.chance(30) {
            self.zone()
        } else {
            ""
        };
        self.write(&format!("hosts /dev/null {zone} {{"));
        for _ in 0..=self.random.below(3) {
            let line = format!("{} {}", self.address(), self.name());
            self.write(&line);
        }
        let fallthrough = self.fallthrough();
        self.write(&format!("{fallthrough}\n}}"));
    }

    fn zone_files(&mut self) {
        for zone in &ZONES[2..] {
            if !self.random.chance(15) {
                continue;
            }
            let number = self.case.files.len();
            let mut text =
                "$TTL 60\n@ SOA ns.test. admin.test. 1 60 60 60 60\n@ NS ns.test.\n".to_owned();
            let _ = writeln!(text, "own A 172.16.{number}.1");
            // A block may get the queries for this part of the zone only.
            if *zone == "example.org." {
                let _ = writeln!(text, "own.lab A 172.16.{number}.3");
            }
            let name = self.name();
            if is_within(name.trim_start_matches("*."), zone) {
                let _ = writeln!(text, "{name} A 172.16.{number}.2");
            }
            self.case.files.push((format!("db{number}"), text));
            let fallthrough = if self.random.chance(30) {
                "fallthrough"
            } else {
                ""
            };
            self.case.has_zone_fallthrough |= !fallthrough.is_empty();
            self.directive(format!("172.16.{number}."));
            self.write(&format!("file db{number} {zone} {{\n{fallthrough}\n}}"));
        }
    }

    fn fallthrough(&mut self) -> String {
        match self.random.below(4) {
            0 => String::new(),
            1 => format!("fallthrough {}", self.zone()),
            _ => "fallthrough".to_owned(),
        }
    }

    /// Notes that the next line is a directive whose answers begin with `prefix`.
    fn directive(&mut self, prefix: String) {
        let line = self.case.corefile.lines().count() + 1;
        self.case.directives.push((line, prefix));
    }

    fn write(&mut self, lines: &str) {
        let _ = writeln!(self.case.corefile, "{lines}");
    }

    fn name(&mut self) -> &'static str {
        if self.case.has_wildcards && self.random.chance(40) {
            self.random.pick(&WILDCARDS)
        } else {
            self.random.pick(&NAMES)
        }
    }

    fn zone(&mut self) -> &'static str {
        if self.random.chance(35) {
            "."
        } else {
            self.random.pick(&ZONES)
        }
    }

    fn address(&mut self) -> String {
        self.addresses += 1;
        format!("10.0.0.{}", self.addresses)
    }
}

fn is_within(name: &str, zone: &str) -> bool {
    zone == "." || name == zone || name.ends_with(&format!(".{zone}"))
}
