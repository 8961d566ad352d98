//! The `bufsize` directive: a size limit for UDP responses.

use crate::DnsRequest;
use crate::FilterVerdict;
use crate::QueryFilter;

/// A query filter that passes every query and limits its UDP response to the given number of
/// octets.
#[derive(Clone, Copy, Debug)]
pub struct BufsizeFilter(pub u16);

impl QueryFilter for BufsizeFilter {
    fn plugin(&self) -> &'static str {
        "bufsize"
    }

    fn check(&self, _: &DnsRequest<'_>) -> FilterVerdict {
        FilterVerdict::Pass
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
    use crate::BlockComponents;
    use crate::RuntimeBlock;

    #[test]
    fn only_the_default_size_keeps_the_fast_path() {
        for (octets, expected) in [
            (512, (512, false)),
            (1232, (1232, true)),
            (4096, (4096, false)),
        ] {
            let block = RuntimeBlock::new(BlockComponents {
                query_filters: vec![Arc::new(BufsizeFilter(octets))],
                ..BlockComponents::default()
            });
            let limit = block.udp_payload(Ipv4Addr::LOCALHOST.into());
            assert_eq!((limit, block.allows_fast_path(&Qname::default())), expected);
        }
    }
}
