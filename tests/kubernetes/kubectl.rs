//! Tests that the real kubectl works against the fake API server.

use anyhow::ensure;
use portolan_testkit::kubernetes::objects::{ingress, route, service};
use portolan_testkit::process::ProcessBuilder;

use super::fixture::{A1, api};

#[test]
#[ignore = "needs kubectl"]
fn kubectl_lists_and_watches_at_the_fake() -> anyhow::Result<()> {
    let api = api(&[
        service("one", A1),
        service("dev/two", A1),
        ingress("three", "", ""),
        route("four", "", ""),
    ])?;
    let kubectl = |line: &str| {
        ProcessBuilder::program("kubectl")?
            .env("HOME", ".")
            .env("KUBECONFIG", "config")
            .file("config", &api.kubeconfig())
            .args(line.split(' '))
            .start()
    };
    let mut list = kubectl("get svc,ingresses,httproutes -A --chunk-size=1")?;
    for name in ["/one", "/two", "/three", "/four"] {
        list.wait_for_line(name)?;
    }
    ensure!(list.wait()?.success() && api.requests("continue=").len() == 1);
    let watch = kubectl("get httproutes -A -w --output-watch-events")?;
    watch.wait_for_line("four")?;
    api.put(&route("five", "", ""));
    watch.wait_for_line("five")?;
    api.delete(&route("five", "", ""));
    watch.wait_for_line("DELETED").map(drop)
}
