//! `quic`: bounds on DNS over QUIC.

use std::num::NonZeroU32;

use crate::form::DirectiveForm;
use crate::form::PropertyForm;
use crate::position::Located;
use crate::scope::DirectiveScope;
use crate::token::RawDirective;

/// How it is written.
pub(crate) const FORM: DirectiveForm = DirectiveForm::new("quic").properties(&[
    PropertyForm::word("max_streams NUMBER"),
    PropertyForm::word("worker_pool_size NUMBER"),
]);

/// Bounds on a listener. Of several blocks on one address the first that has it decides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Quic {
    /// Most queries of a connection at a time, up to 4,096; `None` for the server's default.
    pub max_streams: Option<NonZeroU32>,
}

/// Reads the occurrences of `quic`.
pub(crate) fn setup(
    scope: &mut DirectiveScope<'_>,
    written: &[&RawDirective],
) -> Option<Located<Quic>> {
    let directive = scope.once(written)?;
    scope.warn_of_arguments(directive);
    let mut quic = Quic::default();
    scope.properties(directive, |words, scope| {
        match words.current().text.as_str() {
            "max_streams" => {
                let streams = words.count("max_streams")?;
                let streams = scope.clamp(words.current(), streams, 0..=MAX_STREAMS);
                quic.max_streams = NonZeroU32::new(streams);
            }
            // There is no pool: each stream is a task.
            "worker_pool_size" => _ = words.count::<u32>("worker_pool_size")?,
            _ => return Err(words.unknown_property()),
        }
        words.end()
    });
    Some(Located::new(quic, &directive.name.position))
}

/// Most streams that can be asked for: each connection takes memory for all of them.
const MAX_STREAMS: u32 = 4096;
