//! Seeds for queries from clients.

use super::SeedFiles;
use super::wire::{QNAME, header, name, opt, option, pointer, question, record};

pub(crate) fn all() -> SeedFiles {
    [without_opt(), with_opt(), unusual()].concat()
}

/// Queries without EDNS.
fn without_opt() -> SeedFiles {
    let longest = [[b'a'; 63].as_slice(); 3]
        .map(|label| String::from_utf8(label.to_vec()).expect("letters"))
        .join(".")
        + "."
        + &"b".repeat(61);
    let many_labels = ["a"; 127].join(".");
    vec![
        ("a", [query_header(RD), a_question()].concat()),
        (
            "a-of-mixed-case",
            [query_header(RD), question("wEb.ExAmPlE.oRg", 1)].concat(),
        ),
        ("aaaa", [query_header(RD), question(OWNER, 28)].concat()),
        (
            "ptr",
            [query_header(RD), question("7.2.0.192.in-addr.arpa", 12)].concat(),
        ),
        ("any", [query_header(RD), question(OWNER, 255)].concat()),
        ("axfr", [query_header(0), question(OWNER, 252)].concat()),
        (
            "srv-with-underscores",
            [query_header(RD), question("_dns._udp.example.org", 33)].concat(),
        ),
        ("root-ns", [query_header(RD), question("", 2)].concat()),
        (
            "longest-name",
            [query_header(RD), question(&longest, 1)].concat(),
        ),
        (
            "most-labels",
            [query_header(RD), question(&many_labels, 1)].concat(),
        ),
        (
            "chaos",
            [query_header(RD), name("version.bind"), vec![0, 16, 0, 3]].concat(),
        ),
        (
            "ad-and-cd",
            [query_header(RD | 0x0030), a_question()].concat(),
        ),
    ]
}

/// Queries with a valid or malformed OPT record.
fn with_opt() -> SeedFiles {
    let with_opt = |opt: Vec<u8>| [header(RD, [1, 0, 0, 1]), a_question(), opt].concat();
    let cookie = option(10, b"8 octets");
    let subnet = option(8, &[0, 1, 24, 0, 192, 0, 2]);
    let padding = option(12, &[0; 32]);
    vec![
        ("opt", with_opt(opt(1232, 0, 0, &[]))),
        ("opt-do", with_opt(opt(4096, 0, 0x8000, &[]))),
        ("opt-of-little-room", with_opt(opt(0, 0, 0, &[]))),
        ("opt-of-another-version", with_opt(opt(1232, 1, 0, &[]))),
        ("opt-cookie", with_opt(opt(1232, 0, 0, &cookie))),
        ("opt-subnet", with_opt(opt(1232, 0, 0, &subnet))),
        ("opt-padding", with_opt(opt(1232, 0, 0, &padding))),
        ("opt-keepalive", with_opt(opt(1232, 0, 0, &option(11, &[])))),
        (
            "opt-options",
            with_opt(opt(1232, 0, 0x8000, &[cookie, subnet, padding].concat())),
        ),
        (
            "opt-half-an-option",
            with_opt(opt(1232, 0, 0, &[0, 10, 0, 8, 1])),
        ),
        (
            "opt-of-a-pointer",
            with_opt([pointer(28), opt(1232, 0, 0, &[])[1..].to_vec()].concat()),
        ),
        (
            "opt-among-answers",
            [header(RD, [1, 1, 0, 0]), a_question(), opt(1232, 0, 0, &[])].concat(),
        ),
        (
            "two-opts",
            [
                header(RD, [1, 0, 0, 2]),
                a_question(),
                opt(1232, 0, 0, &[]),
                opt(512, 0, 0, &[]),
            ]
            .concat(),
        ),
        (
            "opt-and-tsig",
            [
                header(RD, [1, 0, 0, 2]),
                a_question(),
                opt(1232, 0, 0, &[]),
                tsig(),
            ]
            .concat(),
        ),
    ]
}

/// Malformed queries, and messages that are not standard queries.
fn unusual() -> SeedFiles {
    vec![
        (
            "tsig",
            [header(RD, [1, 0, 0, 1]), a_question(), tsig()].concat(),
        ),
        ("no-question", header(RD, [0, 0, 0, 0])),
        (
            "two-questions",
            [header(RD, [2, 0, 0, 0]), a_question(), question(OWNER, 28)].concat(),
        ),
        (
            "an-answer-in-a-query",
            [
                header(RD, [1, 1, 0, 0]),
                a_question(),
                record(&pointer(QNAME), 1, &[192, 0, 2, 1]),
            ]
            .concat(),
        ),
        (
            "name-of-a-pointer",
            [query_header(RD), pointer(QNAME), vec![0, 1, 0, 1]].concat(),
        ),
        (
            "name-with-a-pointer",
            [
                query_header(RD),
                vec![3],
                b"web".to_vec(),
                pointer(QNAME),
                vec![0, 1, 0, 1],
            ]
            .concat(),
        ),
        (
            "label-of-another-kind",
            [query_header(RD), vec![0x41, 1, 0, 0, 1, 0, 1]].concat(),
        ),
        (
            "name-that-breaks-off",
            [query_header(RD), vec![3, b'w', b'e']].concat(),
        ),
        ("header-that-breaks-off", query_header(RD)[..7].to_vec()),
        (
            "octets-behind",
            [query_header(RD), a_question(), vec![0; 5]].concat(),
        ),
        (
            "response",
            [query_header(RD | 0x8000), a_question()].concat(),
        ),
        (
            "notify",
            [query_header(0x2000), question(OWNER, 6)].concat(),
        ),
        (
            "update",
            [
                header(0x2800, [1, 0, 1, 0]),
                question("example.org", 6),
                record(&name(OWNER), 1, &[192, 0, 2, 1]),
            ]
            .concat(),
        ),
    ]
}

fn a_question() -> Vec<u8> {
    question(OWNER, 1)
}

/// Builds the header of a message with one question.
fn query_header(flags: u16) -> Vec<u8> {
    header(flags, [1, 0, 0, 0])
}

fn tsig() -> Vec<u8> {
    let data = [name("hmac-sha256"), vec![0; 16]].concat();
    record(&name("key.example.org"), 250, &data)
}

const OWNER: &str = "web.example.org";

/// The RD bit of the header flags.
const RD: u16 = 0x0100;
