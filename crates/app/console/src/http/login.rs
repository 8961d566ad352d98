//! The routes for logging in to the console and out of it.

use portolan_telemetry::admin::{
    AdminRequest, AdminResponse, AdminRoute, RouteMethod, TokenRejection,
};
use serde::Deserialize;

use super::fields::read_or_default;
use super::url::local_page;
use super::{get, handler, respond};
use crate::page::login::login_page;
use crate::{Console, password};

#[derive(Default, Deserialize)]
#[serde(default)]
struct LoginForm {
    /// The page to return to.
    next: Option<String>,
    /// The token or the password.
    token: String,
}

impl Console {
    pub(super) fn login_routes(&self) -> [AdminRoute; 4] {
        let post = |route| AdminRoute {
            method: RouteMethod::Post,
            ..route
        };
        let password = handler(self, async |console, request| {
            respond(console.set_password(&request).await)
        });
        [
            self.authorized_route(RouteMethod::Post, "/api/v1/password", password),
            get("/login", self, async |console, request| {
                let next = read_or_default::<LoginForm>(&request.query)
                    .next
                    .unwrap_or_default();
                match request.identity.author() {
                    Some(_) => redirect(&next, None),
                    None => AdminResponse::Page(console.login_form(&request, &next, "")),
                }
            }),
            post(get("/login", self, async |console, request| {
                console.log_in(&request).await
            })),
            post(get("/logout", self, async |console, request| {
                console.end_password_login(&request.identity).await;
                redirect("", Some(request.identity.log_out()))
            })),
        ]
    }

    /// Responds to an unauthorized request for the page at `path` with the login form. A submitted
    /// form is not repeated after the login; the user returns to the page that contained it.
    pub fn require_login(&self, path: &str, request: &AdminRequest) -> AdminResponse {
        let form: LoginForm = read_or_default(&request.body);
        let next = form.next.unwrap_or_else(|| match &*request.query {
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

    async fn log_in(&self, request: &AdminRequest) -> AdminResponse {
        let form: LoginForm = read_or_default(&request.body);
        let (next, secret, kind) = (
            form.next.unwrap_or_default(),
            form.token,
            self.secret_kind(),
        );
        let (status, notice) = match request.identity.log_in(secret.trim()) {
            Ok(cookie) => return redirect(&next, Some(cookie)),
            Err(TokenRejection::NotConfigured) => (401, String::new()),
            Err(TokenRejection::Wrong) => {
                match self.log_in_with_password(&request.identity, secret).await {
                    Ok(Some(cookie)) => return redirect(&next, Some(cookie)),
                    Ok(None) => (401, format!("The {kind} is wrong.")),
                    Err(error) => (507, format!("The login failed: {error}.")),
                }
            }
            Err(TokenRejection::TooManyAttempts { seconds }) => (
                429,
                format!("Too many wrong {kind}s were entered. Try again in {seconds} s."),
            ),
        };
        let html = self.login_form(request, &next, &notice);
        AdminResponse::ErrorPage { status, html }
    }

    fn login_form(&self, request: &AdminRequest, next: &str, notice: &str) -> String {
        login_page(self.page_layout(request), self.secret_kind(), next, notice)
    }

    /// Returns what the login form asks for.
    fn secret_kind(&self) -> &'static str {
        match password::is_set(&self.0.settings) {
            true => "password",
            false => "token",
        }
    }
}

fn redirect(next: &str, cookie: Option<String>) -> AdminResponse {
    let location = local_page(next);
    AdminResponse::Redirect { location, cookie }
}
