//! The API and the page for block lists, rules and pauses.

mod allow;
mod change;
mod explain;
pub(crate) mod items;
mod operations;
mod page;
pub(crate) mod text;

use askama::Template;
use portolan_console::http::parameters::paginated;
use portolan_console::http::{get, handler, respond};
use portolan_console::page::render;
use portolan_console::{
    ActiveConfigSnapshot, BoxFuture, Console, ConsolePlugin, ExplainContext, Operation, PageLink,
    QueryExplanation, ServerStatus,
};
use portolan_telemetry::admin::{AdminRequest, AdminRoute, RouteMethod};

use self::allow::AllowControls;
use self::change::BlockAction;
use self::items::{BlockListItem, BlockPauseItem, BlockRuleItem};
use crate::BlocklistService;

/// The handler of the requests about blocking.
#[derive(Clone)]
struct BlockingConsole {
    console: Console,
    service: BlocklistService,
}

#[derive(Template)]
#[template(path = "home.html")]
struct HomeSection {
    summary: String,
}

impl ConsolePlugin for BlocklistService {
    /// The state of the lists needs no login, but rules and pauses do, because they name clients.
    fn routes(&self, console: &Console) -> Vec<AdminRoute> {
        let state = &BlockingConsole {
            console: console.clone(),
            service: self.clone(),
        };
        let form = handler(state, async |state, request| {
            state.submit_block_form(&request).await
        });
        let rules = handler(state, async |state, request| {
            respond(paginated(&request.query, state.block_rules(), |rule| {
                format!("{} {}", rule.name, rule.client.as_deref().unwrap_or(""))
            }))
        });
        let pauses = handler(state, async |state, request| {
            respond(paginated(&request.query, state.block_pauses(), |pause| {
                pause.client.clone().unwrap_or_default()
            }))
        });
        let mut routes = vec![
            get("/block", state, async |state, request| {
                state.block_page(&request)
            }),
            console.authorized_route(RouteMethod::Post, "/block", form),
            get("/api/v1/block/lists", state, async |state, request| {
                respond(paginated(&request.query, state.block_lists(), |list| {
                    list.source.clone()
                }))
            }),
            console.authorized_route(RouteMethod::Get, "/api/v1/block/rules", rules),
            console.authorized_route(RouteMethod::Get, "/api/v1/block/pauses", pauses),
        ];
        for (action, path) in BlockAction::ROUTES {
            let change = handler(
                &(state.clone(), action),
                async |(state, action), request| {
                    // Ignoring the body could turn a pause for one client into a pause for all.
                    let fields = format!("{}&{}", request.query, request.body);
                    respond(
                        state
                            .change_blocking(action, &fields, &[], &request.identity)
                            .await,
                    )
                },
            );
            routes.push(console.authorized_route(RouteMethod::Post, path, change));
        }
        routes
    }

    fn operations(&self) -> Vec<Operation> {
        operations::all()
    }

    fn link(&self) -> Option<PageLink> {
        Some(PageLink {
            page: "block",
            label: "Blocking",
        })
    }

    fn explain<'a>(
        &'a self,
        explanation: &'a mut QueryExplanation,
        query: &'a ExplainContext<'a>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(explain::explain(self, explanation, query))
    }

    fn explain_actions(
        &self,
        explanation: &QueryExplanation,
        request: &AdminRequest,
    ) -> Option<String> {
        Some(render(&AllowControls::new(explanation, request)?))
    }

    fn fill_status(&self, status: &mut ServerStatus, _: &ActiveConfigSnapshot) {
        let lists = self.lists();
        let failing = || lists.iter().filter(|it| it.error.is_some());
        status.lists = lists.len();
        status.lists_failing = failing().count();
        status.lists_missing = failing().filter(|it| it.last_success.is_none()).count();
        status.list_rules = lists.iter().map(|it| it.rules).sum();
        let pauses = self.pauses();
        let general = pauses.iter().find(|it| it.client.is_none());
        status.blocking_paused_s = general.map(|pause| pause.remaining.as_secs().max(1));
        status.client_pauses = pauses.iter().filter(|it| it.client.is_some()).count();
    }

    fn home_section(&self, status: &ServerStatus) -> Option<String> {
        let summary = status.blocking_summary()?;
        Some(render(&HomeSection { summary }))
    }
}

impl BlockingConsole {
    fn block_lists(&self) -> Vec<BlockListItem> {
        let lists = self.service.lists().into_iter();
        lists
            .map(|list| BlockListItem::new(&list, self.console.handles().redact))
            .collect()
    }

    fn block_rules(&self) -> Vec<BlockRuleItem> {
        let rules = self.service.rules().into_iter();
        let mut rules: Vec<_> = rules.map(BlockRuleItem::from).collect();
        rules.sort_unstable();
        rules
    }

    fn block_pauses(&self) -> Vec<BlockPauseItem> {
        let pauses = self.service.pauses().into_iter();
        let mut pauses: Vec<_> = pauses.map(BlockPauseItem::from).collect();
        pauses.sort_unstable();
        pauses
    }
}
