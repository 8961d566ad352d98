//! Keys without a public file, as `portolan import a-healthy-dns` keeps them.

use std::fs;
use std::path::Path;

use anyhow::{Context as _, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_testkit::program::{self, require};
use portolan_testkit::wait::eventually;
use tempfile::TempDir;

use super::keys::{
    DnssecKeyFiles, {self},
};
use super::validators::{Validators, dig_in_zone};
use crate::cli::fixture::run;
use crate::server::TestServer;

#[test]
#[ignore = "needs bind, dig, openssl, unbound"]
fn an_imported_key_validates_against_the_ds_record_of_a_healthy_dns() -> anyhow::Result<()> {
    for (name, number, generate) in [
        ("RSASHA256", 8, "genrsa -out key.pem 2048"),
        ("RSASHA512", 10, "genrsa -traditional -out key.pem 2048"),
        (
            "ECDSAP256SHA256",
            13,
            "ecparam -genkey -name prime256v1 -out key.pem",
        ),
        (
            "ECDSAP256SHA256",
            13,
            "genpkey -algorithm EC -pkeyopt group:P-256 -out key.pem",
        ),
        (
            "ECDSAP384SHA384",
            14,
            "ecparam -genkey -name secp384r1 -out key.pem",
        ),
        ("ED25519", 15, "genpkey -algorithm ED25519 -out key.pem"),
    ] {
        let key = public_key(openssl(generate)?, number)?;
        let (text, warnings) = import(&key.directory, name)?;
        ensure!(warnings.is_empty(), "{warnings}");

        let arguments = ["dnssec", "ds", "example.org", "--conf", "Corefile"];
        let ds = run(&arguments, &[("Corefile", &text)])?;
        ensure!(ds.stdout.trim() == key.ds()?, "{generate}: {ds:?}");

        let fixture = TestServer::start(&text.replace(":53053", ":@dns"))?;
        let validators = Validators::new(fixture.ports.server(), &key)?;
        eventually(|| validators.secure("www A", "192.0.2.1")).context(generate)?;
        validators.secure("missing A", "NXDOMAIN")?;
    }
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, unbound"]
fn a_private_file_of_dnssec_keygen_signs_without_its_public_file() -> anyhow::Result<()> {
    for (algorithm, file) in [
        ("RSASHA256", "zone.key"),
        ("RSASHA512", "zone.private"),
        ("ED25519", "zone.key"),
    ] {
        let key = DnssecKeyFiles::new(&format!("-a {algorithm} example.org"))?;
        let alone = key.directory.path().join(file);
        fs::copy(format!("{}.private", key.stem), &alone)?;
        let (text, warnings) = import_file(&alone, algorithm)?;
        ensure!(warnings.is_empty(), "{warnings}");
        let fixture = TestServer::start(&text.replace(":53053", ":@dns"))?;
        let validators = Validators::new(fixture.ports.server(), &key)?;
        eventually(|| validators.secure("www A", "192.0.2.1")).context(algorithm)?;
    }
    Ok(())
}

#[test]
#[ignore = "needs bind"]
fn a_private_file_that_cannot_sign_alone_gets_a_remedy() -> anyhow::Result<()> {
    for (generated, given, remedy) in [
        ("ECDSAP256SHA256", "ECDSAP256SHA256", "its .key file too"),
        ("RSASHA512", "RSASHA256", "zone.key:2:12: this is not a key"),
        ("RSASHA256 -b 1024", "RSASHA256", "2048, 3072 or 4096 bits"),
    ] {
        let key = DnssecKeyFiles::new(&format!("-a {generated} example.org"))?;
        let alone = key.directory.path().join("zone.key");
        fs::copy(format!("{}.private", key.stem), &alone)?;
        let (_, warnings) = import_file(&alone, given)?;
        ensure!(warnings.contains(remedy), "{warnings}");
    }
    Ok(())
}

#[test]
#[ignore = "needs bind, dig, openssl, unbound"]
fn a_pem_key_keeps_signing_alongside_its_successor() -> anyhow::Result<()> {
    let old = public_key(openssl("genrsa -out key.pem 2048")?, 8)?;
    let new = DnssecKeyFiles::recommended()?;
    let text = import(&old.directory, "RSASHA256")?
        .0
        .replace(":53053", ":@dns");
    let fixture =
        TestServer::start(&text.replace("pem_key", &format!("key file {}\npem_key", new.stem)))?;
    for key in [&old, &new] {
        let validators = Validators::new(fixture.ports.server(), key)?;
        eventually(|| validators.secure("www A", "192.0.2.1"))?;
    }
    let signed = dig_in_zone(fixture.ports.server(), "www A +dnssec")?;
    ensure!(
        signed.contains("RRSIG A 8 ") && signed.contains("RRSIG A 13 "),
        "{signed}"
    );
    Ok(())
}

#[test]
#[ignore = "needs openssl"]
fn an_unusable_pem_key_is_refused_without_being_quoted() -> anyhow::Result<()> {
    require(&["openssl"])?;
    for (generate, algorithm, message) in [
        (
            "genrsa -out key.pem 1024",
            "RSASHA256",
            "2048, 3072 or 4096 bits",
        ),
        (
            "ecparam -genkey -name secp384r1 -out key.pem",
            "ECDSAP256SHA256",
            "a P-256 key",
        ),
        (
            "genpkey -algorithm ED25519 -aes128 -pass pass:secret -out key.pem",
            "ED25519",
            "unencrypted",
        ),
    ] {
        let directory = openssl(generate)?;
        let (text, warnings) = import(&directory, algorithm)?;
        let checked = run(&["check", "Corefile"], &[("Corefile", &text)])?;
        checked.ensure_code(1)?;
        let pem = fs::read_to_string(directory.path().join("key.pem"))?;
        for output in [warnings, checked.stdout + &checked.stderr] {
            ensure!(
                output.contains("key.pem") && output.contains(message),
                "{output}"
            );
            ensure!(
                !pem.lines()
                    .any(|line| line.len() > 8 && output.contains(line)),
                "{output}"
            );
        }
    }
    Ok(())
}

/// Runs OpenSSL in a new directory.
fn openssl(arguments: &str) -> anyhow::Result<TempDir> {
    let directory = TempDir::with_prefix("keys #")?;
    keys::run(
        program::command("openssl")
            .args(arguments.split(' '))
            .current_dir(&directory),
    )?;
    Ok(directory)
}

/// Writes the DNSKEY record that a-healthy-dns serves for `key.pem`, using only OpenSSL's output.
fn public_key(directory: TempDir, algorithm: u8) -> anyhow::Result<DnssecKeyFiles> {
    let der = program::command("openssl")
        .args(["pkey", "-in", "key.pem", "-pubout", "-outform", "DER"])
        .current_dir(&directory)
        .output()?
        .stdout;
    let tail = |length: usize| &der[der.len() - length..];
    let public = match algorithm {
        // The modulus is followed by the five bytes that encode the exponent 65537.
        8 | 10 => [&[3, 1, 0, 1], &tail(256 + 5)[..256]].concat(),
        13 => tail(64).to_vec(),
        14 => tail(96).to_vec(),
        _ => tail(32).to_vec(),
    };
    let stem = format!("{}/public", directory.path().display());
    let record = format!(
        "example.org. IN DNSKEY 256 3 {algorithm} {}\n",
        STANDARD.encode(public)
    );
    fs::write(format!("{stem}.key"), record)?;
    Ok(DnssecKeyFiles { stem, directory })
}

/// Returns the Corefile and the warnings of an import with the `key.pem` of a directory.
fn import(directory: &TempDir, algorithm: &str) -> anyhow::Result<(String, String)> {
    import_file(&directory.path().join("key.pem"), algorithm)
}

fn import_file(key: &Path, algorithm: &str) -> anyhow::Result<(String, String)> {
    let line = format!(
        r#"import a-healthy-dns --hosted-zone example.org --ns ["ns.example.com"] --alias-zones ["example.net"]
        --zone-resolutions {{"www":["192.0.2.1"]}} --priv-key-alg {algorithm} --priv-key-path"#
    );
    let path = key.display().to_string();
    let arguments: Vec<&str> = line.split_whitespace().chain([&*path]).collect();
    let imported = run(&arguments, &[])?;
    imported.ensure_code(0)?;
    Ok((imported.stdout, imported.stderr))
}
