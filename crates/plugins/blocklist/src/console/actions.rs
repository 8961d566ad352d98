//! The kinds of change, with their routes and parameters.

use portolan_console::Operation;

use super::requests::{
    AssignmentParameters, AudienceParameters, ClientNameParameters, ClientParameters,
    ClientStateParameters, ForgetParameters, GroupParameters, ListParameters, MarkParameters,
    NameParameters, NamesParameters, NewListParameters, NoParameters, OfflineParameters,
    OnlineParameters, PauseParameters, ResumeParameters, RuleParameters,
};

/// A kind of change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BlockAction {
    Allow,
    Deny,
    Forget,
    Pause,
    Resume,
    Refresh,
    AddList,
    RemoveList,
    EnableList,
    DisableList,
    MarkList,
    AssignList,
    SetClient,
    TakeClientOffline,
    BringClientOnline,
    RemoveClient,
    SetGroup,
    TakeOffline,
    BringOnline,
    RemoveGroup,
}

/// The route of a change.
#[derive(Debug)]
pub(super) struct ActionRoute {
    pub(super) action: BlockAction,
    pub(super) path: &'static str,
    pub(super) summary: &'static str,
    /// Adds the parameters to the description of the route.
    pub(super) parameters: fn(Operation) -> Operation,
}

pub(super) const ROUTES: &[ActionRoute] = &[
    ActionRoute {
        action: BlockAction::Allow,
        path: "/api/v1/block/allow",
        summary: "Allows names",
        parameters: rule_parameters,
    },
    ActionRoute {
        action: BlockAction::Deny,
        path: "/api/v1/block/deny",
        summary: "Blocks names",
        parameters: rule_parameters,
    },
    ActionRoute {
        action: BlockAction::Forget,
        path: "/api/v1/block/forget",
        summary: "Removes a rule",
        parameters: |operation| {
            operation
                .parameters::<NamesParameters>()
                .parameters::<AudienceParameters>()
                .parameters::<ForgetParameters>()
        },
    },
    ActionRoute {
        action: BlockAction::Pause,
        path: "/api/v1/block/pause",
        summary: "Pauses blocking",
        parameters: |operation| {
            operation
                .parameters::<PauseParameters>()
                .parameters::<AudienceParameters>()
        },
    },
    ActionRoute {
        action: BlockAction::Resume,
        path: "/api/v1/block/resume",
        summary: "Ends the pause of a client or a group, or all pauses",
        parameters: |operation| {
            operation
                .parameters::<AudienceParameters>()
                .parameters::<ResumeParameters>()
        },
    },
    ActionRoute {
        action: BlockAction::Refresh,
        path: "/api/v1/block/refresh",
        summary: "Starts to download or read all lists again, on all members",
        parameters: Operation::parameters::<NoParameters>,
    },
    ActionRoute {
        action: BlockAction::AddList,
        path: "/api/v1/block/lists/add",
        summary: "Adds a list, or changes the one with the same URL",
        parameters: Operation::parameters::<NewListParameters>,
    },
    ActionRoute {
        action: BlockAction::RemoveList,
        path: "/api/v1/block/lists/remove",
        summary: "Removes a list",
        parameters: Operation::parameters::<ListParameters>,
    },
    ActionRoute {
        action: BlockAction::EnableList,
        path: "/api/v1/block/lists/enable",
        summary: "Enables a list",
        parameters: Operation::parameters::<ListParameters>,
    },
    ActionRoute {
        action: BlockAction::DisableList,
        path: "/api/v1/block/lists/disable",
        summary: "Disables a list",
        parameters: Operation::parameters::<ListParameters>,
    },
    ActionRoute {
        action: BlockAction::MarkList,
        path: "/api/v1/block/lists/mark",
        summary: "Sets whether a pause lifts a list",
        parameters: Operation::parameters::<MarkParameters>,
    },
    ActionRoute {
        action: BlockAction::AssignList,
        path: "/api/v1/block/lists/assign",
        summary: "Makes a list apply to one group, or stops that",
        parameters: Operation::parameters::<AssignmentParameters>,
    },
    ActionRoute {
        action: BlockAction::SetClient,
        path: "/api/v1/block/clients/set",
        summary: "Names a client, or moves it to a group",
        parameters: Operation::parameters::<ClientParameters>,
    },
    ActionRoute {
        action: BlockAction::TakeClientOffline,
        path: "/api/v1/block/clients/offline",
        summary: "Takes a client offline, for a duration or until it is brought online",
        parameters: Operation::parameters::<ClientStateParameters>,
    },
    ActionRoute {
        action: BlockAction::BringClientOnline,
        path: "/api/v1/block/clients/online",
        summary: "Ends the offline time of a client, or gives it a duration of more time",
        parameters: Operation::parameters::<ClientStateParameters>,
    },
    ActionRoute {
        action: BlockAction::RemoveClient,
        path: "/api/v1/block/clients/remove",
        summary: "Removes a client with its rules",
        parameters: Operation::parameters::<ClientNameParameters>,
    },
    ActionRoute {
        action: BlockAction::SetGroup,
        path: "/api/v1/block/groups/set",
        summary: "Creates or changes a group",
        parameters: Operation::parameters::<GroupParameters>,
    },
    ActionRoute {
        action: BlockAction::TakeOffline,
        path: "/api/v1/block/groups/offline",
        summary: "Takes a group offline",
        parameters: Operation::parameters::<OfflineParameters>,
    },
    ActionRoute {
        action: BlockAction::BringOnline,
        path: "/api/v1/block/groups/online",
        summary: "Brings a group online until its schedule next starts, or gives it more time",
        parameters: Operation::parameters::<OnlineParameters>,
    },
    ActionRoute {
        action: BlockAction::RemoveGroup,
        path: "/api/v1/block/groups/remove",
        summary: "Removes a group with its rules",
        parameters: Operation::parameters::<NameParameters>,
    },
];

impl ActionRoute {
    /// Returns the name in forms and in the log, such as `allow` or `lists/add`.
    pub(super) fn name(&self) -> &'static str {
        self.path.trim_start_matches("/api/v1/block/")
    }
}

fn rule_parameters(operation: Operation) -> Operation {
    operation
        .parameters::<NamesParameters>()
        .parameters::<AudienceParameters>()
        .parameters::<RuleParameters>()
}
