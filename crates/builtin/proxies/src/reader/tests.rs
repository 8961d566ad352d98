use std::fs;

use super::*;
use crate::fixture::{ProxyFixture, names};

const NGINX_A: &str = "server { server_name a.example.org; }\n";
const NGINX_B: &str = "server { server_name b.example.org; }\n";
const NGINX_OFF: &str = "server { server_name off.example.org; }\n";
const CADDY_A: &str = "a.example.org {\n}\n";
const TRAEFIK_A: &str = "http:\n  routers:\n    a:\n      rule: Host(`a.example.org`)\n";

const MISSING: &str =
    "file_missing: /proxy does not exist, or the proxy's main file in it is gone.";

/// A file that raises a problem if it is read.
const NOT_READ: &str = "} {{ [\n";

#[tokio::test]
async fn each_layout_is_recognized_and_no_other_file_is_read() {
    let swag = "http { include /etc/nginx/http.d/*.conf; include /config/nginx/sites/*.conf; }\n";
    let layouts: [&[(&str, &str)]; 12] = [
        &[
            ("templates/a.conf.template", NGINX_A),
            (".env.template", NOT_READ),
        ],
        &[
            ("Caddyfile", CADDY_A),
            ("compose.yml", NOT_READ),
            ("b.conf", NOT_READ),
        ],
        &[("conf/Caddyfile", CADDY_A), ("data/key.pem", NOT_READ)],
        &[("a.caddy", CADDY_A), ("b.caddy.bak", NOT_READ)],
        &[("a.conf", NGINX_A), ("b.conf.disabled", NOT_READ)],
        &[("conf.d/a.conf", NGINX_A), ("certs/key.pem", NOT_READ)],
        &[
            ("sites-enabled/a", NGINX_A),
            ("sites-available/b", NOT_READ),
        ],
        &[
            ("proxy_host/1.conf", NGINX_A),
            ("proxy_host/2.conf.err", NOT_READ),
            ("temp/3.conf", NOT_READ),
        ],
        &[
            ("data/nginx/proxy_host/1.conf", NGINX_A),
            ("data/keys.json", NOT_READ),
            ("letsencrypt/renewal/1.conf", NOT_READ),
        ],
        &[
            ("nginx/nginx.conf", swag),
            ("nginx/sites/a.conf", NGINX_A),
            ("nginx/sites/b.conf.sample", NOT_READ),
        ],
        &[
            ("dynamic/a.yml", TRAEFIK_A),
            ("acme.json", NOT_READ),
            ("docker-compose.yml", NOT_READ),
        ],
        &[("conf.d/a.yml", TRAEFIK_A)],
    ];
    for files in layouts {
        let fixture = ProxyFixture::new(files);
        let mut reader = fixture.reader();
        assert_eq!(scan(&mut reader).await, "a", "{files:?}");
        assert_eq!(fixture.problems(), [""; 0], "{files:?}");
    }
}

#[tokio::test]
async fn a_file_is_recognized_by_its_name_unless_the_proxy_is_given() {
    for (file, text, proxy) in [
        ("Caddyfile.prod", CADDY_A, None),
        ("main[1].conf", NGINX_A, None),
        ("sites-available/a", NGINX_A, None),
        ("a.YAML", TRAEFIK_A, None),
        ("a.conf", CADDY_A, Some(Proxy::Caddy)),
        ("sites", NGINX_A, Some(Proxy::Nginx)),
    ] {
        let mut fixture = ProxyFixture::new(&[(file, text)]);
        fixture.settings.paths = vec![fixture.path(file)];
        fixture.settings.proxy = proxy;
        assert_eq!(fixture.summary().await, "a", "{file}");
    }
}

#[tokio::test]
async fn absolute_includes_and_links_work_in_a_directory_that_has_moved() {
    for home in ["/etc/nginx", "/opt/no/such/home", "SCRATCH/proxy"] {
        let fixture = ProxyFixture::new(&[
            (
                "nginx.conf",
                &format!("http {{ include {home}/sites-enabled/*; }}"),
            ),
            ("sites-enabled/a", &format!("-> {home}/sites-available/a")),
            ("sites-enabled/b", "-> ../sites-available/b"),
            ("sites-enabled/dangling", "-> ../sites-available/gone"),
            ("sites-enabled/loop", "-> loop"),
            ("sites-available/a", NGINX_A),
            ("sites-available/b", NGINX_B),
            ("sites-available/off", NGINX_OFF),
        ]);
        assert_eq!(fixture.summary().await, "a b", "{home}");
    }
}

