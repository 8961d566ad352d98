use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_testkit::tls::Identity;
use serde_json::json;

use super::*;

#[test]
fn half_a_file_of_traefik_is_no_error_until_it_stays() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("acme.json");
    fs::write(&path, "").unwrap();
    let (store, errors) = Store::load(Origin::Traefik(path.clone()));
    assert!(matches!(errors[..], [LoadError::Empty(_)]), "{errors:?}");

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
fn a_certificate_with_another_key_holds_no_other_up() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("acme.json");
    let (a, b) = (identity("a.example"), identity("b.example"));
    fs::write(&path, acme(&[("a", &a), ("b", &b)])).unwrap();
    let (store, _) = Store::load(Origin::Traefik(path.clone()));

    let wrong = Identity {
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
fn sites_of_caddy_come_and_go() {
    let volume = tempfile::tempdir().unwrap();
    let issuer = volume.path().join("caddy/certificates/local");
    let (store, errors) = Store::load(Origin::Caddy(volume.path().to_owned()));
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
fn ten_thousand_renewals_by_a_link_leave_nothing_behind() {
    let directory = tempfile::tempdir().unwrap();
    let live = directory.path().join("live");
    for name in ["a", "b"] {
        save(&directory.path().join(name), "dns", &identity(name));
    }
    symlink("a", &live).unwrap();
    let (chain, key) = (live.join("dns.crt"), live.join("dns.key"));
    let (store, _) = Store::load(Origin::Files { chain, key });
    for name in ["b", "a"].into_iter().cycle().take(10_000) {
        let old = Arc::downgrade(&store.certificates()[0].key);
        fs::remove_file(&live).unwrap();
        symlink(name, &live).unwrap();
        store.refresh();
        assert_eq!(labels(&store), [name]);
        assert_eq!(old.strong_count(), 0);
    }
    let open = fs::read_dir("/proc/self/fd").unwrap();
    let open = open.filter_map(|entry| fs::read_link(entry.ok()?.path()).ok());
    assert_eq!(open.filter(|path| path.starts_with(&directory)).count(), 2);
}

/// A certificate for a name.
fn identity(name: &str) -> Identity {
    Identity::self_signed(&[name]).unwrap()
}

/// Writes `STEM.crt` and `STEM.key`.
fn save(directory: &Path, stem: &str, identity: &Identity) {
    fs::create_dir_all(directory).unwrap();
    fs::write(directory.join(format!("{stem}.crt")), &identity.certificate).unwrap();
    fs::write(directory.join(format!("{stem}.key")), &identity.key).unwrap();
}

/// An `acme.json`, with a second resolver that has obtained nothing.
fn acme(certificates: &[(&str, &Identity)]) -> Vec<u8> {
    let stored = certificates.iter().map(|(main, identity)| {
        let [chain, key] = [&identity.certificate, &identity.key].map(|pem| STANDARD.encode(pem));
        json!({"domain": {"main": main}, "certificate": chain, "key": key})
    });
    let stored: Vec<_> = stored.collect();
    let file = json!({"le": {"Certificates": stored}, "idle": {"Certificates": null}});
    file.to_string().into_bytes()
}

/// What the certificates of a store are called.
fn labels(store: &Store) -> Vec<String> {
    store.certificates().iter().map(|it| it.label()).collect()
}
