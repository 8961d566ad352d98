use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;

use portolan_table::SitePort;

use super::*;
use crate::fixture::ProxyFixture;
use crate::site::{HTTP, HTTPS};
use crate::syntax_error::SyntaxErrorKind;

#[tokio::test]
async fn each_form_of_server_name_gives_its_names() {
    for (arguments, expected) in [
        ("a.example.org B.Example.ORG.", "a b"),
        ("'a.example.org'\n\"b.example.org\"", "a b"),
        ("a.example.org; server_name b.example.org", "a b"),
        ("*.a.example.org", "*.a"),
        (".a.example.org", "*.a a"),
        ("nas", "nas"),
        ("bücher.example.org", "xn--bcher-kva"),
        ("_ '' -- localhost a.localhost 192.0.2.1 [::1]", ""),
        ("$host $server_addr 192.0.2.1:8080", ""),
        ("a.example.org ~^b", "a Expression@a.conf:1"),
        ("wiki.*", "NoDomain@a.conf:1"),
        ("a$", "Placeholder@a.conf:1"),
        ("$hostname", "Variable(\"hostname\")@a.conf:1"),
        ("a.${DOMAIN}", "Variable(\"DOMAIN\")@a.conf:1"),
    ] {
        let text = format!("server {{ server_name {arguments}; }}");
        assert_eq!(summary_of(&text).await, expected, "{arguments}");
    }
}

#[tokio::test]
async fn domains_and_variables_complete_names() {
    let text = "server { server_name wiki.* a.${DOMAIN} $hostname.example.org; }";
    let mut fixture = ProxyFixture::new(&[("a.conf", text)]);
    fixture.settings.domains = vec![
        "example.org".parse().unwrap(),
        "example.net".parse().unwrap(),
    ];
    for (name, value) in [("DOMAIN", "example.org"), ("hostname", "nas")] {
        fixture
            .settings
            .variables
            .insert(name.to_owned(), value.to_owned());
    }
    assert_eq!(fixture.summary().await, "a nas wiki wiki.example.net");
}

#[tokio::test]
async fn templates_count_wherever_conf_d_is_included_unless_their_result_is_there() {
    let main = "http { include /opt/nginx/mime.types; include /etc/nginx/conf.d/*.conf; }";
    let template = "server {\n${EXTRA}\nserver_name ${HOSTS};\n${MORE}\n}\n";
    let mut fixture = ProxyFixture::new(&[
        ("nginx.conf", main),
        ("templates/a.conf.template", template),
        (
            "templates/c.conf.template",
            "server { server_name ${UNKNOWN}; }",
        ),
        ("conf.d/c.conf", "server { server_name c.example.org; }"),
    ]);
    let hosts = "a.example.org b.example.org".to_owned();
    fixture.settings.variables.insert("HOSTS".to_owned(), hosts);
    assert_eq!(fixture.summary().await, "a b c");
}

#[tokio::test]
async fn only_the_servers_of_http_have_names() {
    let text = r#"
        server_name top.example.org;
        stream { server { server_name stream.example.org; } }
        mail { server { server_name mail.example.org; } }
        http {
            upstream backend { server upstream.example.org; }
            map $host $x { server_name map.example.org; }
            server {
                # server_name comment.example.org; }
                add_header X "server_name quoted.example.org; } \" {";
                set $a a#b}c'd;
                location ~ "^/[a-z]{2}/" { server_name location.example.org; }
                if ($host = 'x') { return 404; }
                access_by_lua_block {
                    -- it's a comment }
                    local t = { "}", '{', [[ } ]], [=[ ]] } ]=], #t, t[1] } --[[ }
                    } ]]
                }
                server_name a.example.org;
            }
        }"#;
    assert_eq!(summary_of(text).await, "a");
}

#[tokio::test]
async fn a_site_has_its_line_and_its_best_port() {
    let plain = |number| SitePort {
        number,
        is_https: false,
    };
    for (listen, port) in [
        ("", HTTP),
        ("listen 192.0.2.1;", HTTP),
        ("listen 8080;", plain(8080)),
        ("listen 80; listen [::]:443 ssl; listen 8443 ssl;", HTTPS),
        (
            "listen unix:/run/a:1; listen 444 ssl proxy_protocol; listen *:81;",
            plain(81),
        ),
    ] {
        let text = format!("server {{ {listen}\nserver_name\n\na.example.org; }}");
        let search = ProxyFixture::new(&[("a.conf", &text)]).search().await;
        let site = &search.sites[0];
        assert_eq!(
            (site.place.line, site.service.port),
            (Some(4), Some(port)),
            "{listen}"
        );
    }
}

#[tokio::test]
async fn a_site_that_only_another_proxy_can_reach_has_no_port() {
    let text = "server { listen 443 ssl proxy_protocol; server_name a.example.org; }";
    let search = ProxyFixture::new(&[("a.conf", text)]).search().await;
    assert_eq!(search.sites[0].service.port, None);
}

