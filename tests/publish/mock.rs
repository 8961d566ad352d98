//! Mocks of the HTTP providers, implemented in `providers.py`.

use anyhow::{Context as _, ensure};
use portolan_testkit::http::get;
use portolan_testkit::process::{ProcessBuilder, TestProcess};
use portolan_testkit::wait::eventually;

/// An API token with write access.
pub(crate) const TOKEN: &str = "token-that-may-write";

pub(super) const PROVIDERS: [&str; 3] = ["cloudflare", "gandi", "webhook"];

/// A mock server for all HTTP providers. It hosts any number of accounts, each named after its
/// provider, such as `gandi` or `gandi-2`.
pub(crate) struct MockProviders {
    pub(crate) port: u16,
    _process: TestProcess,
}

impl MockProviders {
    /// Starts the mock on loopback.
    pub(crate) fn start() -> anyhow::Result<Self> {
        Self::start_at("127.0.0.1")
    }

    /// Starts the mock at `address`.
    pub(crate) fn start_at(address: &str) -> anyhow::Result<Self> {
        let process = ProcessBuilder::program("python3")?
            .args(["providers.py", address])
            .file("providers.py", include_str!("providers.py"))
            .start()?;
        let port = eventually(|| {
            let lines = process.lines();
            lines
                .iter()
                .find_map(|line| line.strip_prefix("port ")?.parse().ok())
                .with_context(|| lines.join("\n"))
        })?;
        Ok(Self {
            port,
            _process: process,
        })
    }

    /// Returns a `publish` directive for `account`, with the same name and without delays.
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

    /// Sends a control command to an account and returns the response.
    pub(crate) fn control(&self, account: &str, words: &str) -> anyhow::Result<String> {
        Ok(get(
            self.port,
            &format!("/{account}/control?{}", words.replace(' ', "+")),
        )?
        .1)
    }

    /// Returns the sorted types and values of `label.example.org`.
    pub(crate) fn values(&self, account: &str, label: &str) -> anyhow::Result<String> {
        let zone = self.control(account, "zone")?;
        let name = format!("{label}.example.org ");
        let words: Vec<_> = zone
            .lines()
            .filter_map(|line| line.strip_prefix(&name))
            .flat_map(|record| record.split(' ').take(2))
            .collect();
        Ok(words.join(" "))
    }

    /// Waits until `label.example.org` has the types and values `wanted`.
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

    /// Waits until the zone contains exactly the records `wanted`.
    pub(super) fn await_zone(&self, account: &str, wanted: &str) -> anyhow::Result<()> {
        eventually(|| {
            let found = self.control(account, "zone")?;
            ensure!(found == wanted, "{account} has\n{found}\nand not\n{wanted}");
            Ok(())
        })
    }
}
