use std::net::SocketAddr;

use portolan_proto::Query;
use proptest::prelude::any;
use proptest::proptest;

use super::*;

#[test]
fn a_literal_that_can_never_match_gives_a_warning() {
    for (condition, expected, at, what) in [
        ("client_ip() == '10.0.0.0/8'", true, 15, "read as a range"),
        ("client_ip() != '10.0.0.0/8'", false, 15, "read as a range"),
        ("'10.2.0.0/16' == client_ip()", false, 0, "read as a range"),
        ("client_ip() in ['::1', '10.1.0.0/16']", true, 23, "incidr("),
        (
            "server_ip() == 'localhost'",
            false,
            15,
            "server_ip() is never",
        ),
        (
            "client_ip() != '10.1.2.*'",
            true,
            15,
            "client_ip() is never",
        ),
        ("client_ip() not in ['']", true, 20, "client_ip() is never"),
        ("proto() == 'tls'", false, 11, "never 'tls'"),
        ("type() != 'AAA'", true, 10, "never 'AAA'"),
        ("port() == 'dns'", false, 10, "'dns' is not a number"),
    ] {
        let (read, warnings) = Expression::parse_with_warnings(condition).expect(condition);
        assert_eq!(holds(&read), expected, "{condition}");
        let [warning] = warnings.as_slice() else {
            panic!("{condition}: {warnings:?}");
        };
        assert!(warning.what.contains(what), "{condition}: {warning:?}");
        assert_eq!(warning.at, at, "{condition}");
    }
}

#[test]
fn conditions_evaluate_query_properties() {
    for (condition, expected) in [
        ("true", true),
        ("false", false),
        ("incidr(client_ip(), '10.1.0.0/16')", true),
        ("incidr(client_ip(), '10.1.2.3')", true),
        ("incidr(client_ip(), \"10.2.0.0/16\")", false),
        ("incidr(client_ip(), 'fd00::/8')", false),
        ("incidr(server_ip(), '10.0.0.0/24')", true),
        ("client_ip() == '10.1.2.3'", true),
        ("client_ip() in ['10.1.2.4', '::ffff:10.1.2.3']", true),
        ("server_ip() != '10.0.0.1'", false),
        ("name() == 'cam7.example.org.'", true),
        // Unlike in CoreDNS, the literal is normalized.
        ("name() == 'CAM7.example.org'", true),
        ("name() matches '^cam[0-9]+\\\\.'", true),
        ("name() matches '^cam[0-9]+\\.'", true),
        ("name() matches `^cam\\.`", false),
        ("name() not matches '^tv'", true),
        ("name() startsWith 'cam' and name() endsWith '.org.'", true),
        ("name() contains 'tv'", false),
        ("type() == 'AAAA'", true),
        ("type() == 'aaaa'", true),
        ("type() in ['A', 'AAAA']", true),
        ("type() not in ['MX', 'TXT', 'SRV']", true),
        ("type() in []", false),
        ("type() in ['CERT', 'TYPE28',]", true),
        ("client_ip() == '[::ffff:10.1.2.3]'", true),
        ("name() matches `^[\\w-.]+$`", true),
        ("class() == 'IN'", true),
        ("proto() == 'udp' && type() == 'A'", false),
        ("proto() == 'tcp' || type() == 'AAAA'", true),
        (
            "port() == 5000 and port() == '5000' and port() > 1024",
            true,
        ),
        ("server_port() == '53'", true),
        ("do()", true),
        ("!do()", false),
        ("not do() == false", true),
        ("do() == (type() == 'AAAA')", true),
        ("do() != true", false),
        ("bufsize() > 1000 and bufsize() <= 1232", true),
        ("size() == 45 && id() == 7 && opcode() == 0", true),
        // `&&` binds tighter than `||`.
        ("true || true && false", true),
        ("(true || true) && false", false),
        ("!(true || false)", false),
    ] {
        let read =
            Expression::parse(condition).unwrap_or_else(|error| panic!("{condition}: {error}"));
        assert_eq!(holds(&read), expected, "{condition}");
    }
}

