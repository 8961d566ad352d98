//! Describes the operations of the API for `openapi.json`.

use portolan_admin::accounts::password::{NewPassword, PasswordChange};
use portolan_admin::accounts::tokens::{
    NewTokenParameters, TokenChange, TokenItem, TokenParameters,
};
use portolan_backup::{Backup, RestoreReport};
use portolan_cluster::MemberStatus;
use portolan_inspection::containers::ContainerList;
use portolan_inspection::{
    AddressPoolItem, ClientItem, NameChangeItem, QueryExplanation, RecordItem, RecordSourceItem,
    ServerStatus, UpstreamItem,
};
use serde_json::json;

use super::containers::ContainerSearch;
use super::often_off::{HostMarkReport, HostParameters};
use super::services::{ServicePage, ServiceSearch};
use super::wan::WanReport;
use crate::console::Console;
use crate::openapi::Operation;
use crate::parameters::{ClientSearch, EventParameters, ExplainParameters, RecordParameters};
use crate::{CacheFlushReport, DismissalReport};

fn built_in() -> Vec<Operation> {
    let flag = json!({"type": "boolean", "default": false});
    vec![
        Operation::new::<ServerStatus>("get", "/status", "The state of the server"),
        Operation::new::<QueryExplanation>("get", "/explain", "Explains the answer for a name")
            .parameters::<ExplainParameters>(),
        Operation::list::<RecordItem>("/records", "The local records by name, forward names first")
            .parameters::<RecordParameters>(),
        Operation::new::<ServicePage>("get", "/services", "The services of all members")
            .parameters::<ServiceSearch>()
            .paginated(),
        Operation::new::<ContainerList>("get", "/containers", "The containers of all members")
            .parameters::<ContainerSearch>()
            .paginated_on_request(),
        Operation::new::<PasswordChange>(
            "post",
            "/password",
            "Sets the console's password, and ends all logins",
        )
        .with_body::<NewPassword>()
        .authorized(),
        Operation::list::<TokenItem>("/tokens", "The named tokens").authorized(),
        Operation::new::<TokenChange>(
            "post",
            "/tokens/add",
            "Makes a token, and returns its secret",
        )
        .parameters::<NewTokenParameters>()
        .authorized(),
        Operation::new::<TokenChange>("post", "/tokens/remove", "Removes a token on all members")
            .parameters::<TokenParameters>()
            .authorized(),
        Operation::new::<Backup>(
            "get",
            "/backup",
            "A backup of the settings and the dynamic zones",
        )
        .authorized(),
        Operation::new::<RestoreReport>(
            "post",
            "/restore",
            "Restores a backup; the body may also be a Teleporter archive of Pi-hole or \
             AdGuardHome.yaml",
        )
        .typed_query("dry_run", "Whether to only report the changes", &flag)
        .with_body::<Backup>()
        .authorized(),
        Operation::new::<DismissalReport>(
            "post",
            "/dismiss",
            "Dismisses the changes of the settings that have lost",
        )
        .authorized(),
        Operation::list::<NameChangeItem>(
            "/changes",
            "The names that were added or removed most recently",
        ),
        Operation::list::<MemberStatus>("/members", "The members of the cluster"),
        Operation::new::<HostMarkReport>(
            "post",
            "/members/often-off",
            "Marks a host whose absence is no alarm",
        )
        .parameters::<HostParameters>()
        .authorized(),
        Operation::new::<HostMarkReport>("post", "/members/always-on", "Removes that mark")
            .parameters::<HostParameters>()
            .authorized(),
        Operation::list::<RecordSourceItem>("/sources", "The sources of names"),
        Operation::list::<ClientItem>("/clients", "The clients of this server")
            .parameters::<ClientSearch>()
            .authorized(),
        Operation::list::<UpstreamItem>("/upstreams", "The upstreams and their states"),
        Operation::list::<AddressPoolItem>("/pools", "The pools and the states of their targets"),
        Operation::new::<WanReport>("get", "/wan", "The public address and its sources"),
        Operation::text(
            "/events",
            "text/event-stream",
            "An event stream: `status` each second, `change` with an id, and on request and with \
             the token `query`",
        )
        .parameters::<EventParameters>(),
        Operation::new::<CacheFlushReport>(
            "post",
            "/flush",
            "Removes a name from the caches of all members",
        )
        .authorized()
        .query("name", "The name")
        .required()
        .query("type", "The type; all without it")
        .typed_query("below", "Whether to remove the names below it too", &flag),
    ]
}

pub(super) fn all_operations(console: &Console) -> Vec<Operation> {
    let of_plugins = console
        .plugins
        .routes
        .iter()
        .flat_map(|plugin| plugin.operations());
    built_in()
        .into_iter()
        .chain(super::editor::operations::operations())
        .chain(super::upstreams::operations())
        .chain(of_plugins)
        .collect()
}
