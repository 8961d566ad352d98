//! Decides which addresses a health check from a label may probe.

use std::net::IpAddr;

use portolan_targets::PublicAddresses;

/// The inputs that decide which addresses a container's health check may probe.
#[derive(Default)]
pub(crate) struct HealthProbePolicy<'a> {
    /// The addresses that `host_ip` resolves to.
    pub(crate) host_ips: &'a [IpAddr],
    /// The public address, if it is among `host_ips`. It may belong to a router rather than this
    /// host.
    pub(crate) public: Option<PublicAddresses>,
    /// The container's addresses, which are valid only on its host.
    pub(crate) container: &'a [IpAddr],
    /// Whether the engine is known to be on this machine.
    pub(crate) is_local: bool,
    /// Whether other hosts may be probed.
    pub(crate) allows_any_host: bool,
}

/// The reason why an address is not probed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum HealthProbeRefusal {
    #[error("link-local, multicast and unspecified addresses are never checked")]
    Forbidden,
    #[error("it is not an address of the engine's host; 'label_checks any' allows other addresses")]
    OtherHost,
    #[error("the limit on checked addresses has been reached")]
    TooMany,
}

/// Checks whether a label's health check may probe `address`. `interfaces` are the addresses of
/// this machine.
pub(crate) fn permit(
    address: IpAddr,
    policy: &HealthProbePolicy<'_>,
    interfaces: &[IpAddr],
) -> Result<(), HealthProbeRefusal> {
    let address = address.to_canonical();
    // The metadata services of clouds are link-local.
    let is_link_local = match address {
        IpAddr::V4(v4) => v4.is_link_local() || v4.is_broadcast(),
        IpAddr::V6(v6) => v6.is_unicast_link_local(),
    };
    if is_link_local || address.is_multicast() || address.is_unspecified() {
        return Err(HealthProbeRefusal::Forbidden);
    }

    if policy.allows_any_host {
        return Ok(());
    }
    let is_public = policy.public.is_some_and(|public| public.has(address));
    if policy.host_ips.contains(&address) && !is_public {
        return Ok(());
    }
    let is_here = address.is_loopback()
        || interfaces.contains(&address)
        || policy.container.contains(&address);
    if policy.is_local && is_here {
        return Ok(());
    }
    Err(HealthProbeRefusal::OtherHost)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn metadata_address_is_never_permitted() {
        for text in [
            "169.254.169.254",
            "::ffff:169.254.169.254",
            "fe80::1",
            "224.0.0.1",
            "255.255.255.255",
            "::ffff:0.0.0.0",
        ] {
            let address: IpAddr = text.parse().unwrap();
            // Not even as an address of the host, of an interface and of the container.
            let own = [address, address.to_canonical()];
            for (is_local, allows_any_host) in
                [(false, false), (true, false), (false, true), (true, true)]
            {
                let policy = HealthProbePolicy {
                    host_ips: &own,
                    public: None,
                    container: &own,
                    is_local,
                    allows_any_host,
                };
                // The warning must not advise 'label_checks any', which would not help.
                assert_eq!(
                    permit(address, &policy, &own),
                    Err(HealthProbeRefusal::Forbidden),
                    "{text}"
                );
            }
        }
    }

    #[test]
    fn other_hosts_need_explicit_permission() {
        let [host, interface, container, router, other] =
            [1, 2, 3, 4, 5].map(|last| IpAddr::from([192, 0, 2, last]));
        let all = [
            host,
            [127, 0, 0, 1].into(),
            interface,
            container,
            router,
            other,
        ];
        for (is_local, allows_any_host, count) in
            [(false, false, 1), (true, false, 4), (false, true, 6)]
        {
            let policy = HealthProbePolicy {
                host_ips: &[host, router],
                public: Some(PublicAddresses {
                    v4: Some([192, 0, 2, 4].into()),
                    ..PublicAddresses::default()
                }),
                container: &[container],
                is_local,
                allows_any_host,
            };
            let permitted = all
                .into_iter()
                .filter(|it| permit(*it, &policy, &[interface]).is_ok());
            assert_eq!(permitted.collect::<Vec<_>>(), all[..count]);
        }
    }
}
