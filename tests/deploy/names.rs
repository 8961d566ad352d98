//! Checks that no shipped file names a repository or an image that someone else could register.

use std::fs;
use std::path::Path;

use anyhow::ensure;
use portolan_testkit::program;

use super::files::succeed;

/// The words that an image's name follows in Compose files, manifests, templates and commands.
const IMAGE_MARKERS: [&str; 9] = [
    "image:",
    "image",
    "newName:",
    "Repository",
    "FROM",
    "PORTOLAN_IMAGE",
    "--tag",
    "-t",
    "pull",
];

/// The domains that nobody can register (RFC 2606 and RFC 8375).
const RESERVED: [&str; 8] = [
    "invalid",
    "test",
    "example",
    "localhost",
    "example.com",
    "example.net",
    "example.org",
    "home.arpa",
];

#[test]
#[ignore = "needs clone, git"]
fn no_shipped_file_has_a_name_that_someone_else_could_register() -> anyhow::Result<()> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut git = program::command("git");
    // Root runs the tests in a clone that belongs to another user.
    git.args(["-c", "safe.directory=*"]);
    git.args(["ls-files", "--", ":!tests", ":!*/tests/*", ":!*/tests.rs"]);
    let files = succeed(git.current_dir(root))?;
    ensure!(files.lines().any(|file| file == "deploy/compose/host.yml"));
    let mut found = Vec::new();
    for file in files.lines() {
        let bytes = fs::read(root.join(file))?;
        for (index, line) in String::from_utf8_lossy(&bytes).lines().enumerate() {
            if let Some(name) = registrable_name(line) {
                found.push(format!("{file}:{}: {name}", index + 1));
            }
        }
    }
    ensure!(
        found.is_empty(),
        "use portolan.invalid or example.org, which nobody can register: {found:#?}"
    );
    Ok(())
}

#[test]
fn registrable_names_are_told_from_reserved_ones() {
    for (line, is_registrable) in [
        ("image: ghcr.io/portolan-dns/portolan:latest", true),
        ("url = \"https://github.com/someone/portolan\"", true),
        ("See <https://portolan.dev>.", true),
        ("  image: portolan", true),
        ("  image: someone/portolan", true),
        ("  image: ${PORTOLAN_IMAGE:-portolan}", true),
        ("  \"image\": \"portolan\",", true),
        ("<Repository>portolan</Repository>", true),
        ("docker build -t portolan .", true),
        ("docker run --rm portolan:latest check", true),
        ("  image: notexample.org/portolan", true),
        (
            "  image: ${PORTOLAN_IMAGE:-portolan.invalid/portolan}",
            false,
        ),
        ("  newName: registry.example.org:5000/portolan", false),
        ("url: http://portolan:8080/api/v1/status", false),
        ("  container_name: portolan", false),
        ("  image: busybox", false),
    ] {
        assert_eq!(registrable_name(line).is_some(), is_registrable, "{line}");
    }
}

/// Returns the first address or image name in a line that contains the project's name and is not
/// below a reserved domain.
fn registrable_name(line: &str) -> Option<&str> {
    if !line.contains("portolan") {
        return None;
    }
    let words = line
        .split(|c: char| !c.is_ascii_alphanumeric() && !"._-/:".contains(c))
        .flat_map(|word| word.split(":-"))
        .filter(|word| !["", ":"].contains(word));
    let mut previous = "";
    for word in words {
        let is_image = IMAGE_MARKERS.contains(&previous) || word.ends_with(":latest");
        previous = word;
        let url = word.split_once("://").map(|(_, rest)| rest);
        let address = url.unwrap_or(word);
        let host = address
            .split(['/', ':'])
            .next()
            .unwrap_or_default()
            .trim_end_matches('.');
        let has_public_host = host
            .rsplit_once('.')
            .is_some_and(|(_, top)| top.len() > 1 && top.bytes().all(|c| c.is_ascii_lowercase()));
        let is_address = has_public_host && (url.is_some() || word.contains('/'));
        let is_reserved = RESERVED
            .iter()
            .any(|domain| host == *domain || host.ends_with(&format!(".{domain}")));
        if is_reserved || !word.contains("portolan") {
            continue;
        }
        if is_image || is_address {
            return Some(word);
        }
    }
    None
}
