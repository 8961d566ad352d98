//! Generates the sources that need a server, a store or files of their own. Only one block has them.

use super::{NAMES, PRIMARY, RoutingCaseGenerator, ZONES, is_within};

/// The probability of each kind of source, in percent.
const CHANCE: usize = 30;

impl RoutingCaseGenerator<'_> {
    pub(super) fn further_sources(&mut self, block_zones: &[&str]) {
        if self.random.chance(CHANCE) {
            self.custom_records();
        }
        if self.random.chance(CHANCE) {
            self.traefik();
        }
        if self.random.chance(CHANCE) {
            self.etcd();
        }

        // Some of these directives may not share a zone, so each takes its own.
        let mut zones: Vec<&'static str> = ZONES[2..]
            .iter()
            .copied()
            .filter(|zone| block_zones.iter().any(|own| is_within(zone, own)))
            .collect();
        let mut directives: Vec<fn(&mut Self, &'static str)> = vec![
            Self::gateway,
            Self::auto,
            Self::secondary,
            Self::synthesized_zone,
            Self::dynupdate,
        ];
        while !zones.is_empty() && self.random.chance(70) {
            let zone = zones.remove(self.random.below(zones.len()));
            let directive = directives.remove(self.random.below(directives.len()));
            directive(self, zone);
        }
    }

    fn custom_records(&mut self) {
        self.case.custom_record = Some((self.name(), self.address()));
        self.write("custom-records");
    }

    fn traefik(&mut self) {
        let host = self.random.pick(&NAMES).trim_end_matches('.');
        let rules = format!("http:\n  routers:\n    r:\n      rule: Host(`{host}`)\n");
        self.case.files.push(("traefik.yml".to_owned(), rules));
        let address = self.address();
        let fallthrough = self.fallthrough();
        self.write(&format!(
            "traefik-externals {{\ndirectory .\nhost_ip {address}\n{fallthrough}\n}}"
        ));
    }

    fn etcd(&mut self) {
        let zone = self.random.pick(&ZONES[2..]);
        self.case.etcd_record = Some((self.name_in(zone), self.address()));
        let properties = self.surroundings.etcd;
        let fallthrough = self.zone_fallthrough();
        self.write(&format!("etcd {zone} {{\n{properties}\n{fallthrough}\n}}"));
    }

    fn gateway(&mut self, zone: &'static str) {
        self.case.zones += 1;
        self.case.ingress = Some((self.name_in(zone), self.address()));
        let fallthrough = self.zone_fallthrough();
        self.write(&format!(
            "k8s_gateway {zone} {{\nkubeconfig kubeconfig\nresources Ingress\n{fallthrough}\n}}"
        ));
    }

    fn auto(&mut self, zone: &'static str) {
        let (_, text) = self.zone_text(zone);
        self.case
            .files
            .push((format!("auto.{}", zone.trim_end_matches('.')), text));
        // `check` does not read the directory, so it cannot know which names its zones take.
        self.case.has_wildcards = true;
        self.write("auto . {\ndirectory . auto[.](.*) {1}\n}");
    }

    fn secondary(&mut self, zone: &'static str) {
        let (prefix, text) = self.zone_text(zone);
        self.case.primary_zone = Some((zone, text));
        let fallthrough = self.zone_fallthrough();
        self.directive(prefix);
        self.write(&format!(
            "secondary {zone} {{\ntransfer from {PRIMARY}\n{fallthrough}\n}}"
        ));
    }

    fn synthesized_zone(&mut self, zone: &'static str) {
        self.case.zones += 1;
        self.write(&format!("zone {zone} {{\nns ns.test.\n}}"));
    }

    fn dynupdate(&mut self, zone: &'static str) {
        // A zone cannot have both a file and a seed.
        if self.zones_with_file.contains(&zone) {
            return;
        }
        let (_, text) = self.zone_text(zone);
        self.case.files.push(("seed".to_owned(), text));
        self.write(&format!("dynupdate {zone} {{\nfile seed\n}}"));
    }

    /// Returns one of the names of the sources that lie below the apex of a zone.
    fn name_in(&mut self, zone: &str) -> &'static str {
        let names: Vec<&'static str> = NAMES
            .into_iter()
            .filter(|name| *name != zone && is_within(name, zone))
            .collect();
        self.random.pick(&names)
    }
}
