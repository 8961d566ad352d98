//! Which addresses names point to.

use std::collections::BTreeSet;
use std::net::IpAddr;

use portolan_config as config;
use tokio::sync::watch;

use super::context::Context;

/// Who asks for the addresses.
#[derive(Clone, Copy, Debug)]
pub(super) struct Asker {
    /// Its directive.
    pub(super) plugin: &'static str,
    /// What it lacks without an address.
    pub(super) lost: &'static str,
}

// === impl Asker ===

impl Asker {
    /// The addresses that the names of a directive point to, as they change: those
    /// configured, and those found out if it asks for that.
    pub(super) fn follow(
        self,
        host: &config::HostAddresses,
        context: &Context<'_>,
    ) -> watch::Receiver<Vec<IpAddr>> {
        let mut own = self.follow_own(host, context);
        if host.public.is_empty() {
            return own;
        }
        let (targets, mut public) = (host.public.clone(), context.parts.wan.public());
        let (sender, addresses) =
            watch::channel(all(&own.borrow(), &public.borrow().resolve(&targets)));
        let follow = async move {
            loop {
                tokio::select! {
                    Ok(()) = own.changed() => {}
                    Ok(()) = public.changed() => {}
                    else => return,
                }
                let now = all(&own.borrow(), &public.borrow().resolve(&targets));
                sender.send_replace(now);
            }
        };
        context
            .parts
            .tasks
            .spawn(context.stop.clone().run_until_cancelled_owned(follow));
        addresses
    }

    /// The same without the public address.
    fn follow_own(
        self,
        host: &config::HostAddresses,
        context: &Context<'_>,
    ) -> watch::Receiver<Vec<IpAddr>> {
        if !host.detect {
            return watch::channel(host.addresses.clone()).1;
        }
        let configured = host.addresses.clone();
        let mut found = context.parts.network.addresses();
        let (sender, addresses) = watch::channel(all(&configured, &found.borrow_and_update()));
        self.report(&addresses.borrow());
        let follow = async move {
            while found.changed().await.is_ok() {
                let now = all(&configured, &found.borrow_and_update());
                self.report(&now);
                sender.send_replace(now);
            }
        };
        let follow = context.stop.clone().run_until_cancelled_owned(follow);
        context.parts.tasks.spawn(follow);
        addresses
    }

    /// Says what was found out. Without an address, names have none: that is said
    /// loudly.
    fn report(self, addresses: &[IpAddr]) {
        let Self { plugin, lost } = self;
        if addresses.is_empty() {
            tracing::error!(
                plugin,
                "no address that other hosts can reach was found: set HOSTIP or host_ip; \
                 until then {lost}"
            );
        } else {
            tracing::info!(plugin, ?addresses, "detected host IP");
        }
    }
}

/// Addresses of two kinds, each once and in order.
fn all(configured: &[IpAddr], found: &[IpAddr]) -> Vec<IpAddr> {
    let all: BTreeSet<IpAddr> = configured.iter().chain(found).copied().collect();
    all.into_iter().collect()
}
