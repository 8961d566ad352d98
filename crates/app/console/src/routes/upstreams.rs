//! The API for the upstreams in the settings.

mod page;

use portolan_admin::error::{UrlParameterError, failure};
use portolan_admin::fields::{self, Fields};
use portolan_admin::handler::{handler, respond};
use portolan_admin::{AdminRequest, AdminRoute, RouteMethod};
use portolan_forward::UpstreamZone;
use portolan_inspection::upstreams::UpstreamSettingList;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::Console;
use crate::openapi::Operation;
use crate::upstreams::{
    RouterRequest, UpstreamConfirmation, UpstreamRefusal, UpstreamRequest, change_upstreams,
};

/// The result of a change of the upstreams.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
pub struct UpstreamChangeReport {
    /// A message that describes the change and names the hosts on which it has no effect.
    pub text: String,
}

#[derive(Clone, Copy)]
enum UpstreamAction {
    Set,
    Router,
    Reset,
}

#[derive(Deserialize, JsonSchema)]
struct SetParameters {
    /// The providers and addresses, separated by spaces, commas or semicolons.
    servers: String,
    /// The domain or address range whose names they get. Without it, they get the public names.
    zone: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct RouterParameters {
    /// The IP address of the router.
    address: String,
    /// Its domain. Without it, the router is asked.
    domain: Option<String>,
}

#[derive(Deserialize, JsonSchema)]
struct ResetParameters {
    /// The domain or address range. Without it and `router`, the servers for public names are reset.
    zone: Option<String>,
    /// Whether to reset all zones of the router.
    #[serde(default)]
    router: bool,
}

#[derive(Deserialize, JsonSchema)]
struct ForceParameter {
    /// Whether to make the change even if the test of the servers fails.
    #[serde(default)]
    force: bool,
}

pub(super) fn upstream_routes(console: &Console) -> [AdminRoute; 6] {
    let list = handler(console, async |console, request| {
        let checked = fields::expect_none(&request.query);
        respond(checked.map(|()| console.view.upstreams.list()))
    });
    let change = |action| {
        handler(console, move |console, request| async move {
            let result = match Fields::of_request(&request) {
                Ok(fields) => apply(&console, &request, action, fields).await,
                Err(error) => Err(error.into()),
            };
            respond(match result {
                Ok(UpstreamConfirmation { text, .. }) => Ok(UpstreamChangeReport { text }),
                Err(UpstreamRefusal::Other(error)) => Err(error),
                Err(UpstreamRefusal::TestFailed(cause)) => Err(failure(
                    422,
                    format!(
                        "{cause}. Nothing has changed. To make the change anyway, add --force."
                    ),
                )),
            })
        })
    };
    let page = handler(console, async |console, request| {
        page::show(&console, &request)
    });
    let form = handler(console, async |console, request| {
        page::submit(&console, &request).await
    });
    [
        (RouteMethod::Get, "/api/v1/upstreams/settings", list),
        (
            RouteMethod::Post,
            "/api/v1/upstreams/set",
            change(UpstreamAction::Set),
        ),
        (
            RouteMethod::Post,
            "/api/v1/upstreams/router",
            change(UpstreamAction::Router),
        ),
        (
            RouteMethod::Post,
            "/api/v1/upstreams/reset",
            change(UpstreamAction::Reset),
        ),
        (RouteMethod::Get, "/upstreams", page),
        (RouteMethod::Post, "/upstreams", form),
    ]
    .map(|(method, path, handle)| console.authorized_route(method, path, handle))
}

pub(super) fn operations() -> [Operation; 4] {
    let change = |path, summary| Operation::new::<UpstreamChangeReport>("post", path, summary);
    [
        Operation::new::<UpstreamSettingList>(
            "get",
            "/upstreams/settings",
            "The upstreams in the settings",
        ),
        change(
            "/upstreams/set",
            "Tests and sets the servers for public names or a zone",
        )
        .parameters::<SetParameters>()
        .parameters::<ForceParameter>(),
        change(
            "/upstreams/router",
            "Tests the router, and gives it the zones of its devices",
        )
        .parameters::<RouterParameters>()
        .parameters::<ForceParameter>(),
        change(
            "/upstreams/reset",
            "Leaves public names or zones to the Corefile again",
        )
        .parameters::<ResetParameters>()
        .parameters::<ForceParameter>(),
    ]
    .map(Operation::authorized)
}

async fn apply(
    console: &Console,
    request: &AdminRequest,
    action: UpstreamAction,
    mut fields: Fields,
) -> Result<UpstreamConfirmation, UpstreamRefusal> {
    let ForceParameter { force } = fields.take()?;
    let change = action.read(fields)?;
    change_upstreams(console, request, change, force).await
}

impl UpstreamAction {
    fn read(self, mut fields: Fields) -> Result<UpstreamRequest, UrlParameterError> {
        // An empty variable in a script must not turn the change of a zone into one of all public names.
        if fields.take_empty("zone") {
            return Err(UrlParameterError::new("zone", "the zone is empty"));
        }
        match self {
            Self::Set => {
                let SetParameters { servers, zone } = fields.finish()?;
                Ok(UpstreamRequest::Set {
                    zone: parse_zone(zone.as_deref())?,
                    servers: servers
                        .parse()
                        .map_err(|cause: String| UrlParameterError::new("servers", cause))?,
                })
            }
            Self::Router => {
                let RouterParameters { address, domain } = fields.finish()?;
                RouterRequest::parse(&address, domain.as_deref()).map(UpstreamRequest::Router)
            }
            Self::Reset => match fields.finish()? {
                ResetParameters {
                    zone,
                    router: false,
                } => parse_zone(zone.as_deref()).map(UpstreamRequest::Reset),
                ResetParameters { zone: None, .. } => Ok(UpstreamRequest::ResetRouter),
                ResetParameters { .. } => Err(UrlParameterError::new(
                    "zone",
                    "give either a zone or router",
                )),
            },
        }
    }
}

fn parse_zone(text: Option<&str>) -> Result<UpstreamZone, UrlParameterError> {
    let zone = text.map_or(Ok(UpstreamZone::Public), str::parse);
    zone.map_err(|cause| UrlParameterError::new("zone", cause))
}
