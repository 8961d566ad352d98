//! Tests of the query log with devices that are identified only after their first query.

use anyhow::ensure;
use portolan_testkit::wait::eventually;

use super::lan::LanHost::{Laptop, Phone};
use super::lan::{HomeLan, LAPTOP, PHONE, PHONE_MAC};

#[test]
#[ignore = "needs namespaces, ipv6, ip"]
fn the_first_queries_of_a_device_are_named_or_excluded_by_its_mac_address() -> anyhow::Result<()> {
    let directives = format!(
        "clients {{
            name laptop 02:00:00:00:00:04
        }}
        querylog {{
            except_clients {PHONE_MAC}
            store off
        }}"
    );
    let lan = HomeLan::start(&directives)?;
    for (host, source) in [
        (Phone, PHONE),
        (Phone, "fd99::3"),
        (Laptop, LAPTOP),
        (Laptop, "fd99::4"),
    ] {
        lan.query(host, source)?;
    }
    for address in [PHONE, "fd99::3"] {
        lan.await_client(address, |client| client["mac"] == PHONE_MAC)?;
    }
    eventually(|| {
        let list = lan.api("queries?client=laptop")?;
        ensure!(list["total"] == 2, "{list}");
        Ok(())
    })?;
    let list = lan.api("queries")?;
    ensure!(list["total"] == 2, "{list}");
    Ok(())
}
