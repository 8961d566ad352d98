//! The API and the pages for lists, rules, pauses, clients and groups.

mod actions;
mod allow;
mod change;
mod device_names;
mod devices;
mod explain;
pub(crate) mod findings;
mod form;
pub(crate) mod items;
mod operations;
mod outlook;
mod page;
mod protection;
mod report;
pub(crate) mod requests;
mod rule_list;
mod status;
pub(crate) mod text;

use std::sync::Arc;

use askama::Template;
use portolan_admin::error::RequestError;
use portolan_admin::fields::{Fields, expect_none};
use portolan_admin::handler::{get, handler, respond};
use portolan_admin::{AdminRequest, AdminRoute, NamedTokenAccess, RouteMethod};
use portolan_backup::{BackupPart, BackupPlugin};
use portolan_clients::ClientIdentity;
use portolan_console::page::render;
use portolan_console::page::view::PageLayout;
use portolan_console::parameters::{paginated, paginated_by};
use portolan_console::{
    ClientPagePlugin, ClientSections, Console, ConsolePlugin, ControlsPlugin, Operation,
    OverviewPlugin, PageLink, PluginRegistry, RoutePlugin,
};
use portolan_household::catalog::CATALOG;
use portolan_inspection::clients::devices::Device;
use portolan_inspection::status::StatusPlugin;
use portolan_inspection::{
    ActiveConfigSnapshot, ExplainContext, ExplainPlugin, ListPager, QueryExplanation, ServerStatus,
};
use portolan_members::{BlockingPlugin, BlockingReport};
use portolan_runtime::BoxFuture;
use portolan_runtime::clock::now;

use self::actions::ROUTES;
use self::allow::AllowControls;
use self::device_names::DeviceNames;
use self::items::{
    BlockChangeReport, BlockListItem, BlockPauseItem, GroupItem, NamedClientItem, ServiceItem,
};
use self::report::Reader;
use self::rule_list::RuleList;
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
    fn register(self: Arc<Self>, plugins: &mut PluginRegistry) {
        plugins.pages.routes.push(Arc::<Self>::clone(&self));
        plugins.pages.controls.push(Arc::<Self>::clone(&self));
        plugins.pages.overview.push(Arc::<Self>::clone(&self));
        plugins.pages.clients.push(Arc::<Self>::clone(&self));
        plugins.explain.push(Arc::<Self>::clone(&self));
        plugins.status.push(Arc::<Self>::clone(&self));
        plugins.blocking.push(Arc::<Self>::clone(&self));
        plugins.backup.push(self);
    }
}

impl RoutePlugin for BlocklistService {
    /// Any reader gets the state of the lists. The other settings always need a login, because they
    /// name clients.
    fn routes(&self, console: &Console) -> Vec<AdminRoute> {
        let state = &BlockingConsole {
            console: console.clone(),
            service: self.clone(),
        };

        let rules = handler(
            &(state.clone(), RuleList::default()),
            async |(state, list), request| {
                let index = state.service.index();
                let seen = state.console.view.clients.identities();
                let names = DeviceNames::new(&index.household, &seen);
                respond(list.page(&index.household, &names, &request.query))
            },
        );
        let pauses = handler(state, async |state, request| {
            respond(paginated(
                &request.query,
                state.service.pause_items(),
                BlockPauseItem::clients,
            ))
        });
        let paged = (state.clone(), Arc::new(ListPager::new(&console.tasks)));
        let clients = handler(&paged, async |(state, pager), request| {
            let configured = state.console.view.clients.configured_names();
            let all = || NamedClientItem::all(&state.service.index(), &configured);
            respond(paginated_by(&pager, &request.query, all, |client| {
                client.name.clone()
            }))
        });
        let groups = handler(state, async |state, request| {
            let index = state.service.index();
            let groups = index.groups().map(|group| GroupItem::new(&index, group));
            respond(paginated(&request.query, groups.collect(), |group| {
                group.name.clone()
            }))
        });
        let services = handler(state, async |state, request| {
            let page = |services| {
                paginated(&request.query, services, |service: &ServiceItem| {
                    service.id.clone()
                })
            };
            respond(
                state
                    .services()
                    .await
                    .and_then(|services| Ok(page(services)?)),
            )
        });
        let blocking = handler(self, async |service, request| {
            let parameters = expect_none(&request.query).map_err(RequestError::from);
            respond(parameters.and_then(|()| service.state_item()))
        });
        let mut routes = vec![
            console.authorized_route(RouteMethod::Get, "/api/v1/block/services", services),
            get("/api/v1/block/lists", state, async |state, request| {
                let lists = state.block_lists(request.identity.author().is_some());
                respond(paginated(&request.query, lists, |list| {
                    format!("{} {}", list.name, list.source)
                }))
            })
            .with_named_tokens(NamedTokenAccess::All),
            console
                .authorized_route(RouteMethod::Get, "/api/v1/block/state", blocking)
                .with_named_tokens(NamedTokenAccess::All),
            get("/api/v1/block/catalog", state, async |_, request| {
                respond(paginated(&request.query, CATALOG.to_vec(), |entry| {
                    entry.name.to_owned()
                }))
            }),
            console.authorized_route(RouteMethod::Get, "/api/v1/block/clients", clients),
            console.authorized_route(RouteMethod::Get, "/api/v1/block/groups", groups),
            console.authorized_route(RouteMethod::Get, "/api/v1/block/rules", rules),
            console.authorized_route(RouteMethod::Get, "/api/v1/block/pauses", pauses),
        ];
        routes.extend(state.page_routes());
        for route in ROUTES {
            let change = handler(&(state.clone(), route), async |(state, route), request| {
                let change = async {
                    let fields = Fields::of_request(&request)?;
                    state.change_blocking(route, fields, &request).await
                };
                let result = change.await.map(BlockChangeReport::from);
                respond(result.map_err(|failure| failure.worded_for(Reader::CommandLine)))
            });
            routes.push(console.authorized_route(RouteMethod::Post, route.path, change));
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
            icon: "M12 2l8 3v7c0 5-4 8-8 10-4-2-8-5-8-10V5z",
        })
    }
}

