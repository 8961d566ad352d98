//! Mocks of the providers that speak HTTP; `providers.py` has them.

use anyhow::Context as _;
use anyhow::ensure;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::process::TestProcess;

use super::fixture::eventually;
use crate::observe::http::get;
use crate::support::needs;

/// The token that may do all.
pub(crate) const TOKEN: &str = "token-that-may-write";

/// The providers.
pub(super) const PROVIDERS: [&str; 3] = ["cloudflare", "gandi", "webhook"];

/// Any number of accounts, each named after its provider: `gandi`, `gandi-2`.
pub(crate) struct MockProviders {
    /// Where it listens.
    pub(crate) port: u16,
    /// The process.
    _process: TestProcess,
}

// === impl Mock ===

impl MockProviders {
    /// Starts it; nothing without Python, which is said.
    pub(crate) fn start() -> anyhow::Result<Option<Self>> {
        Self::start_at("127.0.0.1")
    }

    /// Starts it at an address.
    pub(crate) fn start_at(address: &str) -> anyhow::Result<Option<Self>> {
        if !needs(&["python3"]) {
            return Ok(None);
        }
        let process = ProcessBuilder::new("/usr/bin/env")
            .env("PATH", &std::env::var("PATH")?)
            .args(["python3", "providers.py", address])
            .file("providers.py", include_str!("providers.py"))
            .start()?;
        let port = eventually(|| {
            let lines = process.lines();
            let port = lines
                .iter()
                .find_map(|line| line.strip_prefix("port ")?.parse().ok());
            port.with_context(|| lines.join("\n"))
        })?;
        Ok(Some(Self {
            port,
            _process: process,
        }))
    }

    /// A `publish` for an account, called like it, that is quick to act.
    pub(crate) fn directive(&self, account: &str, lines: &str) -> String {
        let provider = account.split('-').next().unwrap_or(account);
        let token = if provider == "webhook" {
            ""
        } else {
            "token_file token"
        };
        format!(
            "publish {provider} http://127.0.0.1:{}/{account} {{\nname {account}\nowner home\n\
             linger 0s\ndebounce 0s\nbackoff 1s 1s\ntimeout 60s\n{token}\n{lines}\n}}\n",
            self.port
        )
    }

    /// Has an account do or tell something.
    pub(crate) fn control(&self, account: &str, words: &str) -> anyhow::Result<String> {
        Ok(get(
            self.port,
            &format!("/{account}/control?{}", words.replace(' ', "+")),
        )?
        .1)
    }

    /// Types and values of a name below `example.org`, sorted.
    pub(crate) fn values(&self, account: &str, label: &str) -> anyhow::Result<String> {
        let (zone, name) = (
            self.control(account, "zone")?,
            format!("{label}.example.org "),
        );
        let records = zone.lines().filter_map(|line| line.strip_prefix(&name));
        Ok(records
            .flat_map(|it| it.split(' ').take(2))
            .collect::<Vec<_>>()
            .join(" "))
    }

    /// Waits until a name has these types and values.
    pub(crate) fn await_values(
        &self,
        account: &str,
        label: &str,
        wanted: &str,
    ) -> anyhow::Result<()> {
        eventually(|| {
            let found = self.values(account, label)?;
            ensure!(
                found == wanted,
                "{account}: {label} is {found:?}, not {wanted:?}"
            );
            Ok(())
        })
    }

    /// Waits until these are all records of the zone.
    pub(super) fn await_zone(&self, account: &str, wanted: &str) -> anyhow::Result<()> {
        eventually(|| {
            let found = self.control(account, "zone")?;
            ensure!(found == wanted, "{account} has\n{found}\nand not\n{wanted}");
            Ok(())
        })
    }
}