#[tokio::test]
async fn the_directory_of_sites_alone_can_include_its_subdirectories() {
    let mut fixture = ProxyFixture::new(&[
        (
            "conf.d/main.conf",
            "include /etc/nginx/conf.d/a/*; include conf.d/b/*;",
        ),
        ("conf.d/a/site", NGINX_A),
        ("conf.d/b/site", NGINX_B),
    ]);
    fixture.settings.paths = vec![fixture.path("conf.d")];
    assert_eq!(fixture.summary().await, "a b");
}

#[tokio::test]
async fn a_broken_version_of_a_config_map_keeps_the_names() {
    let fixture = ProxyFixture::new(&[
        ("Caddyfile", "import sites/*\n"),
        ("sites", "-> ..data/sites"),
        ("..data", "-> ..v1"),
        ("..v1/sites/a", CADDY_A),
        ("..v2/sites/a", "}\n"),
    ]);
    let mut reader = fixture.reader();
    scan(&mut reader).await;
    fs::remove_file(fixture.path("..data")).unwrap();
    fixture.write("..data", "-> ..v2");
    assert!(reader.scan().await.unwrap().is_none());
    assert_eq!(reader.broken().len(), 1);
}

#[tokio::test]
async fn neither_includes_nor_links_lead_out_of_the_given_paths() {
    let main = "include SCRATCH/other/sites/*;\ninclude ../other/sites/b;\ninclude sites/*;\ninclude link/*;\n\
                server { server_name a.example.org; include ../other/sites/b; }";
    let mut fixture = ProxyFixture::new(&[
        ("nginx.conf", main),
        ("sites/b", "-> SCRATCH/other/sites/b"),
        ("link", "-> ../other/sites"),
        ("../other/sites/b", NGINX_B),
    ]);
    assert_eq!(
        fixture.summary().await,
        "a Include(Outside)@nginx.conf:1 Include(Outside)@nginx.conf:2 Include(Outside)@nginx.conf:3 \
         Include(Outside)@nginx.conf:4 OutsideOfNamedSite@nginx.conf:5"
    );
    fixture.settings.paths.push(fixture.path("../other"));
    assert_eq!(fixture.summary().await, "a b");
}

#[tokio::test]
async fn a_path_that_is_too_narrow_is_reported_as_such() {
    for (path, text, expected) in [
        (
            "sites-enabled/a",
            "-> /etc/nginx/sites-available/a",
            "Include(Outside)@sites-enabled/*",
        ),
        (
            "Caddyfile",
            "import sites/*\n",
            "Include(Outside)@Caddyfile:1",
        ),
    ] {
        let mut fixture = ProxyFixture::new(&[(path, text)]);
        fixture.settings.paths = vec![fixture.path(path.trim_end_matches("/a"))];
        assert_eq!(fixture.summary().await, expected);
    }
}

#[tokio::test]
async fn a_broken_file_keeps_its_names_while_the_others_change() {
    let fixture = ProxyFixture::new(&[("a.conf", NGINX_A)]);
    let mut reader = fixture.reader();
    scan(&mut reader).await;
    fixture.write("a.conf", "\nserver { server_name off.example.org;\n");
    fixture.write("b.conf", NGINX_B);
    assert_eq!(scan(&mut reader).await, "a b");
    assert_eq!(
        fixture.problems(),
        ["bad_proxy_file: a.conf:2 has a mistake: this '{' is never closed."]
    );

    fixture.write("a.conf", NGINX_OFF);
    assert_eq!(scan(&mut reader).await, "b off");
    assert_eq!(fixture.problems(), [""; 0]);
}

#[tokio::test]
async fn a_file_that_is_broken_at_the_start_gives_the_names_before_its_mistake() {
    for (file, text) in [
        ("Caddyfile", format!("{CADDY_A}b.example.org \"")),
        ("a.conf", format!("{NGINX_A}server {{ server_name b.exa")),
    ] {
        assert_eq!(ProxyFixture::new(&[(file, &text)]).summary().await, "a");
    }
}

#[tokio::test]
async fn a_path_that_is_missing_keeps_its_names_and_is_reported() {
    let fixture = ProxyFixture::new(&[("Caddyfile", CADDY_A)]);
    let mut reader = fixture.reader();
    scan(&mut reader).await;
    fs::rename(fixture.path(""), fixture.path("../away")).unwrap();
    assert!(reader.scan().await.unwrap().is_none());
    assert_eq!(names(&reader.tree.search().sites), ["a"]);
    assert_eq!(fixture.problems(), [MISSING]);
}