impl ControlsPlugin for BlocklistService {
    fn banners(&self, console: &Console, frame: &PageLayout) -> Option<String> {
        self.is_on_overview()
            .then(|| page::banners(self, console, frame))
    }

    fn explain_actions(
        &self,
        explanation: &QueryExplanation,
        request: &AdminRequest,
    ) -> Option<String> {
        Some(render(&AllowControls::new(explanation, request)?))
    }
}

impl OverviewPlugin for BlocklistService {
    fn overview_lead(&self, frame: &PageLayout) -> Option<String> {
        self.is_on_overview()
            .then(|| page::family::lead(self, frame))
    }

    fn home_section(&self, status: &ServerStatus) -> Option<String> {
        let summary = status.blocking_summary()?;
        Some(render(&HomeSection { summary }))
    }
}

impl ClientPagePlugin for BlocklistService {
    fn client_sections<'a>(
        &'a self,
        _: &'a Console,
        frame: &'a PageLayout,
        device: &'a Device,
        sections: &'a mut ClientSections,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async {
            if self.is_configured() {
                page::client::add_sections(&self.index(), frame, device, sections);
            }
        })
    }

    fn client_group(&self, client: &ClientIdentity) -> Option<String> {
        self.is_configured()
            .then(|| page::client::group_label(&self.index(), client))
    }

    fn clients_section(&self, frame: &PageLayout) -> Option<String> {
        self.is_configured()
            .then(|| page::groups::cards(&self.index(), frame))
    }
}

impl ExplainPlugin for BlocklistService {
    fn explain<'a>(
        &'a self,
        explanation: &'a mut QueryExplanation,
        query: &'a ExplainContext<'a>,
    ) -> BoxFuture<'a, ()> {
        Box::pin(explain::explain(self, explanation, query))
    }

    fn explains_to_visitors(&self) -> bool {
        true
    }
}

impl StatusPlugin for BlocklistService {
    fn fill_status(&self, status: &mut ServerStatus, _: &ActiveConfigSnapshot) {
        self.add_to_status(status);
    }
}

impl BlockingPlugin for BlocklistService {
    fn blocking_report(&self) -> Option<BlockingReport> {
        self.is_configured().then(|| self.report())
    }

    fn apply_settings(&self, awaits_lists: bool) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.refresh_index().await;
            if awaits_lists {
                for list in self.running_lists() {
                    list.first_attempt_done.cancelled().await;
                }
            }
        })
    }
}

impl BackupPlugin for BlocklistService {
    fn backup_part(&self, _: &Arc<ActiveConfigSnapshot>) -> Option<Box<dyn BackupPart>> {
        Some(Box::new(self.clone()))
    }
}

impl BlockingConsole {
    fn block_lists(&self, is_authorized: bool) -> Vec<BlockListItem> {
        self.service
            .lists()
            .into_iter()
            .map(|list| BlockListItem::new(&list, self.console.view.redact))
            .map(|list| {
                if is_authorized {
                    list
                } else {
                    list.for_visitor()
                }
            })
            .collect()
    }

    /// Returns the services of the catalog, which this may download for the first time.
    async fn services(&self) -> Result<Vec<ServiceItem>, RequestError> {
        let catalog = self
            .service
            .catalog()
            .await
            .map_err(|error| RequestError::Server {
                status: 503,
                detail: format!(
                    "the catalog of services is not loaded: {}",
                    (self.console.view.redact)(&error)
                ),
            })?;
        Ok(catalog
            .services
            .all()
            .iter()
            .map(ServiceItem::from)
            .collect())
    }
}

impl BlocklistService {
    /// Returns the pauses that have not ended.
    fn pause_items(&self) -> Vec<BlockPauseItem> {
        let index = self.index();
        let mut pauses: Vec<_> = index
            .household
            .pauses()
            .iter()
            .filter(|pause| now() < pause.until)
            .map(BlockPauseItem::from)
            .collect();
        pauses.sort_unstable();
        pauses
    }
}
