use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_testkit::tls::PemIdentity;
use serde_json::json;

use super::*;

#[test]
fn a_partial_acme_json_is_an_error_only_if_it_persists() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("acme.json");
    fs::write(&path, "").unwrap();
    let (store, errors) = CertificateStore::load(CertificateSource::Traefik(path.clone()));
    assert!(
        matches!(errors[..], [CertificateLoadError::Empty(_)]),
        "{errors:?}"
    );

    fs::write(&path, acme(&[])).unwrap();
    assert_eq!([(); 2].map(|()| store.refresh().errors.len()), [0, 0]);
    let text = acme(&[("a", &identity("a.example"))]);
    fs::write(&path, &text).unwrap();
    assert_eq!(store.refresh().renewed.len(), 1);
    for length in [0, text.len() / 2] {
        fs::write(&path, &text[..length]).unwrap();
        let errors = [(); 3].map(|()| store.refresh().errors.len());
        assert_eq!(errors, [0, 1, 0]);
        assert_eq!(labels(&store), ["a.example"]);
    }
}

#[test]
fn a_mismatched_key_does_not_block_other_renewals() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("acme.json");
    let a = identity("a.example");
    let b = identity("b.example");
    fs::write(&path, acme(&[("a", &a), ("b", &b)])).unwrap();
    let (store, _) = CertificateStore::load(CertificateSource::Traefik(path.clone()));

    let wrong = PemIdentity {
        key: b.key,
        ..identity("renewed.a.example")
    };
    fs::write(
        &path,
        acme(&[("a", &wrong), ("b", &identity("renewed.b.example"))]),
    )
    .unwrap();
    store.refresh();
    assert_eq!(labels(&store), ["a.example", "renewed.b.example"]);
    let error = store.refresh().errors[0].to_string();
    assert!(
        error.contains("(le, a): its certificate does not match"),
        "{error}"
    );
}

#[test]
fn caddy_sites_are_added_and_removed() {
    let volume = tempfile::tempdir().unwrap();
    let issuer = volume.path().join("caddy/certificates/local");
    let (store, errors) =
        CertificateStore::load(CertificateSource::Caddy(volume.path().to_owned()));
    assert_eq!(errors.len(), 1);
    for (site, name) in [
        ("a.example", "a.example"),
        ("wildcard_.b.example", "*.b.example"),
    ] {
        save(&issuer.join(site), site, &identity(name));
    }
    store.refresh();
    assert_eq!(labels(&store), ["a.example", "*.b.example"]);

    fs::remove_dir_all(issuer.join("a.example")).unwrap();
    store.refresh();
    let wildcard = &store.certificates()[0];
    let names = ["DNS.b.example.", "b.example", "x.dns.b.example"];
    assert_eq!(
        names.map(|name| wildcard.has_name(name)),
        [true, false, false]
    );
}

#[test]
#[ignore = "needs cpu-time"]
fn ten_thousand_symlink_renewals_leak_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let live = directory.path().join("live");
    for name in ["a", "b"] {
        save(&directory.path().join(name), "dns", &identity(name));
    }
    symlink("a", &live).unwrap();
    let chain = live.join("dns.crt");
    let key = live.join("dns.key");
    let (store, _) = CertificateStore::load(CertificateSource::Files { chain, key });
    for name in ["b", "a"].into_iter().cycle().take(10_000) {
        let old = Arc::downgrade(&store.certificates()[0].key);
        fs::remove_file(&live).unwrap();
        symlink(name, &live).unwrap();
        store.refresh();
        assert_eq!(labels(&store), [name]);
        assert_eq!(old.strong_count(), 0);
    }
    let open = fs::read_dir("/proc/self/fd")
        .unwrap()
        .filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    assert_eq!(open.filter(|path| path.starts_with(&directory)).count(), 2);
}

fn identity(name: &str) -> PemIdentity {
    PemIdentity::self_signed(&[name]).unwrap()
}

/// Writes `STEM.crt` and `STEM.key`.
fn save(directory: &Path, stem: &str, identity: &PemIdentity) {
    fs::create_dir_all(directory).unwrap();
    fs::write(directory.join(format!("{stem}.crt")), &identity.certificate).unwrap();
    fs::write(directory.join(format!("{stem}.key")), &identity.key).unwrap();
}

/// An `acme.json`, with a second resolver that has obtained nothing.
fn acme(certificates: &[(&str, &PemIdentity)]) -> Vec<u8> {
    let stored: Vec<_> = certificates
        .iter()
        .map(|(main, identity)| {
            let [chain, key] =
                [&identity.certificate, &identity.key].map(|pem| STANDARD.encode(pem));
            json!({"domain": {"main": main}, "certificate": chain, "key": key})
        })
        .collect();
    let file = json!({"le": {"Certificates": stored}, "idle": {"Certificates": null}});
    file.to_string().into_bytes()
}

fn labels(store: &CertificateStore) -> Vec<String> {
    store.certificates().iter().map(|it| it.label()).collect()
}
