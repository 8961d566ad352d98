//! The `bufsize` directive: how large responses over UDP may be.

use crate::Guard;
use crate::Request;
use crate::Verdict;

/// Lets every question pass, and bounds its response over UDP to so many octets.
#[derive(Clone, Copy, Debug)]
pub struct Bufsize(pub u16);

// === impl Bufsize ===

impl Guard for Bufsize {
    fn plugin(&self) -> &'static str {
        "bufsize"
    }

    fn judge(&self, _: &Request<'_>) -> Verdict {
        Verdict::Pass
    }

    fn udp_limit(&self) -> Option<u16> {
        Some(self.0)
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::sync::Arc;

    use portolan_proto::Qname;

    use super::*;
    use crate::Block;
    use crate::BlockParts;

    #[test]
    fn only_the_default_size_keeps_the_short_way() {
        for (octets, expected) in [
            (512, (512, false)),
            (1232, (1232, true)),
            (4096, (4096, false)),
        ] {
            let block = Block::new(BlockParts {
                guards: vec![Arc::new(Bufsize(octets))],
                ..BlockParts::default()
            });
            let limit = block.udp_payload(Ipv4Addr::LOCALHOST.into());
            assert_eq!((limit, block.has_short_way(&Qname::default())), expected);
        }
    }
}
