//! Generates `iptables-restore` rules that drop a host's incoming packets.

use std::fmt::Write as _;
use std::net::Ipv4Addr;

/// Returns the complete rule set for a host that drops all packets from `blocked_sources` and the
/// fraction `loss` of all others.
///
/// Packets are dropped on arrival, so the sender gets no error, as on a real network.
pub(super) fn rules(blocked_sources: &[Ipv4Addr], loss: f64) -> String {
    let mut rules =
        String::from("*filter\n:INPUT ACCEPT [0:0]\n:FORWARD ACCEPT [0:0]\n:OUTPUT ACCEPT [0:0]\n");
    for source in blocked_sources {
        let _ = writeln!(rules, "-A INPUT -s {source}/32 -j DROP");
    }
    if loss > 0.0 {
        let _ = writeln!(
            rules,
            "-A INPUT ! -i lo -m statistic --mode random --probability {loss:.6} -j DROP"
        );
    }
    rules.push_str("COMMIT\n");
    rules
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_without_blocks_or_loss_has_no_rules() {
        assert!(!rules(&[], 0.0).contains("-A"));
    }

    #[test]
    fn blocked_packets_are_dropped_on_arrival() {
        let rules = rules(&[Ipv4Addr::new(192, 0, 2, 1)], 0.02);
        assert!(rules.contains("-A INPUT -s 192.0.2.1/32 -j DROP\n"));
        assert!(rules.contains("--probability 0.020000 -j DROP\n"));
        assert!(!rules.contains("-A OUTPUT"));
    }
}