#[test]
fn errors_have_a_position_and_a_remedy() {
    for (condition, at, what) in [
        ("", 0, "a condition is expected here"),
        ("true &&", 7, "a condition is expected here"),
        ("true true", 5, "'true' is unexpected here"),
        ("metadata('x') == 'y'", 0, "'metadata' is not supported"),
        ("type() == A", 10, "a string needs quotes: 'A'"),
        ("size() + 1 > 3", 7, "'+' is not supported"),
        ("type == 'A'", 0, "write type()"),
        ("type('A')", 5, "type() takes no arguments"),
        ("type()", 0, "is not a condition"),
        ("!type() == 'A'", 0, "write !(...) around the comparison"),
        ("type() == 7", 7, "cannot be compared"),
        ("port() < 'dns'", 9, "'dns' is not a valid number"),
        ("type() in 'A'", 10, "a list is expected here"),
        ("type() not 'A'", 11, "'in', 'matches'"),
        ("name() matches '('", 15, "error parsing regexp"),
        ("name() matches name()", 15, "a quoted string is expected"),
        (
            "incidr('10.0.0.0/8', client_ip())",
            7,
            "client_ip() or server_ip()",
        ),
        (
            "incidr(client_ip())",
            0,
            "write incidr(client_ip(), '192.0.2.0/24')",
        ),
        (
            "incidr(client_ip(), '10.0.0')",
            20,
            "'10.0.0' is not an address range",
        ),
        ("name() == 'x", 10, "never closed"),
        ("(true", 5, "')' is expected here"),
        ("1.5 > 1", 0, "'1.5' is not a valid number"),
        ("true & false", 5, "'&' is not supported"),
    ] {
        let error = Expression::parse(condition).expect_err(condition);
        assert!(error.what.contains(what), "{condition}: {error}");
        assert_eq!(error.at, at, "{condition}: {error}");
    }
}

#[test]
fn ranges_in_mapped_form_match_ipv4_clients() {
    for condition in [
        "incidr(client_ip(), '::ffff:10.0.0.0/104')",
        "client_ip() == '::ffff:10.0.0.0/104'",
    ] {
        assert!(holds(&Expression::parse(condition).unwrap()), "{condition}");
    }
}

#[test]
fn depth_is_bounded_and_length_is_not() {
    for open in ["(", "!", "[", "not ", "incidr("] {
        let error = Expression::parse(&open.repeat(100_000)).unwrap_err();
        assert!(error.what.contains("nested conditions"), "{error}");
    }
    let long = vec!["true"; 100_000].join(" && ");
    assert!(holds(&Expression::parse(&long).unwrap()));
}

proptest! {
    #[test]
    fn no_text_panics(text in any::<String>()) {
        let _ = Expression::parse(&text);
    }

    #[test]
    fn no_token_sequence_panics(words in proptest::collection::vec(0..WORDS.len(), 0..12)) {
        let words: Vec<&str> = words.into_iter().map(|word| WORDS[word]).collect();
        if let Ok(condition) = Expression::parse(&words.join(" ")) {
            holds(&condition);
        }
    }
}

/// Tokens from which random expressions are built.
const WORDS: [&str; 16] = [
    "true", "not", "!", "(", ")", "[", "]", ",", "==", "in", "&&", "type()", "'A'", "7", "port()",
    "matches",
];

/// Evaluates a condition for an AAAA query over UDP.
fn holds(condition: &Expression) -> bool {
    let mut message = b"\0\x07\x01\0\0\x01\0\0\0\0\0\x01".to_vec();
    message.extend(b"\x04Cam7\x07example\x03org\0\0\x1c\0\x01");
    // OPT: 1232 octets, DO.
    message.extend(b"\0\0\x29\x04\xd0\0\0\x80\0\0\0");
    let address = |text: &str| text.parse::<SocketAddr>().unwrap();
    let query = Query::read(&message).unwrap();
    condition.holds(&ExpressionInput {
        query: &query,
        client: address("10.1.2.3:5000"),
        server: address("[::ffff:10.0.0.1]:53"),
        is_tcp: false,
    })
}

#[test]
fn client_networks_are_found_only_where_they_are_required() {
    let one = "incidr(client_ip(), '10.1.0.0/16')";
    let two = "client_ip() == '192.0.2.7'";
    for (text, expected) in [
        (format!("{one} && type() == 'A'"), Some("[10.1.0.0/16]")),
        (
            format!("{one} || {two}"),
            Some("[10.1.0.0/16, 192.0.2.7/32]"),
        ),
        (format!("{one} || type() == 'A'"), None),
        (format!("!{one}"), None),
        ("incidr(server_ip(), '10.1.0.0/16')".to_owned(), None),
    ] {
        let networks = Expression::parse(&text)
            .unwrap()
            .client_networks()
            .map(|networks| format!("{networks:?}"));
        assert_eq!(networks.as_deref(), expected, "{text}");
    }
}
