//! Tests of the time from startup to the first answer.

use std::time::Duration;

use anyhow::ensure;
use hickory_proto::rr::RecordType;
use portolan_testkit::client::DnsClient;
use portolan_testkit::docker::{FakeContainer, FakeDocker};
use portolan_testkit::wait::{clock, eventually, time_limit};

use crate::server::ServerPorts;
use crate::support::portolan;

/// Starts a server and returns the time until it first answers `name`.
fn time_to_answer(corefile: &str, name: &str) -> anyhow::Result<Duration> {
    let ports = ServerPorts::choose();
    let launch = portolan().corefile(&ports.fill(corefile));
    let client = DnsClient::udp(ports.server()).timeout(Duration::from_millis(500));
    let start = clock();
    let process = launch.start()?;
    let is_answered = || {
        client
            .query(name, RecordType::A)
            .is_ok_and(|answer| !answer.answers.is_empty())
    };
    ensure!(
        eventually(is_answered),
        "no answer:\n{}",
        process.lines().join("\n")
    );
    Ok(start.elapsed())
}

#[test]
fn timing_the_first_answer_from_a_hosts_file_comes_within_a_second() -> anyhow::Result<()> {
    let corefile = ".:@dns {
    bind 127.0.0.1
    errors
    health 127.0.0.1:@health
    prometheus 127.0.0.1:@metrics
    forward . 127.0.0.1:1
    cache
    hosts {
        192.0.2.1 a.example
        fallthrough
    }
}
";
    let taken = time_to_answer(corefile, "a.example")?;
    println!("first answer from a hosts file after {taken:?}");
    ensure!(taken < time_limit(Duration::from_secs(1)), "{taken:?}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs idle-cores"]
async fn timing_the_first_answer_about_a_container_comes_within_a_second() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let docker = FakeDocker::start(directory.path().join("docker.sock"))?;
    for number in 0..1000 {
        let name = format!("c{number}.example");
        let id = format!("id{number}");
        docker
            .control()
            .put(FakeContainer::new(&id, "joyride.host.name", &name));
    }
    let corefile = format!(
        ".:@dns {{\n bind 127.0.0.1\n docker-cluster {{\n docker_socket unix://{}\n host_ip \
         192.0.2.5\n fallthrough\n }}\n}}\n",
        docker.path().display()
    );
    let taken = time_to_answer(&corefile, "c999.example")?;
    println!("first answer about one of 1000 containers after {taken:?}");
    ensure!(taken < time_limit(Duration::from_secs(1)), "{taken:?}");
    Ok(())
}

#[test]
fn timing_unresponsive_engine_does_not_delay_startup() -> anyhow::Result<()> {
    let directory = tempfile::tempdir()?;
    let socket = directory.path().join("docker.sock");
    // Accepts connections and never answers.
    let listener = std::os::unix::net::UnixListener::bind(&socket)?;
    let corefile = format!(
        ".:@dns {{\n bind 127.0.0.1\n docker-cluster {{\n docker_socket unix://{}\n host_ip \
         192.0.2.5\n fallthrough\n }}\n hosts {{\n 192.0.2.1 a.example\n fallthrough\n }}\n}}\n",
        socket.display()
    );
    let taken = time_to_answer(&corefile, "a.example")?;
    println!("first answer beside a silent engine after {taken:?}");
    ensure!(taken < time_limit(Duration::from_secs(1)), "{taken:?}");
    drop(listener);
    Ok(())
}
