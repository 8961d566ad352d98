//! Translates the flags that select and configure the DNS provider.

use std::net::Ipv6Addr;

use anyhow::{Context as _, bail, ensure};

use super::draft::{CorefileDraft, PUBLISHER, SECRET_VARIABLE};
use super::flags::ExternalDnsFlags;
use crate::PublishProviderKind;

/// Translates the provider flags of external-dns into the arguments and provider-specific
/// properties of the `publish` directive.
pub(super) fn translate(
    flags: &mut ExternalDnsFlags,
    draft: &mut CorefileDraft,
) -> anyhow::Result<PublishProviderKind> {
    let name = flags.take("provider")?.context(
        "there is no --provider: give the flags of external-dns, or a file with its Helm values or \
         its Deployment",
    )?;
    let provider = match name.as_str() {
        "rfc2136" => PublishProviderKind::Rfc2136,
        "cloudflare" => PublishProviderKind::Cloudflare,
        "gandi" => PublishProviderKind::Gandi,
        "webhook" => PublishProviderKind::Webhook,
        _ => bail!(
            "the provider '{name}' is not supported, only rfc2136, cloudflare, gandi and webhook \
             are. If there is a webhook for it, add --provider=webhook"
        ),
    };
    draft.provider.push(name);
    if provider != PublishProviderKind::Webhook {
        draft.publish.add("name", [PUBLISHER]);
    }
    match provider {
        PublishProviderKind::Rfc2136 => rfc2136(flags, draft)?,
        PublishProviderKind::Cloudflare => cloudflare(flags, draft)?,
        PublishProviderKind::Gandi => gandi(flags, draft)?,
        PublishProviderKind::Webhook => webhook(flags, draft)?,
    }
    Ok(provider)
}

fn rfc2136(flags: &mut ExternalDnsFlags, draft: &mut CorefileDraft) -> anyhow::Result<()> {
    ensure!(
        !flags.take_switch("rfc2136-gss-tsig")?,
        "--rfc2136-gss-tsig is not supported: the DNS server has to accept a TSIG key"
    );
    let port = flags.take("rfc2136-port")?.filter(|port| port != "0");
    let hosts = flags.take_all("rfc2136-host")?;
    ensure!(!hosts.is_empty(), "there is no --rfc2136-host: add it");
    draft
        .provider
        .extend(hosts.into_iter().map(|host| match &port {
            Some(port) if host.parse::<Ipv6Addr>().is_ok() => format!("[{host}]:{port}"),
            Some(port) => format!("{host}:{port}"),
            None => host,
        }));

    let zones = flags.take_all("rfc2136-zone")?;
    ensure!(
        !zones.is_empty(),
        "there is no --rfc2136-zone: add one for each zone"
    );
    draft.publish.add("zone", &zones);
    if !flags.contains("domain-filter") {
        // Otherwise each name of another domain would be reported as a problem.
        for zone in &zones {
            flags.add("domain-filter", Some(zone));
        }
    }

    if !flags.take_switch("rfc2136-insecure")? {
        let key = flags
            .take("rfc2136-tsig-keyname")?
            .context("there is no --rfc2136-tsig-keyname: add it, or --rfc2136-insecure")?;
        let algorithm = flags.take("rfc2136-tsig-secret-alg")?;
        draft.publish.add("key", [key].into_iter().chain(algorithm));
        flags.discard("rfc2136-tsig-secret");
        draft.note(format!(
            "The value of --rfc2136-tsig-secret is never copied into the Corefile. Set \
             {SECRET_VARIABLE} to the TSIG secret, or add 'key_file FILE'."
        ));
    }
    if flags.take_switch("rfc2136-use-tls")? {
        match flags.take("tls-ca")? {
            Some(file) => draft.files.add("tls", [file]),
            None => draft.publish.add_flag("tls"),
        }
        if flags.take_switch("rfc2136-skip-tls-verify")? {
            draft.note("--rfc2136-skip-tls-verify is not supported: write 'tls CA-FILE'.");
        }
    }
    let ttl = flags
        .take_duration("rfc2136-min-ttl")?
        .filter(|ttl| !ttl.is_zero());
    draft
        .publish
        .add("min_ttl", ttl.map(|ttl| ttl.as_secs().to_string()));
    Ok(())
}

fn cloudflare(flags: &mut ExternalDnsFlags, draft: &mut CorefileDraft) -> anyhow::Result<()> {
    draft.note(format!(
        "Set CF_API_TOKEN or {SECRET_VARIABLE} to an API token, or add 'token_file FILE'."
    ));
    if flags.has_variable("CF_API_KEY") {
        draft.note("CF_API_KEY is not supported: create a token with Zone:Read and DNS:Edit.");
    }
    if flags.take_switch("cloudflare-proxied")? {
        draft.publish.add_flag("proxied");
    }
    draft
        .publish
        .add("comment", flags.take("cloudflare-record-comment")?);
    if flags.discard("zone-id-filter") {
        draft.hold(
            "--zone-id-filter lacks the names of the zones. For each zone, add 'zone_id ZONE ID' \
             to the publish directive.",
        );
    }
    Ok(())
}

fn gandi(flags: &mut ExternalDnsFlags, draft: &mut CorefileDraft) -> anyhow::Result<()> {
    draft.note(format!(
        "Set GANDI_PAT or {SECRET_VARIABLE} to a personal access token, or add 'token_file FILE'."
    ));
    if flags.has_variable("GANDI_SHARING_ID") {
        flags.add("gandi-sharing-id", Some("$(GANDI_SHARING_ID)"));
        draft
            .publish
            .add("sharing_id", flags.take("gandi-sharing-id")?);
    }
    Ok(())
}

fn webhook(flags: &mut ExternalDnsFlags, draft: &mut CorefileDraft) -> anyhow::Result<()> {
    let url = flags.take("webhook-provider-url")?;
    ensure!(
        url.as_ref().is_none_or(|url| !url.contains(['@', '?'])),
        "--webhook-provider-url: a user, a password or a query is not supported; remove it"
    );
    draft.provider.extend(url);
    draft.note("Move the container of the webhook into Portolan's pod.");
    Ok(())
}
