//! The routes for logging in to the console and out of it.

use portolan_admin::fields::read_or_default;
use portolan_admin::handler::{get, handler, respond};
use portolan_admin::url::local_page;
use portolan_admin::{
    AdminRequest, AdminResponse, AdminRoute, NamedTokenAccess, RouteMethod, TokenRejection,
};
use serde::Deserialize;

use crate::Console;
use crate::accounts::password;
use crate::page::login::login_page;

#[derive(Default, Deserialize)]
#[serde(default)]
struct LoginForm {
    /// The page to return to.
    next: Option<String>,
    /// The token or the password.
    token: String,
}

/// The notice for a form from someone whose login has ended.
pub(super) const NOT_LOGGED_IN: &str = "Nothing was changed, because you are not logged in.";

impl Console {
    pub(super) fn login_routes(&self) -> [AdminRoute; 6] {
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
                    None => AdminResponse::Page(console.login_form(&request, &next, "").await),
                }
            }),
            post(get("/login", self, async |console, request| {
                console.log_in(request).await
            })),
            get("/password", self, async |console, request| {
                console.password_page(&request).await
            }),
            post(get("/password", self, async |console, request| {
                console.submit_password(request).await
            })),
            post(get("/logout", self, async |console, request| {
                console
                    .access
                    .accounts
                    .end_password_login(&request.identity)
                    .await;
                redirect("", Some(request.identity.log_out()))
            })),
        ]
        .map(|route| route.with_named_tokens(NamedTokenAccess::Refused))
    }

    /// Responds to an unauthorized request for the page at `path` with the login form. A submitted
    /// form is not repeated after the login; the user returns to the page that contained it.
    pub async fn require_login(&self, path: &str, request: &AdminRequest) -> AdminResponse {
        let form: LoginForm = read_or_default(&request.body);
        let next = form.next.unwrap_or_else(|| match &*request.query {
            "" => path.to_owned(),
            query => format!("{path}?{query}"),
        });
        let notice = match request.body.is_empty() {
            true => "",
            false => NOT_LOGGED_IN,
        };
        AdminResponse::ErrorPage {
            status: 401,
            html: self.login_form(request, &next, notice).await,
        }
    }

    async fn log_in(&self, mut request: AdminRequest) -> AdminResponse {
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
                match self.access.accounts.verify_password(secret).await {
                    Some(hash) => match self
                        .access
                        .accounts
                        .log_in_with_password(&mut request.identity, &hash)
                        .await
                    {
                        Ok(cookie) => return redirect(&next, Some(cookie)),
                        Err(error) => (507, format!("The login failed: {error}.")),
                    },
                    None => describe_rejection(TokenRejection::Wrong, kind),
                }
            }
            Err(rejection) => describe_rejection(rejection, kind),
        };
        let html = self.login_form(&request, &next, &notice).await;
        AdminResponse::ErrorPage { status, html }
    }

    /// Renders the login form or, if there is nothing to log in with, the form for the first
    /// password.
    pub(super) async fn login_form(
        &self,
        request: &AdminRequest,
        next: &str,
        notice: &str,
    ) -> String {
        let accepts_code = self.accepts_setup_code().await;
        if accepts_code && !request.identity.can_log_in() {
            return self.password_form(request, next, notice).await;
        }
        let frame = self.page_layout(request);
        login_page(frame, self.secret_kind(), next, notice, accepts_code)
    }

    /// Returns what the login form asks for.
    pub(super) fn secret_kind(&self) -> &'static str {
        match password::is_set(&self.view.settings) {
            true => "password",
            false => "token",
        }
    }
}

/// Returns the status and the message for a secret of this `kind` that was not accepted.
pub(super) fn describe_rejection(rejection: TokenRejection, kind: &str) -> (u16, String) {
    match rejection {
        TokenRejection::NotConfigured | TokenRejection::Wrong | TokenRejection::Removed => {
            (401, format!("The {kind} is wrong."))
        }
        TokenRejection::TooManyAttempts { seconds } => (
            429,
            format!("Too many wrong {kind}s were entered. Try again in {seconds} s."),
        ),
    }
}

pub(super) fn redirect(next: &str, cookie: Option<String>) -> AdminResponse {
    let location = local_page(next);
    AdminResponse::Redirect { location, cookie }
}
