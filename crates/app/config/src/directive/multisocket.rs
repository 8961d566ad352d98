//! The `multisocket` directive: the number and options of an address's UDP sockets.

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::ArgumentForm;
use portolan_corefile::form::DirectiveForm;
use portolan_corefile::form::PropertyForm;
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveScope;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;

pub(crate) const FORM: DirectiveForm = DirectiveForm::new("multisocket [SOCKETS]")
    .arguments(&[ArgumentForm::word("sockets")])
    .properties(&[
        PropertyForm::word("receive_buffer OCTETS"),
        PropertyForm::word("send_buffer OCTETS"),
        PropertyForm::switch("segmentation on|off"),
    ]);

/// The UDP socket settings for the addresses of a block. If several blocks share an address, the
/// first one with the directive sets them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Multisocket {
    /// The number of sockets, each with its own reader thread: 1 to 1,024. Defaults to one per
    /// available core.
    pub sockets: Option<u16>,
    /// The receive buffer size to request for each socket, in octets. Default 4 MiB.
    pub receive_buffer: Option<u32>,
    /// The send buffer size to request for each socket, in octets. Defaults to the kernel's.
    pub send_buffer: Option<u32>,
    /// Whether the kernel may coalesce received datagrams and segment sent ones (UDP GRO and GSO).
    /// Default on.
    pub segmentation: bool,
}

pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<Multisocket>> {
    let directive = scope.once(written)?;
    let sockets = sockets(&mut ArgumentCursor::arguments(scope.plugin, directive));
    let mut multisocket = Multisocket {
        sockets: scope.sink.ok_or_record(sockets).flatten(),
        receive_buffer: None,
        send_buffer: None,
        segmentation: true,
    };
    scope.properties(directive, |words, _| {
        match words.current().text.as_str() {
            "receive_buffer" => multisocket.receive_buffer = Some(octets(words)?),
            "send_buffer" => multisocket.send_buffer = Some(octets(words)?),
            "segmentation" => multisocket.segmentation = switch(words)?,
            _ => return Err(words.unknown_property()),
        }
        words.end()
    });
    Some(Located::new(multisocket, &directive.name.position))
}

/// Parses `[SOCKETS]`.
fn sockets(words: &mut ArgumentCursor<'_>) -> Result<Option<u16>, ConfigError> {
    let Some(token) = words.take() else {
        return Ok(None);
    };
    let number = words.integer_of(token)?;
    let sockets = u16::try_from(number)
        .ok()
        .filter(|sockets| (1..=MAX_SOCKETS).contains(sockets));
    let Some(sockets) = sockets else {
        let message = format!("number of sockets must be 1 to {MAX_SOCKETS}: {number}");
        return Err(words.error(message));
    };
    words.end()?;
    Ok(Some(sockets))
}

/// Parses a buffer size in octets.
fn octets(words: &mut ArgumentCursor<'_>) -> Result<u32, ConfigError> {
    let property = words.current().text.clone();
    let token = words.expect()?;
    let number = words.integer_of(token)?;
    u32::try_from(number)
        .ok()
        .filter(|octets| (MIN_BUFFER..=MAX_BUFFER).contains(octets))
        .ok_or_else(|| {
            words.error(format!(
                "{property} must be {MIN_BUFFER} to {MAX_BUFFER} bytes: {number}"
            ))
        })
}

/// Parses `on` or `off`.
fn switch(words: &mut ArgumentCursor<'_>) -> Result<bool, ConfigError> {
    let token = words.expect()?;
    match token.text.as_str() {
        "on" => Ok(true),
        "off" => Ok(false),
        other => Err(words.error(format!("segmentation is 'on' or 'off', not '{other}'"))),
    }
}

/// The maximum number of sockets per address, as in CoreDNS.
const MAX_SOCKETS: u16 = 1024;

/// The minimum buffer size in octets, which holds a few datagrams.
const MIN_BUFFER: u32 = 4096;

/// The maximum buffer size in octets, which exceeds any realistic kernel limit.
const MAX_BUFFER: u32 = 1 << 30;
