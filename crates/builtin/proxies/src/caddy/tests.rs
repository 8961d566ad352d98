use portolan_table::SitePort;

use super::*;
use crate::environment::EnvVariables;
use crate::fixture::ProxyFixture;
use crate::syntax_error::SyntaxErrorKind;

#[tokio::test]
async fn an_address_gives_its_host_and_port() {
    for (address, number, is_https) in [
        ("a.example.org", 443, true),
        ("A.example.org:80", 80, false),
        ("a.example.org:8443/path", 8443, true),
        ("http://a.example.org", 80, false),
        ("http://a.example.org:8000", 8000, false),
        (
            ":81, localhost, 192.0.2.1:82, [::1]:83, [::1], *,\n\"https://a.example.org\"",
            443,
            true,
        ),
    ] {
        let search = fixture(&format!("{address} {{\n}}")).search().await;
        let found: Vec<_> = search
            .sites
            .iter()
            .map(|site| (site.name.to_string(), site.service.port))
            .collect();
        let port = SitePort { number, is_https };
        assert_eq!(
            found,
            [("a.example.org.".to_owned(), Some(port))],
            "{address}"
        );
    }
}

#[tokio::test]
async fn the_host_matchers_that_a_site_uses_give_names() {
    for (body, expected) in [
        ("@a host a.example.org b.example.org\nrespond @a ok", "a b"),
        ("respond @a ok\n@a {\npath /\nhost a.example.org\n}", "a"),
        ("@a host a.example.org\nfile_server", "*"),
        ("@a not host a.example.org\nabort @a\nfile_server", "a"),
        (
            "@a {\nnot {\nhost a.example.org\n}\n}\nabort @a\nfile_server",
            "a",
        ),
        (
            "@a host a.example.org\nroute {\n@a host b.example.org\nabort @a\n}",
            "b",
        ),
        (
            "@a host {$NAME}\nabort @a",
            "Variable(\"NAME\")@Caddyfile:2",
        ),
        ("@a `host('a.example.org')`\nfile_server @a", "*"),
        (
            "@a host a.example.org\nabort @a\n@b header Host b*\nabort @b",
            "a Expression@Caddyfile:4",
        ),
        (
            "@a not host a.example.org\nredir @a https://a.example.org",
            "",
        ),
        ("@a not host a.example.net\nabort @a\nfile_server", ""),
        ("invoke outer", "routed"),
    ] {
        let text = format!(
            "*.example.org {{\n{body}\n}}\n\
             &(outer) {{\ninvoke inner\ninvoke outer\n}}\n\
             &(inner) {{\n@r host routed.example.org\nabort @r\n}}\n"
        );
        assert_eq!(fixture(&text).summary().await, expected, "{body}");
    }
}

#[tokio::test]
async fn a_wildcard_site_that_is_only_partly_read_gives_no_wildcard() {
    for (body, expected) in [
        ("import apps/*\n}", "Include(NoDirectory)@Caddyfile:2"),
        ("import snippet\n}", "Include(NoFile)@Caddyfile:2"),
        ("import {$APPS}\n}", "Variable(\"APPS\")@Caddyfile:2"),
        (
            "route {\nimport ../apps\n}\n}",
            "Include(Outside)@Caddyfile:3",
        ),
        ("import broken\n}", ""),
        ("import empty\n}", ""),
        ("invoke unread\n}", ""),
        ("respond \"ok\n@a host a.example.org\nabort @a\n}", ""),
        ("import *.none\n}", ""),
        ("{$ROUTES}\n}", ""),
    ] {
        let fixture = fixture(&format!("*.example.org {{\n{body}\n"));
        fixture.write("broken", "respond \"ok\n");
        fixture.write("empty", "");
        let summary = fixture.summary().await;
        let others = summary.replace("DoubtfulWildcard@Caddyfile:1", "");
        assert!(
            summary != others && others.trim() == expected,
            "{body}: {summary}"
        );
    }
}

#[tokio::test]
async fn a_large_route_that_many_sites_invoke_ends() {
    let hosts = "192.0.2.1 ".repeat(100_000);
    let sites = "a.example.org {\ninvoke large\n}\n".repeat(30_000);
    let text = format!("&(large) {{\n@all host {hosts}\nabort @all\n}}\n{sites}");
    let summary = fixture(&text).summary().await;
    assert!(summary.starts_with("a TooComplex@"), "{summary:.100}");
}

