//! What `portolan check` has to say of the certificates of `tls`.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::SystemTime;

use portolan_certificates::{Certificate, Flaw, Origin, Store};
use portolan_config::{Designated, Designation, Tls};
use portolan_transport::system_authorities;

use crate::tls;

/// What is missing or unfit, and which clients will refuse what is there.
pub(super) fn doubts(directive: &Tls) -> Vec<String> {
    let mut doubts = Vec::new();
    if let Err(error) = tls::client_auth(directive) {
        doubts.push(format!("the server would not start here: {error:#}"));
    }
    let mut certificates = Vec::new();
    let origins = directive.certificates.iter().map(tls::origin);
    // Whoever writes `self` knows that nobody vouches for it.
    for origin in origins.filter(|origin| *origin != Origin::SelfSigned) {
        let (store, errors) = Store::load(origin);
        doubts.extend(
            errors
                .iter()
                .map(|error| format!("the server would wait for a certificate: {error}")),
        );
        certificates.extend(store.certificates());
    }
    if !certificates.is_empty() {
        doubts.extend(flaws(&certificates));
        doubts.extend(unverifiable(&directive.designated, &certificates));
    }
    doubts
}

/// Each flaw once: a proxy may have dozens of certificates with the same.
#[expect(clippy::disallowed_methods, reason = "the check is about this moment")]
fn flaws(certificates: &[Arc<Certificate>]) -> impl Iterator<Item = String> {
    let authorities = system_authorities().ok().flatten();
    let mut flaws = BTreeMap::new();
    for certificate in certificates {
        for flaw in Flaw::all(certificate, authorities.as_ref(), SystemTime::now()) {
            flaws
                .entry(flaw)
                .and_modify(|(_, more)| *more += 1)
                .or_insert_with(|| (certificate.label(), 0));
        }
    }
    flaws.into_iter().map(|(flaw, (name, more))| match more {
        0 => format!("the certificate for {name:?} {flaw}"),
        _ => format!("the certificate for {name:?}, like {more} more, {flaw}"),
    })
}

/// Why clients cannot verify what `designated` names.
fn unverifiable(designated: &Designated, certificates: &[Arc<Certificate>]) -> Option<String> {
    let Designated {
        when: Designation::Verifiable,
        name: Some(name),
        addresses,
    } = designated
    else {
        return None;
    };
    let name = name.to_string();
    let name = name.trim_end_matches('.');
    let Some(named) = certificates.iter().find(|it| it.has_name(name)) else {
        return Some(format!(
            "no certificate covers {name}: clients that verify this name will refuse to connect"
        ));
    };
    let lacking = addresses.iter().find(|it| !named.has_address(**it))?;
    Some(format!(
        "the certificate for {name} lacks the address {lacking}: iOS, macOS, Windows and Firefox \
         cannot discover the server at that address, and have to be given its name"
    ))
}
