//! Tests of what a server block of nginx does, and where it listens.

use crate::fixture::ProxyFixture;

#[tokio::test]
async fn a_wildcard_whose_requests_all_end_gives_no_name() {
    for body in [
        "return 301 https://$host$request_uri;",
        "return 444; location / { proxy_pass http://app; }",
        "rewrite ^(.*)$ https://$host$1 permanent;",
        "ssl_reject_handshake on;",
        "listen 443 ssl; ssl_certificate a.pem; include /etc/letsencrypt/options.conf;",
        "deny all;",
        "if ($host = a.example.org) { return 301 https://$host; } return 404;",
        "location / { return 404; }",
        "location / { deny all; }",
        "location /.well-known/acme-challenge/ { root /www; } location / { return 301 https://$host; }",
        "location = /50x.html { root /www; } location /e/ { internal; } location / { return 404; }",
        "include redirect.inc;",
        "location / { include redirect.inc; }",
        "location / { location /a/ { include redirect.inc; } return 404; }",
        "deny all; location / { proxy_pass http://app; }",
        "deny all; allow 192.168.0.0/16;",
        "location / { return 404; } location /e/ { internal; location /e/f/ { } }",
    ] {
        assert_eq!(summary_of(body).await, "a", "{body}");
    }
}

#[tokio::test]
async fn a_wildcard_that_may_serve_a_request_gives_its_name() {
    for body in [
        "root /www;",
        "ssl_certificate a.pem; root /www;",
        "ssl_certificate a.pem; try_files $uri @app; location @app { proxy_pass http://app; }",
        "ssl_certificate a.pem; location / { proxy_pass http://app; }",
        "ssl_certificate a.pem; include unread.inc;",
        "location / { proxy_pass http://app; }",
        "location / { return 404; } location /app/ { proxy_pass http://app; }",
        "location / { return 404; location /app/ { proxy_pass http://app; } }",
        "location /old { return 301 /new; }",
        "if ($scheme = http) { return 301 https://$host; }",
        "rewrite ^/old /new permanent;",
        "allow 192.168.0.0/16; deny all;",
        "location / { include lan.inc; deny all; proxy_pass http://app; }",
        "deny all; location /app/ { allow all; }",
        "include lan.inc; deny all; location / { proxy_pass http://app; }",
        "deny all; satisfy any; auth_basic on;",
        "location / { include missing.inc; }",
        "location / { include loop.inc; }",
        "location / { return 404; } location = /hook { }",
        "location / { return 404; } location = /index.php { fastcgi_pass app:9000; }",
        "if ($lan) { break; } return 403;",
        "error_page 418 = @app; return 418; location @app { proxy_pass http://app; }",
        "location / { content_by_lua_block { ngx.say(1) } }",
    ] {
        assert_eq!(summary_of(body).await, "* a", "{body}");
    }
}

#[tokio::test]
async fn an_include_in_a_location_is_opened_only_if_it_decides_about_a_wildcard() {
    for (name, beside, is_opened) in [
        ("*.example.org", "", true),
        ("*.example.org", "proxy_pass http://app;", false),
        ("a.example.org", "", false),
    ] {
        let text =
            format!("server {{ server_name {name}; location / {{ include part; {beside} }} }}");
        let fixture = ProxyFixture::new(&[("a.conf", &text), ("part", "}")]);
        let mut reader = fixture.reader();
        reader.scan().await.unwrap();
        assert_eq!(!fixture.problems().is_empty(), is_opened, "{text}");
    }
}

#[tokio::test]
async fn a_wildcard_with_a_certificate_serves_the_files_that_it_inherits() {
    let text = "http { server { server_name *.example.org; ssl_certificate a.pem; } root /www; }";
    let fixture = ProxyFixture::new(&[("nginx.conf", text)]);
    assert_eq!(fixture.summary().await, "*");
}

#[tokio::test]
async fn a_server_listens_where_its_directives_say() {
    for (body, expected) in [
        ("", "0.0.0.0:80"),
        ("listen 8080; listen [::]:8080;", "0.0.0.0:8080 [::]:8080"),
        (
            "listen 192.0.2.1:443 ssl; listen 192.0.2.1;",
            "192.0.2.1:80 192.0.2.1:443s",
        ),
        ("listen [fd00::1];", "[fd00::1]:80"),
        ("listen [::]:80 ipv6only=off;", "0.0.0.0:80"),
        ("listen localhost:8443; ssl on;", "127.0.0.1:8443s"),
        ("listen ${PORT};", "unknown"),
        (
            "listen unix:/run/a.sock; listen 81 proxy_protocol;",
            "unknown",
        ),
        (
            "listen 8080; include /elsewhere/tls.conf;",
            "0.0.0.0:8080 unknown",
        ),
    ] {
        let text = format!("server {{ server_name a.example.org; {body} }}");
        let fixture = ProxyFixture::new(&[("a.conf", &text)]);
        assert_eq!(fixture.listeners().await, expected, "{body}");
    }
}

async fn summary_of(body: &str) -> String {
    let text = format!("server {{ server_name a.example.org *.example.org; {body} }}");
    let files = [
        ("a.conf", &*text),
        ("redirect.inc", "return 301 https://$host;"),
        ("loop.inc", "include loop.inc; include loop.inc;"),
    ];
    ProxyFixture::new(&files).summary().await
}
