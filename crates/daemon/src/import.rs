//! `portolan import`: a Corefile from the command line of another server.

use std::net::IpAddr;

use anyhow::{Context as _, anyhow, bail, ensure};
use portolan_proto::Name;
use serde_json::Value;

use crate::cli::HealthyFlags;
use crate::terminal::complain;

/// The Corefile that does what the flags say. Its warnings go to standard error.
pub(crate) fn corefile(flags: &HealthyFlags) -> anyhow::Result<String> {
    let zone = name(&flags.hosted_zone).context("--hosted-zone")?;
    let aliases = names(&flags.alias_zones).context("--alias-zones")?;
    let servers = names(&flags.ns).context("--ns")?;
    ensure!(!servers.is_empty(), "--ns: name one server at least");
    ensure!(flags.test_timeout > 0, "--test-timeout: write 1 or more");

    let keys = std::iter::once(&zone)
        .chain(&aliases)
        .map(|zone| format!("{zone}:{} ", flags.listen));
    let mut lines = vec![
        format!("{}{{", keys.collect::<String>()),
        format!("    zone {zone} {{"),
    ];
    lines.extend(servers.iter().map(|server| format!("        ns {server}")));
    lines.extend(aliases.iter().map(|alias| format!("        alias {alias}")));
    lines.push("    }".to_owned());
    let Value::Object(resolutions) = json(&flags.zone_resolutions).context("--zone-resolutions")?
    else {
        bail!(r#"--zone-resolutions: write an object such as {{"www":["192.0.2.1"]}}"#);
    };
    for (label, entry) in &resolutions {
        let pool = flags.pool(&format!("{label}.{zone}"), entry);
        lines.extend(pool.with_context(|| format!("--zone-resolutions: {label:?}"))?);
    }
    if flags.priv_key_path.is_some() {
        complain(
            "the key is not taken over, so the zone is not signed: see the comment in the Corefile",
        );
        lines.push(format!(
            "    # To sign the zone, run 'dnssec-keygen -a 13 -f KSK {zone}' and name the key:"
        ));
        lines.push(format!(
            "    # dnssec {zone} {{ key file K{zone}.+013+NNNNN }}"
        ));
    }
    if flags
        .log_level
        .as_ref()
        .is_some_and(|level| level.eq_ignore_ascii_case("debug"))
    {
        lines.push("    debug".to_owned());
    }
    lines.push("    errors\n    reload\n}".to_owned());

    let text = lines.join("\n");
    let options = portolan_config::Options {
        default_port: None,
        env: &|_: &str| None,
    };
    let loaded = portolan_config::load_corefile("Corefile", &text, &options);
    for warning in loaded
        .map_err(|errors| anyhow!("the flags give no valid Corefile:\n{text}\n{errors}"))?
        .warnings
    {
        complain(&warning.to_string());
    }
    Ok(text)
}

// === impl HealthyFlags ===

impl HealthyFlags {
    /// The lines of one pool.
    fn pool(&self, owner: &str, entry: &Value) -> anyhow::Result<Vec<String>> {
        let mut keys = entry
            .as_object()
            .into_iter()
            .flat_map(|fields| fields.keys());
        if let Some(key) = keys.find(|key| !["ips", "health_port"].contains(&key.as_str())) {
            bail!("unknown key {key:?}: the keys are \"ips\" and \"health_port\"");
        }
        let listed = entry
            .get("ips")
            .unwrap_or(entry)
            .as_array()
            .filter(|it| !it.is_empty());
        let mut addresses = Vec::new();
        for item in listed.context(r#"write a list of addresses, such as ["192.0.2.1"]"#)? {
            let address = item
                .as_str()
                .and_then(|text| text.trim().parse::<IpAddr>().ok());
            let address = address
                .with_context(|| format!("{item} is no address such as \"192.0.2.1\""))?
                .to_string();
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        let mut lines = vec![
            format!("    pool {} {{", name(owner)?),
            format!("        target {}", addresses.join(" ")),
        ];
        if !entry["health_port"].is_null() {
            let port = entry["health_port"]
                .as_u64()
                .filter(|port| (1..=65_535).contains(port));
            let port =
                port.context("write health_port as a number from 1 to 65535, without quotes")?;
            let interval = self
                .test_min_interval
                .max(self.test_timeout.saturating_add(1));
            lines.push(format!("        check tcp {port}"));
            lines.push(format!("        interval {interval}s"));
            lines.push(format!("        timeout {}s", self.test_timeout));
        }
        lines.push("    }".to_owned());
        Ok(lines)
    }
}

/// Reads JSON.
fn json(text: &str) -> anyhow::Result<Value> {
    serde_json::from_str(text.trim_start_matches('\u{feff}')).map_err(|error| {
        let place = format!("line {}, column {}", error.line(), error.column());
        anyhow::anyhow!("this is not JSON at {place}; a shell needs single quotes around JSON")
    })
}

/// Reads a list of names.
fn names(text: &str) -> anyhow::Result<Vec<String>> {
    let remedy = r#"write a list of names, such as '["example.org"]'"#;
    json(text)
        .context(remedy)?
        .as_array()
        .context(remedy)?
        .iter()
        .map(|item| name(item.as_str().context(remedy)?))
        .collect()
}

/// A name as a Corefile has it; `@.ZONE` is the zone itself.
fn name(text: &str) -> anyhow::Result<String> {
    let name = Name::from_host(text.trim().trim_start_matches("@."))
        .map_err(|error| anyhow!("{text:?}: {error}"))?;
    Ok(name.to_string().trim_end_matches('.').to_owned())
}