#[tokio::test]
async fn the_text_of_directives_is_no_site() {
    let text = "{\nservers :443 {\n}\n}\n\
                # b.example.org {\n\
                a.example.org\n{\n\
                respond \"}\nc.example.org { \\\"\" \\\n  200 # }\n\
                respond `\n}\nd.example.org {`\n\
                respond <<HTML\n}\ne.example.org { \"\nHTML 200\n\
                header X a#b {http.request.host}\n\
                }\n\
                f.example.org {\n}";
    let fixture = fixture(text);
    assert_eq!(fixture.summary().await, "a f");
    assert_eq!(fixture.search().await.sites[1].place.line, Some(20));
}

#[tokio::test]
async fn a_line_without_braces_is_a_site_unless_another_follows() {
    for (text, expected) in [
        (
            "a.example.org\nreverse_proxy b.example.org\ntls x {\n}",
            "a",
        ),
        (
            "{$SITE}\nreverse_proxy b.example.org",
            "Variable(\"SITE\")@Caddyfile:1",
        ),
        (
            "{$EXTRA}\na.example.org {\n}",
            "a Variable(\"EXTRA\")@Caddyfile:1",
        ),
        (
            "a.example.org {\n}\nencode gzip\nb.example.org {\n}",
            "a b StrayLine@Caddyfile:3",
        ),
    ] {
        assert_eq!(fixture(text).summary().await, expected, "{text}");
    }
}

#[tokio::test]
async fn variables_have_given_values_or_defaults_and_are_otherwise_listed() {
    let mut fixture = fixture(
        "a.{$DOMAIN:example.net} b.{env.DOMAIN} {$C:c}.example.org d.example.org:{$PORT} {\n}\n\
         {$SITES} {\n}\n\
         e.{$OTHER} {\n}\n\
         {system.hostname} {\n}\n\
         {$PATH} {\n}\n",
    );
    for (name, value) in [
        ("DOMAIN", "example.org"),
        ("SITES", "f.example.org, g.example.org"),
    ] {
        fixture
            .settings
            .variables
            .insert(name.to_owned(), value.to_owned());
    }
    assert_eq!(
        fixture.summary().await,
        "a b c d f g Variable(\"OTHER\")@Caddyfile:5 Variable(\"PATH\")@Caddyfile:9 Placeholder@Caddyfile:7"
    );
}

#[tokio::test]
async fn snippets_and_files_get_arguments_and_blocks() {
    let fixture = ProxyFixture::new(&[
        (
            "Caddyfile",
            "import snippets\n\
             import site a\n\
             import many x b.example.org c.example.org\n\
             *.example.org {\n\
             import wrap {\nimport wrap {\nimport /etc/caddy/apps/* d\n}\n}\n\
             import keyed {\nhosts host e.example.org\n}\n\
             }\n",
        ),
        (
            "snippets",
            "(site) {\n{args[0]}.example.org {\n}\n}\n\
             (many) {\n{args[1:]} {\n}\n}\n\
             (wrap) {\nroute {\n{block}\n}\n}\n\
             (keyed) {\n@k {\n{blocks.hosts}\n}\nabort @k\n}\n\
             (unused) {\nunused.example.org {\n}\n}\n",
        ),
        (
            "apps/one",
            "@{args.0} host {args.0}.example.org\nimport ../use {args.0}\n",
        ),
        ("use", "abort @{args[0]}\n"),
    ]);
    assert_eq!(fixture.summary().await, "a b c d e");
    let first = &fixture.search().await.sites[0];
    assert_eq!(fixture.shorten(&first.place.to_string()), "Caddyfile:2");
}

#[tokio::test]
async fn an_import_that_cannot_be_followed_is_listed() {
    let fixture = ProxyFixture::new(&[
        (
            "Caddyfile",
            "import Caddyfile\nimport ../outside\nimport missing\nimport missing/*\nimport *.none\n\
             (self) {\nimport self\n}\nimport self\n\
             a.example.org {\n}\n",
        ),
        ("../outside", "b.example.org {\n}\n"),
    ]);
    assert_eq!(
        fixture.summary().await,
        "a Include(NoDirectory)@Caddyfile:4 Include(NoFile)@Caddyfile:3 \
         Include(Outside)@Caddyfile:2 Loop@Caddyfile:1 Loop@Caddyfile:7"
    );
}

