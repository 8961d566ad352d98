//! The form that sets the first password with the code from the log, or changes the password.

use askama::Template;
use portolan_admin::error::{RequestError, failure};
use portolan_admin::fields::read_or_default;
use portolan_admin::{AdminRequest, AdminResponse, ChangeAuthor, TokenRejection};
use serde::Deserialize;

use super::login::{NOT_LOGGED_IN, describe_rejection, redirect};
use crate::page::notice::Notice;
use crate::page::render;
use crate::page::view::PageLayout;
use crate::text::capitalize;
use crate::{Console, password};

#[derive(Default, Deserialize)]
#[serde(default)]
struct PasswordForm {
    /// The page to return to.
    next: String,
    /// The code from the log, which a visitor must enter.
    code: String,
    /// The password or the token, which someone who has logged in must enter again.
    current: String,
    password: String,
    repeated: String,
}

#[derive(Template)]
#[template(path = "password.html")]
struct PasswordPage<'a> {
    frame: PageLayout,
    /// The kind of secret that the form asks for again: `password` or `token`.
    secret: &'a str,
    next: &'a str,
    /// The reason why the last request failed; empty if none did.
    notice: &'a str,
}

impl Console {
    pub(super) async fn password_page(&self, request: &AdminRequest) -> AdminResponse {
        if !self.may_use_password_form(request).await {
            return self.require_login("/password", request).await;
        }
        let next = read_or_default::<PasswordForm>(&request.query).next;
        AdminResponse::Page(self.password_form(request, &next, "").await)
    }

    pub(super) async fn submit_password(&self, mut request: AdminRequest) -> AdminResponse {
        let form: PasswordForm = read_or_default(&request.body);
        let (status, notice) = match self.apply_password_form(&form, &mut request).await {
            Ok(cookie) => return redirect(&form.next, cookie),
            Err(error) => error.into_sentence(),
        };
        let notice = format!("{}.", capitalize(notice.trim_end_matches('.')));
        let html = match self.may_use_password_form(&request).await {
            true => self.password_form(&request, &form.next, &notice).await,
            false => self.login_form(&request, &form.next, &notice).await,
        };
        AdminResponse::ErrorPage { status, html }
    }

    /// Renders the form. For a visitor, it also repeats the code at the end of the log.
    pub(super) async fn password_form(
        &self,
        request: &AdminRequest,
        next: &str,
        notice: &str,
    ) -> String {
        let settings = &self.view.settings;
        if request.identity.author().is_none() {
            self.access.log_setup_code(settings).await;
        }
        let title = match password::is_set(settings) {
            true => "Change the password",
            false => "Set a password",
        };
        render(&PasswordPage {
            frame: self.page_layout(request).with_title(title),
            secret: self.secret_kind(),
            next,
            notice,
        })
    }

    async fn may_use_password_form(&self, request: &AdminRequest) -> bool {
        request.identity.author().is_some() || self.accepts_setup_code().await
    }

    /// Sets the password, and returns the cookie of a new login if the sender needs one.
    async fn apply_password_form(
        &self,
        form: &PasswordForm,
        request: &mut AdminRequest,
    ) -> Result<Option<String>, RequestError> {
        self.check_sender(form, request).await?;
        if form.password != form.repeated {
            return Err(failure(400, "The two new passwords differ."));
        }
        let author = request.identity.author();
        let name = author
            .as_ref()
            .map_or_else(|| "code from the log".to_owned(), |it| it.to_string());
        let stored = self.store_password(form.password.clone(), &name, request, author.is_none());
        let (hash, change) = stored.await?;
        let cookie = match author {
            None | Some(ChangeAuthor::Login) => Some(
                self.log_in_with_password(&mut request.identity, &hash)
                    .await?,
            ),
            Some(_) => None,
        };
        let notice = Notice {
            text: change.text,
            ..Notice::default()
        };
        self.leave_notice(request, &form.next, notice);
        Ok(cookie)
    }

    /// Checks the code or the current secret. A login alone is not enough, because a child may have
    /// picked up the phone.
    async fn check_sender(
        &self,
        form: &PasswordForm,
        request: &AdminRequest,
    ) -> Result<(), RequestError> {
        let identity = &request.identity;
        let (checked, kind) = match identity.author() {
            Some(ChangeAuthor::Token | ChangeAuthor::User(_)) => return Ok(()),
            Some(_) => {
                let checked = identity.check_token(form.current.trim());
                if checked == Err(TokenRejection::Wrong)
                    && self.verify_password(form.current.clone()).await.is_some()
                {
                    return Ok(());
                }
                (checked, format!("current {}", self.secret_kind()))
            }
            None if self.accepts_setup_code().await => {
                (identity.check_setup_code(&form.code), "code".to_owned())
            }
            None if !form.code.is_empty() && password::is_set(&self.view.settings) => {
                return Err(failure(409, password::ALREADY_SET));
            }
            None => return Err(failure(401, NOT_LOGGED_IN)),
        };
        checked.map_err(|rejection| {
            let (status, detail) = describe_rejection(rejection, &kind);
            failure(status, detail)
        })
    }
}