#[test]
fn a_mistake_is_reported_with_its_line() {
    let nested = "a {\n".repeat(MAX_DEPTH + 1);
    let long = format!("\nserver_name {};", "a ".repeat(200_000));
    for (text, kind, line) in [
        (
            "\nserver {\n  listen 80;\n",
            SyntaxErrorKind::UnclosedBlock,
            2,
        ),
        ("server {}\n}", SyntaxErrorKind::ExtraBrace, 2),
        (
            "server {\n  server_name a\n}",
            SyntaxErrorKind::MissingSemicolon,
            2,
        ),
        (
            "server {\n  server_name a.exa",
            SyntaxErrorKind::MissingSemicolon,
            2,
        ),
        ("a;\nb 'c;\n", SyntaxErrorKind::UnclosedQuote, 2),
        ("\ninit_by_lua_block { {", SyntaxErrorKind::UnclosedBlock, 2),
        ("a;\n# b\0\0\0", SyntaxErrorKind::Zeros, 2),
        (&nested, SyntaxErrorKind::TooDeep, 33),
        (&long, SyntaxErrorKind::TooManyWords, 2),
    ] {
        assert_eq!(
            NginxFile::parse(text.as_bytes()).1,
            Some(kind.at(line)),
            "{text:.40}"
        );
    }
}

#[tokio::test]
async fn includes_add_servers_and_names() {
    let fixture = ProxyFixture::new(&[
        (
            "nginx.conf",
            "include /usr/share/modules/*;\nhttp { include mime.types; include sites/*; }",
        ),
        (
            "sites/a",
            "server { include names.inc; location / { include secret; } }",
        ),
        (
            "sites/.hidden",
            "server { server_name hidden.example.org; }",
        ),
        (
            "names.inc",
            "server_name a.example.org; include /etc/letsencrypt/options.conf;",
        ),
        ("secret", "server_name secret.example.org;"),
        ("unused.conf", "server { server_name unused.example.org; }"),
    ]);
    assert_eq!(fixture.summary().await, "a");
}

#[tokio::test]
async fn loops_and_repeated_includes_end() {
    let fixture = ProxyFixture::new(&[
        ("nginx.conf", "include a.conf;"),
        (
            "a.conf",
            "server { server_name a.example.org; }\ninclude nginx.conf;",
        ),
    ]);
    assert_eq!(fixture.summary().await, "a Loop@a.conf:2");

    let fixture = ProxyFixture::new(&[(
        "nginx.conf",
        "server { server_name a.example.org; }\ninclude 0;",
    )]);
    fixture.write("8", &"listen 80;".repeat(1_000));
    for level in 0..8 {
        fixture.write(
            &level.to_string(),
            &format!("include {};", level + 1).repeat(40),
        );
    }
    let summary = fixture.summary().await;
    assert!(summary.starts_with("a TooComplex@"), "{summary}");
}

#[tokio::test]
async fn a_long_name_in_a_doubling_include_is_read_only_a_few_hundred_times() {
    let long = format!(
        "server {{ server_name b.example.org {}; }}",
        "a".repeat(100_000)
    );
    let fixture = ProxyFixture::new(&[("nginx.conf", "include 0;"), ("20", &long)]);
    for level in 0..20 {
        let include = format!("include {};", level + 1);
        fixture.write(&level.to_string(), &include.repeat(2));
    }
    let count = fixture.search().await.sites.len();
    assert!((1..1_000).contains(&count), "{count}");
}

#[tokio::test]
async fn sites_that_cannot_be_read_are_listed() {
    let site = "server { server_name a.example.org; }";
    let stream =
        format!("stream {{ map $ssl_preread_server_name $to {{ b.example.org b; }} }}\n{site}");
    assert_eq!(summary_of(&stream).await, "a StreamMap@a.conf:1");

    let main = format!("http {{ include /etc/nginx/conf.d/*.conf; {site} }}");
    let fixture = ProxyFixture::new(&[("nginx.conf", &main), ("snippets/b.conf", site)]);
    assert_eq!(fixture.summary().await, "a");
    fixture.write("sites/b.conf", site);
    assert_eq!(
        fixture.summary().await,
        "a Include(NoDirectory)@nginx.conf:1"
    );

    let fixture = ProxyFixture::new(&[("a.conf", site)]);
    let latin1 = fixture.path("").join(OsStr::from_bytes(b"b\xfccher.conf"));
    std::fs::write(latin1, site).unwrap();
    assert_eq!(fixture.summary().await, "a Include(BadName)@*.conf");
}

#[tokio::test]
async fn sites_beside_the_usual_entries_are_read() {
    let first = "server { server_name a.example.org; }";
    let second = "server { server_name b.example.org; }";
    for files in [
        [("nginx.conf", first), ("conf.d/b.conf", second)],
        [
            ("nginx/proxy_host/1.conf", first),
            ("custom_nginx/http.conf", second),
        ],
    ] {
        assert_eq!(ProxyFixture::new(&files).summary().await, "a b");
    }
}

async fn summary_of(text: &str) -> String {
    ProxyFixture::new(&[("a.conf", text)]).summary().await
}