#[tokio::test]
async fn snippets_that_grow_exponentially_end() {
    for body in [
        "import NEXT\nimport NEXT\nimport NEXT",
        "import NEXT {args[0]}{args[0]}{args[0]} {args[:]} {args[:]}",
    ] {
        let mut text = "a.example.org {\n}\n(s25) {\nabort\n}\n".to_owned();
        for level in 0..25 {
            let body = body.replace("NEXT", &format!("s{}", level + 1));
            text.push_str(&format!("(s{level}) {{\n{body}\n}}\n"));
        }
        text.push_str("b.example.org {\nimport s0 x\n}\n");
        let summary = fixture(&text).summary().await;
        assert!(summary.starts_with("a b TooComplex@"), "{summary}");
    }
}

#[tokio::test]
async fn sites_that_double_with_each_snippet_end_and_leave_the_others() {
    let mut text = "(s0) {\nb.example.org {\n}\n}\n".to_owned();
    for level in 1..=22 {
        let import = format!("import s{}\n", level - 1);
        text.push_str(&format!("(s{level}) {{\n{import}{import}}}\n"));
    }
    text.push_str("a.example.org {\n}\nimport s22\nc.example.org {\n}\n");
    let fixture = fixture(&text);
    let summary = fixture.summary().await;
    assert!(summary.starts_with("a b c TooComplex@"), "{summary}");
    assert!(fixture.search().await.sites.len() < 50_000);
}

#[tokio::test]
async fn files_that_all_import_each_other_end_and_give_their_sites() {
    let fixture = fixture("import *.caddy\n");
    for name in 'a'..='j' {
        let text = format!("import *.caddy\n{name}.example.org {{\n}}\n");
        fixture.write(&format!("{name}.caddy"), &text);
    }
    let summary = fixture.summary().await;
    assert!(summary.starts_with("a b c d e f g h i j "), "{summary}");
    assert!(summary.contains("TooComplex@"), "{summary}");
}

#[tokio::test]
async fn thousands_of_short_lines_can_import_a_long_snippet() {
    let options = "header X-Name value\n".repeat(100);
    let imports: Vec<_> = (0..2_000)
        .map(|number| format!("import site n{number}"))
        .collect();
    let imports = imports.join("\n");
    let text = format!("(site) {{\n{{args[0]}}.example.org {{\n{options}}}\n}}\n{imports}\n");
    let search = fixture(&text).search().await;
    assert_eq!((search.name_count, search.omissions.len()), (2_000, 0));
}

#[tokio::test]
async fn a_name_that_is_localhost_only_by_default_is_listed() {
    let text = "a.{$DOMAIN:localhost} {\nreverse_proxy {$BACKEND:localhost}\n}\n";
    assert_eq!(
        fixture(text).summary().await,
        "LocalDefault(\"DOMAIN\")@Caddyfile:1"
    );
}

#[test]
fn a_mistake_is_reported_with_its_line() {
    let nested = "a {\n".repeat(33);
    let long = format!("\n{}", "a ".repeat(400_001));
    for (text, kind, line) in [
        ("\na {\nb\n", SyntaxErrorKind::UnclosedBlock, 2),
        ("a.example.org{\n}", SyntaxErrorKind::ExtraBrace, 2),
        ("a {\nb \"c\n}", SyntaxErrorKind::UnclosedQuote, 2),
        ("a {\nb <<END\n}", SyntaxErrorKind::UnclosedQuote, 2),
        ("a {\n}\n# b\0\0\0", SyntaxErrorKind::Zeros, 3),
        ("\0\0\0\0", SyntaxErrorKind::Zeros, 1),
        (&nested, SyntaxErrorKind::TooDeep, 33),
        (&long, SyntaxErrorKind::TooManyWords, 2),
    ] {
        let (_, error) = CaddyFile::parse(text.as_bytes(), &EnvVariables::new());
        assert_eq!(error, Some(kind.at(line)), "{text:.40}");
    }
}

fn fixture(caddyfile: &str) -> ProxyFixture {
    ProxyFixture::new(&[("Caddyfile", caddyfile)])
}
