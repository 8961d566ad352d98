//! Tests of the notes about entries that are imported, but have no effect.

use super::ImportRun;
use super::teleporter::archive;

#[test]
fn entries_of_pi_hole_that_others_override_are_named() -> anyhow::Result<()> {
    let config = "[dns]
        upstreams = ['192.0.2.53']
        hosts = ['192.0.2.20 nas.lan', '2001:db8::20 v6.video.example']
        cnameRecords = ['dns.lan,pi.hole', '*.a.example,x.b.example', '*.b.example,x.a.example']
        [misc]
        dnsmasq_lines = ['server=/shop.example/10.8.0.1', 'address=/shop.example/192.0.2.30',
            'server=/corp.example/10.8.0.1', 'address=/video.example/::']
        etc_dnsmasq_d = true";
    let rows = r"INSERT INTO domainlist (id, type, domain, enabled) VALUES
        (1, 1, 'nas.lan', 1), (2, 3, '(\.|^)corp\.example$', 1), (3, 3, '.*', 1);
        INSERT INTO domainlist_by_group SELECT id, 0 FROM domainlist;";
    ImportRun::new("pi-hole", archive(config, rows)?)?.ensure_notes(
        r"Differs: dns.listeningMode
        Differs: rule .*: it matches local names, which are never blocked; to hide them
        No effect: record *.a.example; record *.b.example: its aliases form a loop
        No effect: record dns.lan: its target pi.hole has no address
        No effect: record v6.video.example: acl
        No effect: rule nas.lan: a local record answers first
        No effect: upstream for corp.example: rule (\.|^)corp\.example$ blocks the domain
        No effect: upstream for shop.example: local records answer
        Differs: defaults of Pi-hole",
    )
}

#[test]
fn a_rule_that_loses_against_the_corefile_or_another_rule_is_named() -> anyhow::Result<()> {
    let text = "schema_version: 29\ndns: {upstream_dns: [192.0.2.53]}\nuser_rules: ['@@||use-application-dns.net^$important', \
        '@@|a.example^', '||a.example^', '|b.example^$important', '@@||b.example^', '||c.example^$important', '@@||c.example^$client=192.0.2.7']";
    ImportRun::new("adguard-home", text)?.ensure_notes(
        "Differs: rule |b.example^$important: one of your allow rules now wins
        No effect: rule |b.example^$important: rule @@||b.example^ wins for all clients
        Differs: defaults of AdGuard Home
        Not imported: rule @@||c.example^$client=192.0.2.7 for 192.0.2.7: it had no effect",
    )
}

#[test]
fn parental_control_gets_a_substitute_and_notes_about_protection_come_first() -> anyhow::Result<()>
{
    let text = "schema_version: 29\ndns: {upstream_dns: [192.0.2.53]}\nfiltering: {filtering_enabled: false}\nuser_rules: ['||a.example^']\n\
        clients: {persistent: [{name: laptop, ids: [192.0.2.7], parental_enabled: true}, \
        {name: tablet, ids: [192.0.2.8], use_global_settings: true, blocked_services: {ids: [tiktok]}}]}";
    let import = ImportRun::new("adguard-home", text)?;
    import.ensure_notes(
        "Differs: client tablet in the group tablet: it followed the global settings
        Differs: filtering, which is switched off: your own rules apply
        Differs: parental control for the group parental-control: this is an online service
        Differs: defaults of AdGuard Home",
    )?;
    let backup = std::fs::read_to_string(import.path("settings.json"))?;
    anyhow::ensure!(
        backup.contains("block/list/hagezi-adult") && backup.contains("block/rule/a.example."),
        "{backup}"
    );
    Ok(())
}
