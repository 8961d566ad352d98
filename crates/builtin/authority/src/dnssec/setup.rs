//! The syntax and settings of the `dnssec` directive. Key files are not read here.

use std::path::PathBuf;

use portolan_corefile::diagnostic::{ConfigError, IgnoredDirectiveExtent};
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;
use portolan_corefile::zone::list;
use portolan_proto::Name;

/// The syntax of the `dnssec` directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("dnssec [ZONES...]")
    .arguments(&[ArgumentSyntax::words("zones")])
    .properties(&[
        PropertySyntax::choice("key file KEY..."),
        PropertySyntax::tables(
            "pem_key FILE ALGORITHM",
            &[
                ArgumentSyntax::word("file"),
                ArgumentSyntax::word("algorithm"),
            ],
        ),
        PropertySyntax::word("denial nsec|compact"),
        PropertySyntax::flag("cds"),
        PropertySyntax::word("cache_capacity CAPACITY"),
    ]);

/// The settings of the `dnssec` directive: the zones to sign, their keys and the kind of denial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnssecSettings {
    /// Zones at or below these names are signed. Defaults to the block's zones.
    pub zones: Vec<Name>,
    /// The signing keys. Never empty.
    pub keys: Vec<Located<DnssecKey>>,
    /// Whether to use compact denial of existence (RFC 9824). By default, nonexistence is proved
    /// from the NSEC chain.
    pub is_compact: bool,
    /// Whether CDS and CDNSKEY records are published. Default no.
    pub has_cds: bool,
    /// The number of signatures cached in addition to one per record. Default 10000.
    pub cache_capacity: u32,
}

/// The location and format of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DnssecKey {
    /// The file of `pem_key`, or the path of BIND's two files without `.key` and `.private`.
    pub path: PathBuf,
    /// The DNSSEC algorithm number of `pem_key`, or `None` for a pair of BIND's files.
    pub pem_algorithm: Option<u8>,
}

/// The mnemonics and numbers of the algorithms that can sign.
const ALGORITHMS: [(&str, u8); 5] = [
    ("RSASHA256", 8),
    ("RSASHA512", 10),
    ("ECDSAP256SHA256", 13),
    ("ECDSAP384SHA384", 14),
    ("ED25519", 15),
];

impl DnssecKey {
    /// Returns the number of an algorithm that is given by mnemonic or number, if it can sign.
    pub fn algorithm(text: &str) -> Option<u8> {
        let is_named = |(name, number): &(&str, u8)| {
            text.eq_ignore_ascii_case(name) || text.parse() == Ok(*number)
        };
        ALGORITHMS
            .into_iter()
            .find(is_named)
            .map(|(_, number)| number)
    }
}

impl DnssecSettings {
    /// Returns whether the zone at `apex` is signed.
    pub fn covers(&self, apex: &Name) -> bool {
        self.zones.iter().any(|zone| apex.is_within(zone))
    }
}

/// Returns a one-line description of the `dnssec` directive's effect on queries.
pub fn note(dnssec: &DnssecSettings) -> String {
    format!("signs the zones within {}", list(&dnssec.zones))
}

/// Parses the `dnssec` directive of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<DnssecSettings>> {
    let directive = scope.once(written)?;
    let words = &mut ArgumentCursor::arguments(scope.plugin, directive);
    let tokens = words.rest();
    let zones = scope.zones_or_own(words, tokens);
    let mut dnssec = DnssecSettings {
        zones: scope.sink.ok_or_record(zones).unwrap_or_default(),
        keys: Vec::new(),
        is_compact: false,
        has_cds: false,
        cache_capacity: 10_000,
    };
    let mut has_keys = false;
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "key" => {
                has_keys = true;
                read_keys(words, scope, &mut dnssec.keys)?;
            }
            "pem_key" => {
                has_keys = true;
                dnssec.keys.push(read_pem_key(words, scope)?);
            }
            "denial" => {
                dnssec.is_compact = match words.expect()?.text.as_str() {
                    "nsec" => false,
                    "compact" => true,
                    _ => return Err(words.error("write 'denial nsec' or 'denial compact'")),
                };
            }
            "cds" => dnssec.has_cds = true,
            "cache_capacity" => {
                let token = words.expect()?;
                dnssec.cache_capacity = scope.clamp(token, words.integer_of(token)?, 0..=u32::MAX);
            }
            _ => return Err(words.unknown_property()),
        }
        Ok(())
    });
    if !has_keys {
        let message = "'dnssec' has no key, so it signs nothing, and it never validates: remove \
                       it, or make a key with 'dnssec-keygen -a 13 -f KSK ZONE' and write \
                       'key file KEY' into its braces";
        scope.warn_ignored(&directive.name, IgnoredDirectiveExtent::Whole, message);
        return None;
    }
    Some(Located::new(dnssec, &directive.name.position))
}

/// Parses `file KEY...`. A key may be named by either of its files, or by both.
fn read_keys(
    words: &mut ArgumentCursor<'_>,
    scope: &DirectiveParseContext<'_>,
    keys: &mut Vec<Located<DnssecKey>>,
) -> Result<(), ConfigError> {
    if words.expect()?.text != "file" {
        return Err(words.error("keys are read from files: write 'key file KEY'"));
    }
    for token in words.expect_rest()? {
        let text = token.text.as_str();
        let stem = text
            .strip_suffix(".key")
            .or_else(|| text.strip_suffix(".private"));
        let key = DnssecKey {
            path: scope.path(stem.unwrap_or(text)),
            pem_algorithm: None,
        };
        if keys.iter().all(|it| it.value != key) {
            keys.push(Located::new(key, &token.position));
        }
    }
    Ok(())
}

/// Parses `FILE ALGORITHM`.
fn read_pem_key(
    words: &mut ArgumentCursor<'_>,
    scope: &DirectiveParseContext<'_>,
) -> Result<Located<DnssecKey>, ConfigError> {
    let file = words.expect()?;
    let name = words.expect()?;
    let algorithm = DnssecKey::algorithm(&name.text).ok_or_else(|| {
        let names = ALGORITHMS.map(|(name, _)| name).join(", ");
        words.error_at(
            name,
            format!(
                "'{}' is not a supported algorithm: write one of {names}",
                name.text
            ),
        )
    })?;
    let key = DnssecKey {
        path: scope.path(&file.text),
        pem_algorithm: Some(algorithm),
    };
    Ok(Located::new(key, &file.position))
}
