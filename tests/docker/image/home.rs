//! Runs `deploy/home` on simulated machines, with the commands of the manual.

pub(super) mod fixture;

use std::thread;

use anyhow::{Context as _, anyhow, ensure};
use portolan_testkit::wait::eventually;

use self::fixture::{BLOCKED, FakeInternet, HomeHost, LISTED};

const HOME_GUIDE: &str = include_str!("../../../docs/guides/home.md");

const BACKUP_GUIDE: &str = include_str!("../../../docs/guides/backup.md");

#[test]
#[ignore = "needs the static binary: just test-packaged"]
fn a_house_starts_gains_a_second_host_and_moves_to_a_third() -> anyhow::Result<()> {
    let (site, image) = super::machines(3)?;
    let internet = FakeInternet::start(&site)?;
    let host = |number| {
        let host = HomeHost::new(&site, number, &internet)?;
        host.shell(&format!(
            "docker tag {} portolan.invalid/portolan",
            image.name()
        ))?;
        anyhow::Ok(host)
    };
    let first = host(0)?;
    let second = host(1)?;
    let third = host(2)?;
    start(&first).context("the first host")?;
    join(&first, &second).context("the second host")?;
    for line in [
        "group set kids",
        &format!("client set tablet {} --group kids", site.client_address()),
        "block deny games.example.net --group kids",
        "record set nas.home.arpa A 192.0.2.7",
    ] {
        second.command(line)?;
    }
    let has_answers = |host: &HomeHost<'_>| {
        host.await_answer("nas.home.arpa", "192.0.2.7")?;
        host.await_answer("www.example.net", &internet.address)?;
        host.await_answer("games.example.net", BLOCKED)?;
        host.await_answer(LISTED, BLOCKED)
    };
    has_answers(&first)?;
    has_answers(&second)?;
    keeps_neighbors_out(&first, &internet).context("the first host's neighbors")?;
    keeps_neighbors_out(&second, &internet).context("the second host's neighbors")?;

    third.write("portolan.json", &back_up_under_load(&first)?)?;
    third.up()?;
    third.shell(line_with(BACKUP_GUIDE, "portolan restore - ")?)?;
    has_answers(&third).context("the third host")?;

    // This is the owner after `docker cp`.
    third.shell(
        "docker exec portolan busybox chown -R 0:0 /var/lib/portolan\ndocker restart portolan",
    )?;
    has_answers(&third).context("with the wrong owner")
}

fn start(host: &HomeHost<'_>) -> anyhow::Result<()> {
    let commands: Vec<_> = HOME_GUIDE
        .lines()
        .skip_while(|line| !line.starts_with("~~~"))
        .skip(1)
        .take_while(|line| !line.starts_with("~~~"))
        .collect();
    ensure!(commands.len() <= 4, "{commands:?}");
    let (start, later): (Vec<_>, Vec<_>) = commands
        .into_iter()
        .partition(|it| !it.starts_with("docker exec") && !it.starts_with("docker logs"));
    host.shell(&format!("cd ../..\n{}", start.join("\n")))?;
    host.machine.await_healthy("portolan")?;
    let output = host.shell(&later.join("\n"))?;
    ensure!(output.contains("enter this code"), "{output}");
    host.await_answer(LISTED, BLOCKED)?;
    let status = host.command("status --wait 1m --json")?;
    ensure!(!status.contains("no_state_directory"), "{status}");
    Ok(())
}

fn join(first: &HomeHost<'_>, second: &HomeHost<'_>) -> anyhow::Result<()> {
    first.shell(line_with(HOME_GUIDE, "CLUSTER_SECRET=")?)?;
    let variables = first.shell("cat .env")?;
    ensure!(variables.trim().lines().count() == 2, "{variables}");
    ensure!(first.shell("stat -c %a .env")?.trim() == "600");
    refuses_to_start_a_cluster_without_a_secret(second)?;
    second.write(".env", &variables)?;
    first.up()?;
    refuses_to_start_without_its_corefile(second)?;
    second.up()?;
    second.await_answer(LISTED, BLOCKED)?;
    eventually(|| second.command("status").map(drop))
}

