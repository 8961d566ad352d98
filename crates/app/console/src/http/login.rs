//! The routes for logging in to the console and out of it.

use portolan_telemetry::admin::{
    AdminRequest, AdminResponse, AdminRoute, RouteMethod, TokenRejection,
};

use super::get;
use super::url::{form_field, local_page};
use crate::Console;
use crate::page::login::login_page;

impl Console {
    pub(super) fn login_routes(&self) -> [AdminRoute; 3] {
        let post = |route| AdminRoute {
            method: RouteMethod::Post,
            ..route
        };
        [
            get("/login", self, async |console, request| {
                let next = form_field(&request.query, "next").unwrap_or_default();
                match request.identity.author() {
                    Some(_) => redirect(&next, None),
                    None => AdminResponse::Page(console.login_form(&request, &next, "")),
                }
            }),
            post(get("/login", self, async |console, request| {
                console.log_in(&request)
            })),
            post(get("/logout", &(), async |(), request| {
                redirect("", Some(request.identity.log_out()))
            })),
        ]
    }

    /// Responds to an unauthorized request for the page at `path` with the login form. A submitted
    /// form is not repeated after the login; the user returns to the page that contained it.
    pub fn require_login(&self, path: &str, request: &AdminRequest) -> AdminResponse {
        let next = form_field(&request.body, "next").unwrap_or_else(|| match &*request.query {
            "" => path.to_owned(),
            query => format!("{path}?{query}"),
        });
        let notice = match request.body.is_empty() {
            true => "",
            false => "Nothing was changed, because you are not logged in.",
        };
        AdminResponse::ErrorPage {
            status: 401,
            html: self.login_form(request, &next, notice),
        }
    }

    fn log_in(&self, request: &AdminRequest) -> AdminResponse {
        let field = |name| form_field(&request.body, name).unwrap_or_default();
        let next = field("next");
        let (status, notice) = match request.identity.log_in(field("token").trim()) {
            Ok(cookie) => return redirect(&next, Some(cookie)),
            Err(TokenRejection::NotConfigured) => (401, String::new()),
            Err(TokenRejection::Wrong) => (401, "The token is wrong.".to_owned()),
            Err(TokenRejection::TooManyAttempts { seconds }) => (
                429,
                format!("Too many wrong tokens were entered. Try again in {seconds} s."),
            ),
        };
        let html = self.login_form(request, &next, &notice);
        AdminResponse::ErrorPage { status, html }
    }

    fn login_form(&self, request: &AdminRequest, next: &str, notice: &str) -> String {
        login_page(self.page_layout(request), next, notice)
    }
}

fn redirect(next: &str, cookie: Option<String>) -> AdminResponse {
    let location = local_page(next);
    AdminResponse::Redirect { location, cookie }
}
