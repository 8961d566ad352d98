//! The `proxy_files` fuzz target: a file of nginx or Caddy that includes itself and another gives only valid
//! names, in bounded time, and gives the same ones with the line ends of Windows.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use portolan_proto::Name;

use crate::caddy::CaddyFile;
use crate::environment::EnvVariables;
use crate::includes::IncludeListing;
use crate::layout::{Evidence, Layout};
use crate::nginx::NginxFile;
use crate::site::Proxy;
use crate::syntax_error::count_lines;
use crate::tree::{ConfigFile, ConfigRoot, ConfigTree, RootInputs};

/// The files of a configuration. The input is divided between them at its first NUL.
const FILES: [&str; 2] = ["/proxy/main", "/proxy/other"];

/// Reads the input as each of the two proxies does. Returns whether one of them finds a site.
pub fn check(input: &[u8]) -> bool {
    let with_crlf = input
        .split(|octet| *octet == b'\n')
        .collect::<Vec<_>>()
        .join(&b"\r\n"[..]);
    let mut has_site = false;
    for proxy in [Proxy::Nginx, Proxy::Caddy] {
        let found = names(proxy, input);
        has_site |= !found.is_empty();
        // A backslash can escape a line feed, but not both characters.
        if !input.contains(&b'\\') && !input.contains(&b'\r') {
            assert_eq!(names(proxy, &with_crlf), found);
        }
    }
    has_site
}

fn names(proxy: Proxy, input: &[u8]) -> BTreeSet<Name> {
    let mut tree = tree_of(proxy, input);
    loop {
        let mut search = tree.search();
        if tree.set_includes(std::mem::take(&mut search.patterns), true) {
            list_includes(&mut tree);
            continue;
        }
        for site in &search.sites {
            assert_eq!(
                Name::from_host(&site.name.to_string()).as_ref(),
                Ok(&site.name)
            );
            assert!(site.place.line <= Some(count_lines(input) + 1));
        }
        return search.sites.into_iter().map(|site| site.name).collect();
    }
}

fn tree_of(proxy: Proxy, input: &[u8]) -> ConfigTree {
    let variables = EnvVariables::from([("DOMAIN".to_owned(), "example.org".to_owned())]);
    let parse = |text| match proxy {
        Proxy::Caddy => ConfigFile::Caddy(CaddyFile::parse(text, &variables).0),
        _ => ConfigFile::Nginx(NginxFile::parse(text).0),
    };
    let texts = input.splitn(2, |octet| *octet == 0).map(parse);
    let files = FILES.map(Arc::from).into_iter().zip(texts).collect();
    let layout = Layout {
        proxy,
        home: "/proxy".into(),
        entries: vec!["main".to_owned()],
        evidence: Evidence::Name,
        is_single_file: false,
        has_unread_sites: false,
        container: None,
    };
    ConfigTree {
        roots: vec![ConfigRoot {
            layout: Some(layout),
            inputs: RootInputs {
                variables: variables.into(),
                domains: Name::from_host("example.org").into_iter().collect(),
                ..RootInputs::default()
            },
            ..ConfigRoot::default()
        }],
        files,
        serves_every_rule: false,
    }
}

/// Lets each include name one of the files, or both with `*`.
fn list_includes(tree: &mut ConfigTree) {
    for (pattern, listing) in tree.roots.iter_mut().flat_map(|root| &mut root.includes) {
        let matches = |file: &&str| pattern == Path::new(file) || pattern.ends_with("*");
        *listing = IncludeListing {
            files: FILES.into_iter().filter(matches).map(Arc::from).collect(),
            ..IncludeListing::EMPTY
        };
    }
}

#[cfg(test)]
#[path = "../../../../fuzz/mutations.rs"]
mod mutations;

#[test]
fn mutated_files_give_only_valid_names() {
    mutations::run("proxy_files", 10_000, check);
}