#[tokio::test]
async fn a_router_is_known_to_lack_tls_only_at_a_usual_entry_point_for_http() {
    for (options, expected) in [
        ("entryPoints: [web]", Some(false)),
        ("entryPoints: [web, websecure]", Some(true)),
        ("entryPoints: [main], tls: {}", Some(true)),
        ("entryPoints: [web, main]", None),
        ("service: a", None),
    ] {
        let text =
            format!("http:\n  routers:\n    a: {{rule: Host(`a.example.org`), {options}}}\n");
        let sites = ProxyFixture::new(&[("a.yml", &text)]).search().await.sites;
        let source = crate::words::source_of(&sites[0]);
        assert_eq!(source.facts().is_https(), expected, "{options}");
    }
}

#[tokio::test]
async fn a_wildcard_of_traefik_has_its_depth_and_needs_a_service() {
    let text = "http:\n  routers:\n    \
                one: {rule: Host(`*.one.example.org`)}\n    \
                any: {rule: Host(`**.any.example.org`)}\n    \
                idle: {rule: Host(`*.example.org`) || Host(`a.example.org`), service: noop@internal}\n";
    let fixture = ProxyFixture::new(&[("a.yml", text)]);
    assert_eq!(fixture.summary().await, "*.any *.one a");
    let sites = fixture.search().await.sites;
    assert!(sites[0].is_narrow_wildcard() && !sites[1].is_narrow_wildcard());
    assert_eq!(sites[1].place.line, Some(4));
}

#[tokio::test]
async fn the_static_file_of_traefik_raises_no_problem() {
    let main =
        "providers:\n  docker:\n    defaultRule: 'Host(`{{ normalize .Name }}.example.org`)'\n";
    let fixture = ProxyFixture::new(&[("traefik.yml", main), ("a.yml", TRAEFIK_A)]);
    let mut reader = fixture.reader();
    assert_eq!(scan(&mut reader).await, "a");
    assert_eq!(fixture.problems(), [""; 0]);
}

#[tokio::test]
async fn no_other_file_is_opened_while_the_main_file_is_away() {
    let fixture = ProxyFixture::new(&[
        ("Caddyfile", CADDY_A),
        ("secrets.yml", NOT_READ),
        ("b.conf", NOT_READ),
    ]);
    let mut reader = fixture.reader();
    scan(&mut reader).await;
    fs::rename(fixture.path("Caddyfile"), fixture.path("Caddyfile~")).unwrap();
    assert!(reader.scan().await.unwrap().is_none());
    assert_eq!(fixture.problems(), [MISSING]);
}

#[tokio::test]
async fn a_wildcard_site_gives_no_wildcard_while_its_only_import_is_being_saved() {
    let fixture = ProxyFixture::new(&[
        ("Caddyfile", "*.example.org {\nimport apps/*\n}\n"),
        ("apps/a", "@a host a.example.org\nabort @a\n"),
    ]);
    let mut reader = fixture.reader();
    assert_eq!(scan(&mut reader).await, "a");
    fs::remove_file(fixture.path("apps/a")).unwrap();
    assert!(reader.scan().await.unwrap().is_none());
}

#[tokio::test]
async fn a_stray_file_does_not_withdraw_the_names_of_traefik() {
    let fixture = ProxyFixture::new(&[("a.yml", TRAEFIK_A)]);
    let mut reader = fixture.reader();
    assert_eq!(scan(&mut reader).await, "a");
    fixture.write("logrotate.conf", NOT_READ);
    assert!(reader.scan().await.unwrap().is_none());
    assert_eq!(fixture.problems(), [""; 0]);
}

#[tokio::test]
async fn the_names_return_when_a_stray_main_file_is_removed() {
    let fixture = ProxyFixture::new(&[("conf.d/a.conf", NGINX_A), ("Caddyfile", "# Nothing.\n")]);
    let mut reader = fixture.reader();
    assert_eq!(scan(&mut reader).await, "");
    fs::remove_file(fixture.path("Caddyfile")).unwrap();
    assert_eq!(scan(&mut reader).await, "a");
}

#[tokio::test]
async fn a_fault_below_one_path_does_not_hide_that_another_has_no_site() {
    let mut fixture = ProxyFixture::new(&[
        ("Caddyfile", ":80\n"),
        ("../proxy2/Caddyfile", "a.{$X} {\n}\n}\n"),
    ]);
    fixture.settings.paths.push(fixture.path("../proxy2"));
    let mut reader = fixture.reader();
    scan(&mut reader).await;
    let problems = fixture.problems();
    assert_eq!(problems.len(), 3, "{problems:?}");
    assert_eq!(problems[1], "no_proxy_sites: /proxy has no site.");
}

