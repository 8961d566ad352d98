//! The benchmark's names, in the file formats of the different servers.

use std::fmt::Write as _;
use std::net::Ipv4Addr;

/// The zone of all names.
pub(crate) const ZONE: &str = "bench.example.org";

/// The address of the wildcard record.
pub(crate) const WILDCARD_ADDRESS: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 1);

/// An alias of the first host.
pub(crate) const ALIAS: &str = "alias.bench.example.org";

/// A name with four addresses, of which the wildcard's is one.
pub(crate) const BALANCED: &str = "balanced.bench.example.org";

/// The name of a container.
pub(crate) const CONTAINER: &str = "web.home.arpa";

/// The number of names on the block list of the home set-up.
pub(crate) const HOME_LIST_NAMES: u32 = 100_000;

/// A numbered set of equally long host names, each with one address.
pub(crate) struct NameSet {
    count: u32,
}

impl NameSet {
    pub(crate) fn new(count: u32) -> Self {
        Self { count }
    }

    pub(crate) fn count(&self) -> u32 {
        self.count
    }

    /// Returns one of the names and its address.
    pub(crate) fn sample(&self) -> (String, Ipv4Addr) {
        let number = self.count / 2;
        (owner(number), address(number))
    }

    /// Formats the names as a hosts file.
    pub(crate) fn hosts(&self) -> String {
        self.lines(|text, number| writeln!(text, "{} {}", address(number), owner(number)))
    }

    /// Formats the names as a zone file, with a wildcard, [`ALIAS`] and [`BALANCED`].
    pub(crate) fn zone(&self) -> String {
        let head = format!(
            "$ORIGIN {ZONE}.\n$TTL 3600\n\
             @ SOA ns hostmaster 1 7200 1800 86400 60\n@ NS ns\nns A 127.0.0.1\n\
             *.wild A {WILDCARD_ADDRESS}\nalias CNAME host0000000\n\
             balanced A {WILDCARD_ADDRESS}\n A 192.0.2.2\n A 192.0.2.3\n A 192.0.2.4\n"
        );
        head + &self
            .lines(|text, number| writeln!(text, "{}. A {}", owner(number), address(number)))
    }

    /// Formats the names as Unbound `local-data` lines.
    pub(crate) fn local_data(&self) -> String {
        self.lines(|text, number| {
            let owner = owner(number);
            let address = address(number);
            writeln!(text, "local-data: \"{owner}. 60 A {address}\"")
        })
    }

    /// Formats the names as requests of `etcdctl txn`, with keys and values like those of
    /// external-dns.
    pub(crate) fn etcd_requests(&self) -> String {
        self.lines(|text, number| {
            let path = owner(number).rsplit('.').collect::<Vec<_>>().join("/");
            let value = format!(
                r#"{{"host":"{}","ttl":60,"targetstrip":1}}"#,
                address(number)
            );
            writeln!(text, "put /skydns/{path}/{number:08x} {value:?}")
        })
    }

    /// Calls `line` for each name and returns the text that it wrote.
    fn lines(&self, line: impl Fn(&mut String, u32) -> std::fmt::Result) -> String {
        let mut text = String::new();
        for number in 0..self.count {
            line(&mut text, number).expect("a string takes all");
        }
        text
    }
}

/// Returns a name below the wildcard that is unique to `round` and `number`.
pub(crate) fn below_wildcard(round: u32, number: u32) -> String {
    format!("r{round:04}x{number:07}.wild.{ZONE}")
}

/// Writes one of `count` names in wire format. Consecutive numbers give names that are far apart in
/// the files, and each name occurs once before any repeats.
pub(crate) fn write_known(octets: &mut Vec<u8>, number: u32, count: u32) {
    write_wire(octets, &owner(spread(number, count)));
}

/// Writes a name below the wildcard in wire format.
pub(crate) fn write_unknown(octets: &mut Vec<u8>, round: u32, number: u32) {
    write_wire(octets, &below_wildcard(round, number));
}

/// Writes a name in wire format that is in the zone but does not exist.
pub(crate) fn write_absent(octets: &mut Vec<u8>, number: u32, count: u32) {
    write_wire(octets, &format!("host{:07}x.{ZONE}", spread(number, count)));
}

/// Writes one of the first `count` names of the block list in wire format.
pub(crate) fn write_listed(octets: &mut Vec<u8>, number: u32, count: u32) {
    write_wire(octets, &listed(spread(number, count)));
}

/// Writes a name of a household's mix in wire format, in which there are `count` known names.
pub(crate) fn write_mixed(octets: &mut Vec<u8>, number: u32, count: u32) {
    match number % 10 {
        0 => write_wire(octets, CONTAINER),
        1 | 2 => write_listed(octets, number, HOME_LIST_NAMES),
        _ => write_known(octets, number, count),
    }
}

/// Returns whether `response` ends with its only answer, and that answer is the address of the host
/// in the question.
pub(crate) fn has_own_address(response: &[u8]) -> bool {
    // The digits of the host's number follow the header, the length of the label and `host`.
    let number = response
        .get(17..24)
        .and_then(|digits| str::from_utf8(digits).ok())
        .and_then(|digits| digits.parse().ok());
    response.get(6..12) == Some(&[0, 1, 0, 0, 0, 0])
        && number.is_some_and(|number| response.ends_with(&address(number).octets()))
}

/// Returns name `number` of the block list. The names are pronounceable, share few prefixes and
/// are about as long as those of public lists. Queries for them never leave the machine.
pub(crate) fn listed(number: u32) -> String {
    // This hash, from SplitMix64, makes consecutive numbers look unrelated. It runs for each query.
    let mut bits = (u64::from(number) + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    bits = (bits ^ bits >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ bits >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
    let mut choose = |count: usize| {
        let choice = bits % count as u64;
        bits /= count as u64;
        usize::try_from(choice).unwrap_or(0)
    };
    let mut name = ["", "", "", "", "ads.", "cdn.", "www.", "metrics."][choose(8)].to_owned();
    let suffix = [".com", ".com", ".net", ".org"][choose(4)];
    for _ in 0..5 + choose(3) {
        name.push(char::from(b"bcdfghjklmnpqrstvwxz"[choose(20)]));
        name.push(char::from(b"aeiou"[choose(5)]));
    }
    name + suffix
}

/// Maps consecutive numbers to numbers below `count` that are far apart.
fn spread(number: u32, count: u32) -> u32 {
    // The multiplier is prime, so it is coprime to any round count.
    let spread = u64::from(number) * 1_000_003 % u64::from(count.max(1));
    u32::try_from(spread).unwrap_or(0)
}

/// Writes a name in wire format.
pub(crate) fn write_wire(octets: &mut Vec<u8>, name: &str) {
    for label in name.split('.') {
        octets.push(u8::try_from(label.len()).unwrap_or(0));
        octets.extend_from_slice(label.as_bytes());
    }
    octets.push(0);
}

/// Returns host name `number`.
pub(crate) fn owner(number: u32) -> String {
    format!("host{number:07}.{ZONE}")
}

/// Returns the address of host `number`.
pub(crate) fn address(number: u32) -> Ipv4Addr {
    Ipv4Addr::from(0x0a00_0000 + number)
}
