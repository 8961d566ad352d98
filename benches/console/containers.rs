//! The time of the list of containers, beside that of the records.

use portolan_testkit::http::HttpRequest;
use portolan_testkit::wait::clock;

use super::household::TOKEN;
use crate::names;
use crate::options::{Options, PortolanBuild};
use crate::servers::ServerCommand;
use crate::servers::engine::{ContainerEngine, HOST_ADDRESS, container};
use crate::statistics::{median, milliseconds};
use crate::table::Table;

/// Times each page after a change, when the engine must be asked, and once more. Each container has
/// three names, a project and a rule of Traefik.
pub(super) fn measure(build: &PortolanBuild, options: &Options) -> anyhow::Result<()> {
    let count = options.names.unwrap_or(1_000);
    let engine = ContainerEngine::start()?;
    for number in 0..count {
        let name = names::owner(number);
        engine.control().put(
            container(&format!("{number:012x}"), &name)
                .with(
                    "com.docker.compose.project",
                    &format!("project{}", number / 4),
                )
                .with("traefik.http.routers.web.rule", &format!("Host(`{name}`)")),
        );
    }
    let docker = engine.directive(
        "linger 0s\n unknown_action nxdomain\n \
         names {container}.home.arpa {container}.{project}.home.arpa",
    );
    let directives = format!("health $HTTP\n console {{\n token_file token\n}}\n {docker}");
    let server = ServerCommand::portolan(build, ".", &directives)
        .file("token", TOKEN)
        .start()?;
    server.await_answer(&names::owner(0), HOST_ADDRESS)?;
    let title = format!("milliseconds for a page with {count} containers");
    let mut table = Table::new(&title, "page | after a change | again");
    for path in [
        "/services",
        "/api/v1/services?limit=200",
        "/api/v1/containers",
        "/api/v1/records?limit=1000",
    ] {
        let mut times = [Vec::new(), Vec::new()];
        for round in 0..options.rounds.unwrap_or(21) {
            let id = format!("f{round}");
            let name = "new.example.org";
            engine.control().run(container(&id, name));
            server.await_answer(name, HOST_ADDRESS)?;
            engine.control().destroy(&id);
            server.await_denial(name)?;
            for times in &mut times {
                let start = clock();
                let page = HttpRequest::get(path)
                    .fields(&[&format!("Authorization: Bearer {TOKEN}")])
                    .send_to(server.http)?
                    .success()?;
                times.push(milliseconds(start.elapsed()));
                anyhow::ensure!(
                    !page.contains("Only the records"),
                    "the engine has not replied"
                );
            }
        }
        let [changed, again] = times.map(median);
        table.row(format!("{path} | {changed:.1} | {again:.1}"));
    }
    table.print()
}
