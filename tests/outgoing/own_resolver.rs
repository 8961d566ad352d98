//! Tests in which the host's resolver is the server itself.

use std::net::TcpListener;
use std::os::unix::net::UnixStream;
use std::thread;

use anyhow::ensure;
use portolan_testkit::process::ProcessBuilder;
use portolan_testkit::tls::TestAuthority;
use portolan_testkit::wait::eventually;

use super::fixture::{command, isolated, name_server, relay, replace, start};
use crate::console::lists::api_get;
use crate::docker::fake::FakeEngine;
use crate::pools::service::FakeHttpService;
use crate::problems::{await_cleared, await_raised};
use crate::publish::fixture::container;
use crate::publish::mock::MockProviders;

/// The address of the upstream that is configured by name, and its answer to every query.
const UPSTREAM: [u8; 4] = [127, 0, 0, 2];
const ANSWER: [u8; 4] = [192, 0, 2, 1];

const LOCAL_NAME: &str = "hosts /dev/null {; 192.0.2.7 nas.example.org; fallthrough; }";

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn local_names_are_served_while_the_only_upstream_has_no_address() -> anyhow::Result<()> {
    isolated("", || {
        let _upstream = name_server(UPSTREAM, ANSWER)?;
        let site = start(
            own_resolver(),
            &format!("{LOCAL_NAME}; forward . dns.example.net"),
        )?;
        site.ports
            .await_address("nas.example.org", [192, 0, 2, 7])?;
        await_raised(&site, "upstream_unresolved", "dns.example.net")?;

        replace(&site, "hosts", "127.0.0.2 dns.example.net")?;
        await_cleared(&site, "upstream_unresolved")?;
        site.ports.await_address("www.example.com", ANSWER)
    })
}

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn local_names_are_served_while_an_encrypted_upstream_has_no_address() -> anyhow::Result<()> {
    isolated("", || {
        let authority = TestAuthority::new()?;
        let site = start(
            own_resolver().file("ca.pem", authority.pem()),
            &format!("{LOCAL_NAME}; forward . https://dns.example.net {{; tls ca.pem; }}"),
        )?;
        site.ports
            .await_address("nas.example.org", [192, 0, 2, 7])?;
        await_raised(&site, "upstream_unresolved", "dns.example.net").map(drop)
    })
}

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn an_upstream_with_an_address_resolves_the_name_of_another() -> anyhow::Result<()> {
    isolated("", || {
        let _named = name_server(UPSTREAM, ANSWER)?;
        let _other = name_server([127, 0, 0, 3], UPSTREAM)?;
        let site = start(own_resolver(), "forward . dns.example.net 127.0.0.3")?;
        eventually(|| {
            let upstreams = api_get(&site, "upstreams")?.to_string();
            ensure!(upstreams.contains("127.0.0.2:53"), "{upstreams}");
            Ok(())
        })
    })
}

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn the_hosts_of_the_block_resolve_an_upstream_even_without_resolv_conf() -> anyhow::Result<()> {
    let directives =
        "hosts /dev/null {; 127.0.0.2 dns.example.net; fallthrough; }; forward . dns.example.net";
    for command in [own_resolver(), command()] {
        isolated("", || {
            let _upstream = name_server(UPSTREAM, ANSWER)?;
            let site = start(command, directives)?;
            site.ports.await_address("www.example.com", ANSWER)
        })?;
    }
    Ok(())
}

#[test]
#[ignore = "needs namespaces, mounts, ip"]
fn an_upstream_is_used_once_its_resolver_is_reachable() -> anyhow::Result<()> {
    isolated("", || {
        let _upstream = name_server(UPSTREAM, ANSWER)?;
        let directives =
            format!("{LOCAL_NAME}; forward . dns.example.net {{; resolver 127.0.0.3; }}");
        let site = start(own_resolver(), &directives)?;
        site.ports
            .await_address("nas.example.org", [192, 0, 2, 7])?;
        await_raised(
            &site,
            "upstream_unresolved",
            "127.0.0.3:53: Connection refused",
        )?;

        let _router = name_server([127, 0, 0, 3], UPSTREAM)?;
        site.ports.await_address("www.example.com", ANSWER)
    })
}

#[test]
#[ignore = "needs namespaces, mounts, ip, python"]
fn engines_providers_and_other_servers_are_found_by_name() -> anyhow::Result<()> {
    isolated("", || {
        let mock = MockProviders::start()?;
        let engine = FakeEngine::in_temp_dir()?;
        let app = container("app", "app.example.org", "198.51.100.1");
        engine.control().run(app);
        let listener = TcpListener::bind("127.0.0.1:2375")?;
        let socket = engine.host().replace("unix://", "");
        thread::spawn(move || {
            for client in listener.incoming().map_while(Result::ok) {
                drop(UnixStream::connect(&socket).map(|engine| relay(client, engine)));
            }
        });
        let service = FakeHttpService::start("127.0.0.1", 80)?;
        service.respond("200 OK", "192.0.2.9");
        let publish = mock.directive("webhook", "");

        // Nothing listens at the proxy's address, so only direct connections work.
        let command = own_resolver()
            .env("HTTP_PROXY", "http://127.0.0.1:3128")
            .env("HTTPS_PROXY", "http://127.0.0.1:3128");
        let directives = format!(
            "hosts /dev/null {{; 127.0.0.1 engine.test ip.test provider.test; \
               192.0.2.8 web.test; fallthrough; }}; \
             docker-cluster {{; docker_socket tcp://engine.test:2375; host_ip 192.0.2.5; }}; \
             wan-address {{; http http://ip.test/; interval 1s; allow_private; }}; \
             pool home.example.net {{; target wan4; }}; \
             pool www.example.net {{; target web.test; }}; {}",
            publish.replace("127.0.0.1", "provider.test")
        );
        let site = start(command, &directives)?;
        mock.await_values("webhook", "app", "A 198.51.100.1")?;
        site.ports
            .await_address("home.example.net", [192, 0, 2, 9])?;
        site.ports.await_address("www.example.net", [192, 0, 2, 8])
    })
}

/// Returns the command of a server whose `/etc/resolv.conf` names that server.
fn own_resolver() -> ProcessBuilder {
    command().file("etc/resolv.conf", "nameserver 127.0.0.1\n")
}