fn refuses_to_start_a_cluster_without_a_secret(host: &HomeHost<'_>) -> anyhow::Result<()> {
    host.shell("export CLUSTER_ENABLED=true\ndocker compose up -d")?;
    eventually(|| {
        let log = host.shell("docker logs portolan 2>&1")?;
        ensure!(log.contains("the cluster needs a secret"), "{log}");
        Ok(())
    })
}

/// Starts a host as if it had got an `.env` that names `local`, but not that directory.
fn refuses_to_start_without_its_corefile(host: &HomeHost<'_>) -> anyhow::Result<()> {
    host.shell("export CONFIG_DIRECTORY=./local\ndocker compose up -d")?;
    eventually(|| {
        let log = host.shell("docker logs portolan 2>&1")?;
        ensure!(log.contains("/etc/coredns/Corefile: No such file"), "{log}");
        Ok(())
    })
}

/// Sets a password, and tries what other containers on the same host must not achieve.
fn keeps_neighbors_out(host: &HomeHost<'_>, internet: &FakeInternet) -> anyhow::Result<()> {
    host.shell("echo 'that of the owner' | docker exec -i portolan portolan password")?;
    ensure!(host.command("explain www.example.net")?.contains("cached"));
    let console = format!("--at {}:8080", host.machine.address());
    for (options, at) in [
        ("--network host", ""),
        ("--network host --user 1000", ""),
        ("--network host", "--at 127.0.0.1:8080"),
        ("--network bridge", &console),
    ] {
        let run = format!("docker run --rm -i {options} portolan.invalid/portolan");
        host.shell(&format!("{run} status {at}"))?;
        for line in [
            "password",
            "queries",
            "records",
            "containers",
            "members",
            "flush www.example.net",
            "explain www.example.net",
            "explain nas.home.arpa",
        ] {
            let output = host.shell(&format!(
                "! echo 'that of a neighbor' | {run} {line} {at} 2>&1"
            ));
            let output = output.with_context(|| format!("{options}: {line}"))?;
            let says_where = output.contains("docker exec") || output.contains("PORTOLAN_TOKEN");
            let has_leaked = output.contains("cached") || output.contains("192.0.2.7");
            ensure!(says_where && !has_leaked, "{options}: {line}: {output}");
        }
    }

    // The engine knows the parent of an image that it has built, but not of one that it has pulled or loaded.
    host.shell(
        "printf 'FROM portolan.invalid/portolan\\nLABEL coredns.host.name=bank.example.net\\n' \
         | docker build --tag pulled -
         docker save --output pulled.tar pulled
         docker rmi pulled
         docker load --input pulled.tar
         rm pulled.tar
         docker run -d --name pulled --no-healthcheck --entrypoint busybox pulled sleep 600",
    )?;
    host.await_answer("pulled.home.arpa", host.machine.address())?;
    ensure!(host.answer("bank.example.net")? == internet.address);
    host.shell("docker rm --force pulled").map(drop)
}

/// Returns a backup that was taken while queries and changes arrived.
fn back_up_under_load(host: &HomeHost<'_>) -> anyhow::Result<String> {
    let command = line_with(BACKUP_GUIDE, "portolan backup - ")?;
    let changes = "for n in 1 2 3 4 5 6 7 8; do portolan block deny $n.example.net; done";
    let script = format!("docker exec portolan sh -ec '{changes}' &\n{command}\nwait $!");
    thread::scope(|scope| {
        let backup = scope.spawn(|| host.shell(&script));
        while !backup.is_finished() {
            ensure!(host.answer(LISTED)? == BLOCKED);
        }
        backup.join().map_err(|_| anyhow!("panicked"))?
    })?;
    host.shell("cat portolan-*.json")
}

fn line_with<'a>(page: &'a str, text: &str) -> anyhow::Result<&'a str> {
    page.lines()
        .find(|line| line.contains(text))
        .with_context(|| format!("the manual has no {text:?}"))
}
