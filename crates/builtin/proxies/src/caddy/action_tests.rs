//! Tests of what a site of Caddy does, and where it listens.

use crate::fixture::ProxyFixture;

/// The start of a site that picks the name `a`.
const PICKS: &str = "@a host a.example.org\nhandle @a {\nreverse_proxy a\n}\n";

#[tokio::test]
async fn a_wildcard_that_serves_nothing_gives_no_name() {
    for body in [
        "",
        "tls {\ndns cloudflare token\n}",
        "abort",
        "respond 404",
        "error 404\nhandle_errors {\nfile_server\n}",
        "redir https://example.org{uri}",
        "encode gzip\nlog\nheader X y",
        "reverse_proxy app\nabort",
        "route {\nabort\nreverse_proxy app\n}",
        "handle {\nabort\n}\nreverse_proxy app",
        "handle /.well-known/* {\nfile_server\n}\nhandle {\nredir https://example.org\n}",
        "invoke closed",
        "@rest not host 192.0.2.1\nhandle @rest {\n}\nhandle /app/* {\nfile_server\n}",
        "route {\nhandle {\n}\nencode gzip\nhandle {\nfile_server\n}\n}",
    ] {
        assert_eq!(summary_of(body).await, "", "{body}");
    }
}

#[tokio::test]
async fn a_wildcard_that_may_serve_a_request_gives_its_name() {
    for body in [
        "reverse_proxy app",
        "file_server",
        "php_fastcgi app:9000",
        "@outside not remote_ip private_ranges\nabort @outside\nreverse_proxy app",
        "@lan remote_ip private_ranges\nhandle @lan {\nreverse_proxy app\n}\nabort",
        "handle {\nabort\n}\nhandle_path /app/* {\nreverse_proxy app\n}",
        "route {\nreverse_proxy app\nabort\n}",
        "redir /old /new\nfile_server",
        "webdav",
        "webdav\nabort",
        "invoke open",
        "handle /app/* {\nencode gzip\n}\nhandle {\nabort\n}\nfile_server",
        "handle /* {\nabort\n}\nhandle /app/* {\nfile_server\n}",
        "handle {\nabort\n}\nhandle /* {\nfile_server\n}",
        "handle {\nencode gzip\n}\nhandle {\nfile_server\n}",
    ] {
        assert_eq!(summary_of(body).await, "*", "{body}");
    }
}

#[tokio::test]
async fn a_wildcard_that_picks_names_follows_its_fallback() {
    for (rest, expected) in [
        ("", "a"),
        ("handle {\nabort\n}", "a"),
        ("handle {\nreverse_proxy other\n}", "* a"),
        ("reverse_proxy other", "* a"),
        ("handle {\nwebdav\n}", "* a"),
        ("crowdsec", "a"),
        (
            "handle /robots.txt {\nfile_server\n}\nhandle {\nabort\n}",
            "a",
        ),
        ("reverse_proxy /outpost.goauthentik.io/* authentik", "a"),
        ("route {\ncrowdsec\n}", "a"),
        ("handle {\nrate_limit\nabort\n}", "a"),
        ("@all host *.example.org\nfile_server @all", "* a"),
        (
            "import unread\nfile_server @unread",
            "a Include(NoFile)@Caddyfile:6",
        ),
        ("import *.none\nfile_server", "* a"),
    ] {
        assert_eq!(
            summary_of(&format!("{PICKS}{rest}")).await,
            expected,
            "{rest}"
        );
    }
}

#[tokio::test]
async fn a_picked_wildcard_gives_its_name_only_if_the_site_gets_its_requests_and_serves_them() {
    for (address, directive, expected) in [
        (":443", "file_server", "*.dev"),
        ("*.*.example.org", "file_server", "*.dev"),
        (":443", "abort", ""),
        ("*.example.org", "file_server", ""),
        ("a.dev.example.org", "file_server", "a.dev"),
    ] {
        let text = format!("{address} {{\n@dev host *.dev.example.org\n{directive} @dev\n}}\n");
        let summary = ProxyFixture::new(&[("Caddyfile", &text)]).summary().await;
        let names: Vec<_> = summary
            .split(' ')
            .filter(|word| word.ends_with("dev"))
            .collect();
        assert_eq!(names.join(" "), expected, "{text}");
    }
}

#[tokio::test]
async fn a_site_listens_where_its_address_and_its_binds_say() {
    for (options, address, body, expected) in [
        ("", "a.example.org", "", "0.0.0.0:443s"),
        ("", "http://a.example.org:8081", "", "0.0.0.0:8081"),
        (
            "",
            "a.example.org",
            "bind 192.0.2.1 [fd00::1]",
            "192.0.2.1:443s [fd00::1]:443s",
        ),
        ("", "a.example.org", "bind tcp4/localhost", "127.0.0.1:443s"),
        ("", "a.example.org", "bind ::", "0.0.0.0:443s"),
        ("", "a.example.org", "bind tcp6/[::]", "[::]:443s"),
        ("", "a.example.org", "bind tailscale/a", "unknown"),
        ("", "a.example.org:{$PORT}", "", "unknown"),
        ("", ":8080", PICKS, "0.0.0.0:8080"),
        (
            "default_bind 192.0.2.1",
            "a.example.org",
            "",
            "192.0.2.1:443s",
        ),
        (
            "default_bind 192.0.2.1",
            "a.example.org",
            "bind 0.0.0.0",
            "0.0.0.0:443s",
        ),
        ("https_port 8443", "a.example.org", "", "0.0.0.0:8443s"),
        ("http_port 8080", "http://a.example.org", "", "unknown"),
    ] {
        let text = format!("{{\n{options}\n}}\n{address} {{\n{body}\n}}\n");
        let fixture = ProxyFixture::new(&[("Caddyfile", &text)]);
        assert_eq!(fixture.listeners().await, expected, "{text}");
    }
}

async fn summary_of(body: &str) -> String {
    let text = format!(
        "*.example.org {{\n{body}\n}}\n&(open) {{\nfile_server\n}}\n&(closed) {{\nabort\n}}\n"
    );
    ProxyFixture::new(&[("Caddyfile", &text)]).summary().await
}
