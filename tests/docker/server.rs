//! Helpers that start a server for this test's containers and check its answers.

use std::fs;
use std::net::{IpAddr, Ipv4Addr};
use std::path::Path;

use anyhow::{Context as _, ensure};
use hickory_proto::op::{Message, ResponseCode};
use hickory_proto::rr::{RData, RecordType};
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::wait::eventually;

use super::engine::names_label;
use crate::server::{ServerPorts, TestServer};
use crate::support::portolan;

/// The default address of container names.
pub(super) const HOST_IP: Ipv4Addr = Ipv4Addr::new(192, 168, 16, 61);

/// Starts a server that logs in JSON. In the Corefile, `NAMES_LABEL` is replaced with this test's
/// name label.
pub(super) fn start_server(corefile: &str) -> anyhow::Result<TestServer> {
    launch_server(portolan(), corefile)
}

/// Starts a server like [`start_server`], with the environment and files of `launch`.
pub(super) fn launch_server(launch: ProcessBuilder, corefile: &str) -> anyhow::Result<TestServer> {
    TestServer::launch(launch, &with_label(corefile))
}

/// Starts a server like [`start_server`], without waiting until it listens.
pub(super) fn spawn_server(corefile: &str) -> anyhow::Result<TestServer> {
    TestServer::spawn(portolan(), ServerPorts::choose(), &with_label(corefile))
}

pub(super) fn with_label(corefile: &str) -> String {
    corefile.replace("NAMES_LABEL", &names_label())
}

impl TestServer {
    /// Returns the sorted IPv4 addresses of `name`, or none if the rcode is not NOERROR.
    pub(super) fn addresses(&self, name: &str) -> anyhow::Result<Vec<IpAddr>> {
        let response = self.udp().query(name, RecordType::A)?;
        if response.metadata.response_code != ResponseCode::NoError {
            return Ok(Vec::new());
        }
        let mut addresses = addresses(&response);
        addresses.sort_unstable();
        Ok(addresses)
    }

    /// Waits until `name` resolves to `expected`.
    pub(super) fn await_addresses(&self, name: &str, expected: &[&str]) -> anyhow::Result<()> {
        let expected = ips(expected)?;
        eventually(|| {
            let found = self.addresses(name)?;
            ensure!(found == expected, "{name}: {found:?}, not {expected:?}");
            Ok(())
        })
        .with_context(|| self.output())
    }

    /// Waits until `name` resolves to `HOST_IP`.
    pub(super) fn await_host(&self, name: &str) -> anyhow::Result<()> {
        self.await_addresses(name, &[&HOST_IP.to_string()])
    }

    /// Waits until a query for `name` gets the rcode `expected` and no answer records.
    pub(super) fn await_rcode(&self, name: &str, expected: ResponseCode) -> anyhow::Result<()> {
        let found = eventually(|| {
            let response = self.udp().query(name, RecordType::A).ok()?;
            let code = response.metadata.response_code;
            (code == expected && response.answers.is_empty()).then_some(())
        });
        found.with_context(|| format!("{name} is not answered {expected}\n{}", self.output()))
    }
}

/// Returns the addresses in the answer section, in order.
pub(super) fn addresses(response: &Message) -> Vec<IpAddr> {
    let address = |data: &RData| match data {
        RData::A(address) => Some(IpAddr::V4(address.0)),
        RData::AAAA(address) => Some(IpAddr::V6(address.0)),
        _ => None,
    };
    response
        .answers
        .iter()
        .filter_map(|record| address(&record.data))
        .collect()
}

/// Parses and sorts IP addresses.
pub(super) fn ips(texts: &[&str]) -> anyhow::Result<Vec<IpAddr>> {
    let mut ips = texts
        .iter()
        .map(|text| {
            text.parse()
                .with_context(|| format!("not an address: {text}"))
        })
        .collect::<anyhow::Result<Vec<IpAddr>>>()?;
    ips.sort_unstable();
    Ok(ips)
}

/// Checks that a response is an authoritative NODATA with a SOA record (RFC 2308 §2.2).
pub(super) fn ensure_no_data(response: &Message) -> anyhow::Result<()> {
    let [authority] = response.authorities.as_slice() else {
        anyhow::bail!("not one authority record: {response:?}");
    };
    ensure!(
        response.metadata.response_code == ResponseCode::NoError
            && response.metadata.authoritative
            && response.answers.is_empty()
            && matches!(authority.data, RData::SOA(_)),
        "not NODATA: {response:?}"
    );
    Ok(())
}

/// Returns the text of the files with stored items in a state directory.
pub(crate) fn stored_items(state: &Path) -> String {
    fs::read_dir(state.join("recovery"))
        .into_iter()
        .flatten()
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| path.extension().is_some_and(|end| end == "items"))
        .filter_map(|path| fs::read_to_string(path).ok())
        .collect()
}
