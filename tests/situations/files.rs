//! Tests of files that are overwritten with the same size and modification time, as by `cp -p`.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::time::SystemTime;

use tempfile::TempDir;

use crate::server::TestServer;

#[test]
fn a_change_is_noticed_without_a_new_size_or_date() -> anyhow::Result<()> {
    for (directive, text) in [
        ("hosts PATH", "192.0.2.LAST www.example.org\n"),
        (
            "file PATH",
            "@ 60 SOA ns admin LAST 60 60 60 60\n@ NS ns.example.net.\nwww A 192.0.2.LAST\n",
        ),
    ] {
        let directory = TempDir::new()?;
        let path = directory.path().join("records");
        write_with_fixed_date(&path, &text.replace("LAST", "1"))?;
        let directive = directive.replace("PATH", &path.to_string_lossy());
        let server = TestServer::start(&format!("example.org:@dns {{\n{directive}\n}}\n"))?;
        server
            .ports
            .await_address("www.example.org", [192, 0, 2, 1])?;
        write_with_fixed_date(&path, &text.replace("LAST", "2"))?;
        server
            .ports
            .await_address("www.example.org", [192, 0, 2, 2])?;
    }
    Ok(())
}

fn write_with_fixed_date(path: &Path, text: &str) -> anyhow::Result<()> {
    let mut file = File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .open(path)?;
    file.write_all(text.as_bytes())?;
    Ok(file.set_modified(SystemTime::UNIX_EPOCH)?)
}
