//! The arguments of `--take-over`.

use std::collections::BTreeSet;

use anyhow::Context as _;
use portolan_proto::Name;

use crate::cli::PublishArgs;

/// Parses the arguments of `--take-over`.
pub(crate) fn names_to_take_over(args: &PublishArgs) -> anyhow::Result<BTreeSet<Name>> {
    let parse = |text: &String| {
        Name::from_ascii_or_idn(text).with_context(|| format!("--take-over {text:?} is not a name"))
    };
    args.take_over.iter().map(parse).collect()
}
