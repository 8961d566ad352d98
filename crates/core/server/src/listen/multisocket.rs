//! The `multisocket` directive: the number and options of an address's UDP sockets.

use std::num::NonZeroUsize;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::{ArgumentSyntax, DirectiveSyntax, PropertySyntax};
use portolan_corefile::position::Located;
use portolan_corefile::scope::DirectiveParseContext;
use portolan_corefile::token::RawDirective;
use portolan_corefile::words::ArgumentCursor;

/// The syntax of the `multisocket` directive.
pub const FORM: DirectiveSyntax = DirectiveSyntax::new("multisocket [SOCKETS]")
    .arguments(&[ArgumentSyntax::word("sockets")])
    .properties(&[
        PropertySyntax::word("receive_buffer OCTETS"),
        PropertySyntax::word("send_buffer OCTETS"),
        PropertySyntax::switch("segmentation on|off"),
    ]);

/// The UDP socket settings for the addresses of a block. If several blocks share an address, the
/// first one with the directive sets them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SocketOptions {
    /// The number of sockets, each with its own reader thread: 1 to 1,024. `None` stands for
    /// [`default_sockets`], and occurs only without the directive.
    pub count: Option<NonZeroUsize>,
    /// The receive buffer size to request for each socket, in octets. Default 4 MiB.
    pub receive_buffer: Option<usize>,
    /// The send buffer size to request for each socket, in octets. Default 208 KiB, unless the
    /// socket has more.
    pub send_buffer: Option<usize>,
    /// Whether the kernel may coalesce received datagrams and segment sent ones (UDP GRO and GSO).
    /// Default on.
    pub segmentation: bool,
}

impl SocketOptions {
    /// Returns the receive buffer size to request, in octets.
    pub(crate) fn receive_buffer_or_default(self) -> usize {
        self.receive_buffer.unwrap_or(DEFAULT_RECEIVE_BUFFER)
    }

    /// Returns whether `other` would configure a socket in the same way as these options.
    pub(crate) fn has_same_effect(self, other: Self) -> bool {
        let effective = |options: Self| Self {
            count: Some(options.count.unwrap_or_else(default_sockets)),
            receive_buffer: Some(options.receive_buffer_or_default()),
            ..options
        };
        effective(self) == effective(other)
    }
}

impl Default for SocketOptions {
    fn default() -> Self {
        Self {
            count: None,
            receive_buffer: None,
            send_buffer: None,
            segmentation: true,
        }
    }
}

/// Returns the number of sockets of an address without the directive.
pub fn default_sockets() -> NonZeroUsize {
    cores().min(MAX_DEFAULT_SOCKETS)
}

/// Returns the number of threads for connections and waiting queries. It follows the listener with the
/// most sockets, so that one directive lets all transports use more cores.
pub fn query_threads(listeners: impl Iterator<Item = SocketOptions>) -> NonZeroUsize {
    threads_on(cores(), listeners)
}

fn threads_on(cores: NonZeroUsize, listeners: impl Iterator<Item = SocketOptions>) -> NonZeroUsize {
    listeners
        .filter_map(|options| options.count)
        .fold(MAX_DEFAULT_SOCKETS, Ord::max)
        .min(cores)
}

/// Returns the number of cores that the process may use, respecting CPU quotas.
fn cores() -> NonZeroUsize {
    std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN)
}

/// Parses the `multisocket` directive of a server block.
pub fn setup(
    scope: &mut DirectiveParseContext<'_>,
    written: &[&RawDirective],
) -> Option<Located<SocketOptions>> {
    let directive = scope.once(written)?;
    let sockets = sockets(&mut ArgumentCursor::arguments(scope.plugin, directive));
    let count = scope.sink.ok_or_record(sockets).flatten();
    let mut multisocket = SocketOptions {
        // As in CoreDNS, the directive without a number uses every core.
        count: Some(count.unwrap_or_else(cores)),
        ..SocketOptions::default()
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

/// Parses the optional socket count of `multisocket`. Returns `None` if it is omitted.
fn sockets(words: &mut ArgumentCursor<'_>) -> Result<Option<NonZeroUsize>, ConfigError> {
    let Some(token) = words.take() else {
        return Ok(None);
    };
    let number = words.integer_of(token)?;
    let sockets = usize::try_from(number)
        .ok()
        .filter(|sockets| (1..=MAX_SOCKETS).contains(sockets));
    let Some(sockets) = sockets else {
        let message = format!("number of sockets must be 1 to {MAX_SOCKETS}: {number}");
        return Err(words.error(message));
    };
    words.end()?;
    Ok(NonZeroUsize::new(sockets))
}

/// Parses a buffer size in octets.
fn octets(words: &mut ArgumentCursor<'_>) -> Result<usize, ConfigError> {
    let property = words.current().text.clone();
    let token = words.expect()?;
    let number = words.integer_of(token)?;
    usize::try_from(number)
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

/// One worker answers far more than a home asks, and each has its own buffers and pages of the heap. The second
/// one answers while the first is interrupted.
const MAX_DEFAULT_SOCKETS: NonZeroUsize = NonZeroUsize::new(2).expect("two is not zero");

/// The maximum number of sockets per address, as in CoreDNS.
const MAX_SOCKETS: usize = 1024;

/// The default receive buffer size in octets: room for a few thousand small datagrams, so that a
/// burst is queued instead of lost.
const DEFAULT_RECEIVE_BUFFER: usize = 4 << 20;

/// The minimum buffer size in octets, which holds a few datagrams.
const MIN_BUFFER: usize = 4096;

/// The maximum buffer size in octets, which exceeds any realistic kernel limit.
const MAX_BUFFER: usize = 1 << 30;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_host_gets_more_threads_only_from_the_directive() {
        for (cores, counts, expected) in [
            (1, &[][..], 1),
            (16, &[], 2),
            (16, &[1], 2),
            (16, &[8, 4], 8),
            (4, &[8], 4),
        ] {
            let listeners = counts.iter().map(|count| SocketOptions {
                count: NonZeroUsize::new(*count),
                ..SocketOptions::default()
            });
            let threads = threads_on(NonZeroUsize::new(cores).unwrap(), listeners);
            assert_eq!(threads.get(), expected, "{cores} cores, {counts:?}");
        }
    }
}