#[tokio::test]
async fn a_path_without_sites_is_reported_until_it_has_one() {
    let fixture = ProxyFixture::new(&[("notes.txt", NOT_READ)]);
    let mut reader = fixture.reader();
    scan(&mut reader).await;
    assert_eq!(
        fixture.problems(),
        ["no_proxy_sites: /proxy has no files of nginx, Caddy or Traefik."]
    );
    fixture.write("Caddyfile", ":80 {\n}\n");
    scan(&mut reader).await;
    assert_eq!(fixture.problems(), ["no_proxy_sites: /proxy has no site."]);
    fixture.write("Caddyfile", CADDY_A);
    assert_eq!(scan(&mut reader).await, "a");
    assert_eq!(fixture.problems(), [""; 0]);
}

#[tokio::test]
async fn skipped_names_are_one_problem_for_each_cause_and_quote_no_text() {
    let fixture = ProxyFixture::new(&[
        ("a.conf", "server { server_name a.* /secret\nb.*; }\n"),
        ("b.conf", "server { server_name c.*; }\n"),
    ]);
    let mut reader = fixture.reader();
    scan(&mut reader).await;
    assert_eq!(
        fixture.problems(),
        [
            "skipped_proxy_names: The name at a.conf:1 is skipped, because it ends in '.*' and no domain is set.",
            "skipped_proxy_names: The name at a.conf:1 is skipped, because it is not valid: a character is not allowed in a host name.",
        ]
    );
}

#[tokio::test]
async fn files_saved_on_windows_read_like_clean_ones() {
    let caddy = "# Bücher\nb.example.org, \\\n  a.example.org {\n\trespond <<END\n\t}\n\tEND\n}\n";
    let nginx = "# Bücher\nserver {\n  server_name a.example.org\n    b.example.org;\n}\n";
    for (file, text) in [("Caddyfile", caddy), ("nginx.conf", nginx)] {
        let text = text.replace('\n', "\r\n");
        let marked = format!("\u{feff}{text}");
        let utf16 = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let latin1 = text
            .chars()
            .map(|character| u8::try_from(character).unwrap())
            .collect();
        for content in [marked.into_bytes(), utf16, latin1] {
            let fixture = ProxyFixture::new(&[(file, "")]);
            fs::write(fixture.path(file), content).unwrap();
            assert_eq!(fixture.summary().await, "a b", "{file}");
        }
    }
}

#[tokio::test]
async fn a_name_of_traefik_has_its_line_and_scheme() {
    let yaml = "# a.example.org\nhttp:\n  routers:\n    a:\n      rule: Host(`a.example.org`)\n      tls: {}\n    b:\n      rule: Host(`b.{{ env \"D\" }}`)\n";
    let toml =
        "\n[http.routers.c]\nrule = 'Host(`c.{{ env \"D\" }}`)'\nentryPoints = ['websecure']\n";
    let mut fixture = ProxyFixture::new(&[
        ("a.yml", yaml),
        ("c.toml", toml),
        ("../env", "D=example.org\n"),
    ]);
    fixture.settings.env_files = vec![fixture.path("../env")];
    let sites = fixture.search().await.sites;
    let found: Vec<_> = sites
        .iter()
        .map(|site| (site.place.line.unwrap(), site.service.port.unwrap().number))
        .collect();
    assert_eq!(found, [(5, 443), (7, 80), (2, 443)]);
}

#[tokio::test]
async fn a_rule_of_traefik_for_localhost_or_an_address_gives_no_name() {
    let others = "org`) || Host(`localhost`) || Host(`a.localhost`) || Host(`192.0.2.5`)";
    let rule = TRAEFIK_A.replace("org`)", others);
    assert_eq!(ProxyFixture::new(&[("a.yml", &rule)]).summary().await, "a");
}

#[tokio::test]
async fn names_beyond_the_limit_are_skipped() {
    let hosts: Vec<_> = (0..=crate::MAX_NAMES)
        .map(|number| format!("n{number}.x"))
        .collect();
    let text = format!("server {{ server_name {} n0.x; }}", hosts.join(" "));
    let fixture = ProxyFixture::new(&[("a.conf", &text)]);
    let mut reader = fixture.reader();
    let search = reader.scan().await.unwrap().unwrap();
    assert_eq!((search.name_count, search.sites.len()), (100_000, 100_001));
    assert_eq!(
        fixture.problems(),
        ["file_too_large: Some names of a.conf exceed the limit of 100000 names."]
    );
}

/// Scans the files, and returns their names.
async fn scan(reader: &mut ProxyReader) -> String {
    names(&reader.scan().await.unwrap().expect("a change").sites).join(" ")
}
