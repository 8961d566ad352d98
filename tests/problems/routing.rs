//! Directives and server blocks that no query reaches.

use anyhow::ensure;
use portolan_testkit::process::Signal;

use super::{await_cleared, await_raised};
use crate::cli::site::Site;
use crate::dns::upstream::Upstream;

const HEAD: &str = ".:@dns {\nbind 127.0.0.1\nhealth 127.0.0.1:@health\n";

#[test]
fn a_directive_that_no_query_reaches_is_a_problem_until_the_remedy_is_applied() -> anyhow::Result<()>
{
    let upstream = Upstream::answering(60)?;
    let fill = |lines: &str| {
        format!("{HEAD}{lines}\n}}\n").replace("UPSTREAM", &upstream.addr().to_string())
    };
    for (broken, title, remedy, fixed) in [
        (
            "hosts /dev/null\nforward . UPSTREAM",
            "Address queries do not reach forward at Corefile:5:1.",
            "Add fallthrough to hosts at Corefile:4:1, or remove forward.",
            "hosts /dev/null {\nfallthrough\n}\nforward . UPSTREAM",
        ),
        (
            "forward . UPSTREAM\nforward example.org UPSTREAM",
            "No query reaches forward at Corefile:5:1.",
            "Move it above the forward at Corefile:4:1: the first match is used.",
            "forward example.org UPSTREAM\nforward . UPSTREAM",
        ),
        (
            "forward example.org UPSTREAM\n}\nexample.org:@dns {\nbind 127.0.0.1\nlog",
            "No query reaches forward at Corefile:4:1.",
            "Move forward to the server block at Corefile:6:1, or remove it.",
            "}\nexample.org:@dns {\nbind 127.0.0.1\nforward example.org UPSTREAM",
        ),
    ] {
        let site = Site::start(&fill(broken))?;
        let problem = await_raised(&site, "unreachable_directive", title)?;
        ensure!(problem["remedy"] == remedy, "{problem}");
        site.rewrite(&fill(fixed))?;
        site.process.signal(Signal::SIGHUP)?;
        await_cleared(&site, "unreachable_directive")?;
        site.ports
            .await_address("www.example.org", [192, 0, 2, 1])?;
    }
    Ok(())
}

#[test]
fn a_view_behind_a_block_without_one_is_a_problem() -> anyhow::Result<()> {
    let open = format!("{HEAD}whoami\n}}\n");
    let view = ".:@dns {\nbind 127.0.0.1\nview a {\nexpr type() == 'A'\n}\nwhoami\n}\n";
    let site = Site::start(&format!("{open}{view}"))?;
    let problem = await_raised(&site, "unreachable_block", "Corefile:6:1")?;
    ensure!(
        problem["remedy"] == "Move this block above the one at Corefile:1:1.",
        "{problem}"
    );
    await_cleared(&site, "unreachable_directive")?;
    site.rewrite(&format!("{view}{open}"))?;
    site.process.signal(Signal::SIGHUP)?;
    await_cleared(&site, "unreachable_block")
}
