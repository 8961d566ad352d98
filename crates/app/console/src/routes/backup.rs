//! The API and the page for backups.

use std::sync::Arc;
use std::time::Duration;

use askama::Template;
use parking_lot::Mutex;
use portolan_admin::error::{RequestError, failure};
use portolan_admin::fields::{Fields, expect_none, read_or_default};
use portolan_admin::handler::{handler, respond};
use portolan_admin::{AdminRequest, AdminResponse, AdminRoute, NamedTokenAccess, RouteMethod};
use portolan_backup::{ConvertedBackup, MAX_FILE_BYTES, RestoreReport};
use portolan_inspection::text::{capitalize, format_timestamp};
use portolan_runtime::clock::wall_time;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::Console;
use crate::page::render;
use crate::page::view::PageLayout;

/// The handler of the page.
#[derive(Clone)]
struct BackupConsole {
    console: Console,
    /// The last file that was previewed, which a browser cannot send again without a script.
    pending: Arc<Mutex<Option<PendingFile>>>,
}

struct PendingFile {
    id: String,
    file: Arc<ConvertedBackup>,
}

#[derive(Deserialize, JsonSchema)]
struct RestoreParameters {
    #[serde(default)]
    dry_run: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct BackupForm {
    download: Option<String>,
    /// The ID of the previewed file to restore.
    file: String,
}

#[derive(Template)]
#[template(path = "backup.html")]
struct BackupPage {
    frame: PageLayout,
    problem: Option<String>,
    report: Option<RestoreReport>,
    /// The ID of the file that waits for a confirmation.
    pending: Option<String>,
}

/// The time for which a previewed file can be confirmed.
const PREVIEW_LIFETIME: Duration = Duration::from_mins(15);

pub(crate) fn backup_routes(console: &Console) -> [AdminRoute; 5] {
    let state = &BackupConsole {
        console: console.clone(),
        pending: Arc::default(),
    };
    let download = handler(console, async |console, request| {
        let file = async {
            expect_none(&request.query)?;
            download_backup(&console).await
        };
        file.await.unwrap_or_else(RequestError::into_response)
    });
    let restore = handler(console, async |console, request| {
        respond(restore_upload(&console, request).await)
    });
    let page = handler(state, async |state, request| {
        if read_or_default::<BackupForm>(&request.query)
            .download
            .is_none()
        {
            return state.show(&request, Ok(state.page(&request)));
        }
        download_backup(&state.console)
            .await
            .unwrap_or_else(|error| state.show(&request, Err(error)))
    });
    let preview = handler(state, async |state, mut request| {
        let page = state.preview(&mut request).await;
        state.show(&request, page)
    });
    let confirm = handler(state, async |state, request| {
        state.show(&request, state.confirm(&request).await)
    });
    let upload = |path, handler| {
        let route = console.authorized_route(RouteMethod::Post, path, handler);
        AdminRoute {
            handler: route.handler.with_upload(MAX_FILE_BYTES),
            named_tokens: NamedTokenAccess::Refused,
            ..route
        }
    };
    [
        console.authorized_route(RouteMethod::Get, "/api/v1/backup", download),
        upload("/api/v1/restore", restore),
        console.authorized_route(RouteMethod::Get, "/backup", page),
        upload("/backup", preview),
        console
            .authorized_route(RouteMethod::Post, "/restore", confirm)
            .with_named_tokens(NamedTokenAccess::Refused),
    ]
}

async fn download_backup(console: &Console) -> Result<AdminResponse, RequestError> {
    let time = format_timestamp(wall_time());
    let date = time.split('T').next().unwrap_or_default();
    Ok(AdminResponse::Download {
        media_type: "application/json",
        file_name: format!("portolan-{}-{date}.json", console.view.host()),
        body: console.backups.back_up().await?.into_bytes(),
    })
}

async fn restore_upload(
    console: &Console,
    mut request: AdminRequest,
) -> Result<RestoreReport, RequestError> {
    let RestoreParameters { dry_run } = Fields::parse_verbatim(&request.query)?.finish()?;
    let file = console.backups.read_upload(&mut request).await?;
    console.backups.restore(file, &request, dry_run).await
}

impl BackupConsole {
    async fn preview(&self, request: &mut AdminRequest) -> Result<BackupPage, RequestError> {
        let file = self.console.backups.read_upload(request).await?;
        let report = self
            .console
            .backups
            .restore(Arc::clone(&file), request, true)
            .await?;
        let pending = (!report.changes.is_empty()).then(|| self.keep(file));
        Ok(BackupPage {
            report: Some(report),
            pending,
            ..self.page(request)
        })
    }

    /// Keeps a file for its confirmation, and returns its ID.
    fn keep(&self, file: Arc<ConvertedBackup>) -> String {
        let id = format!("{:032x}", rand::random::<u128>());
        *self.pending.lock() = Some(PendingFile {
            id: id.clone(),
            file,
        });
        let pending = Arc::clone(&self.pending);
        let expired = id.clone();
        self.console.tasks.spawn(async move {
            tokio::time::sleep(PREVIEW_LIFETIME).await;
            pending.lock().take_if(|it| it.id == expired);
        });
        id
    }

    async fn confirm(&self, request: &AdminRequest) -> Result<BackupPage, RequestError> {
        let id = read_or_default::<BackupForm>(&request.body).file;
        let pending = self.pending.lock().take_if(|it| it.id == id);
        let detail = "this preview has expired or was already confirmed: choose the file again";
        let file = pending.ok_or_else(|| failure(409, detail))?.file;
        let report = Some(self.console.backups.restore(file, request, false).await?);
        Ok(BackupPage {
            report,
            ..self.page(request)
        })
    }

    fn page(&self, request: &AdminRequest) -> BackupPage {
        BackupPage {
            frame: self
                .console
                .page_layout(request)
                .with_title("Backup and restore"),
            problem: None,
            report: None,
            pending: None,
        }
    }

    fn show(
        &self,
        request: &AdminRequest,
        page: Result<BackupPage, RequestError>,
    ) -> AdminResponse {
        match page.map_err(RequestError::into_parts) {
            Ok(page) => AdminResponse::Page(render(&page)),
            Err((status, detail)) => {
                let problem = Some(capitalize(detail.trim_end_matches('.')));
                let html = render(&BackupPage {
                    problem,
                    ..self.page(request)
                });
                AdminResponse::ErrorPage { status, html }
            }
        }
    }
}
