//! The API and the form that set the password. The first one needs the code from the log.

use portolan_admin::accounts::password;
use portolan_admin::accounts::password::PasswordChange;
use portolan_admin::error::{RequestError, failure};
use portolan_admin::fields::read_or_default;
use portolan_admin::{AdminRequest, AdminResponse, ChangeAuthor, TokenRejection};
use portolan_inspection::text::capitalize;
use portolan_members::ChangedSetting;
use serde::Deserialize;

use super::login::{describe_rejection, redirect};
use crate::Console;
use crate::console::guard::NOT_LOGGED_IN;
use crate::page::notice::Notice;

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

/// Sets the password that a request contains, and ends all logins.
pub(crate) async fn set_password(
    console: &Console,
    request: &AdminRequest,
) -> Result<PasswordChange, RequestError> {
    let author = request.identity.author();
    let Some(author) =
        author.filter(|author| matches!(author, ChangeAuthor::Token | ChangeAuthor::User(_)))
    else {
        return Err(failure(
            403,
            "a login cannot change the password through the API: use the console's \
                     form or token_file, or run portolan password on the server's host",
        ));
    };
    let password = password::read_password(&request.body)?;
    let author = author.to_string();
    let (_, change) = store_password(console, password, &author, request, false).await?;
    Ok(change)
}

/// Stores a password, and adds to the report what the other members say.
async fn store_password(
    console: &Console,
    password: String,
    author: &str,
    request: &AdminRequest,
    is_first: bool,
) -> Result<(String, PasswordChange), RequestError> {
    let stored = console
        .access
        .accounts
        .store_password(password, author, &request.identity, is_first)
        .await?;
    let elsewhere = console
        .members
        .confirm_on_members(stored.version_before, &ChangedSetting::Other)
        .await;
    let text = [vec![stored.text.to_owned()], elsewhere].concat().join(" ");
    Ok((stored.hash, PasswordChange { text }))
}

pub(super) async fn password_page(console: &Console, request: &AdminRequest) -> AdminResponse {
    if !may_use_password_form(console, request).await {
        return console.require_login("/password", request).await;
    }
    let next = read_or_default::<PasswordForm>(&request.query).next;
    AdminResponse::Page(console.password_form(request, &next, "").await)
}

pub(super) async fn submit_password(console: &Console, mut request: AdminRequest) -> AdminResponse {
    let form: PasswordForm = read_or_default(&request.body);
    let (status, notice) = match apply_password_form(console, &form, &mut request).await {
        Ok(cookie) => return redirect(&form.next, cookie),
        Err(error) => error.into_sentence(),
    };
    let notice = format!("{}.", capitalize(notice.trim_end_matches('.')));
    let html = if may_use_password_form(console, &request).await {
        console.password_form(&request, &form.next, &notice).await
    } else {
        console.login_form(&request, &form.next, &notice).await
    };
    AdminResponse::ErrorPage { status, html }
}

async fn may_use_password_form(console: &Console, request: &AdminRequest) -> bool {
    request.identity.author().is_some() || console.accepts_setup_code().await
}

/// Sets the password, and returns the cookie of a new login if the sender needs one.
async fn apply_password_form(
    console: &Console,
    form: &PasswordForm,
    request: &mut AdminRequest,
) -> Result<Option<String>, RequestError> {
    check_sender(console, form, request).await?;
    if form.password != form.repeated {
        return Err(failure(400, "The two new passwords differ."));
    }
    let author = request.identity.author();
    let name = author
        .as_ref()
        .map_or_else(|| "code from the log".to_owned(), |it| it.to_string());
    let stored = store_password(
        console,
        form.password.clone(),
        &name,
        request,
        author.is_none(),
    );
    let (hash, change) = stored.await?;
    let cookie = match author {
        None | Some(ChangeAuthor::Login) => Some(
            console
                .access
                .accounts
                .log_in_with_password(&mut request.identity, &hash)
                .await?,
        ),
        Some(_) => None,
    };
    let notice = Notice::success(change.text);
    console.leave_notice(request, &form.next, notice);
    Ok(cookie)
}

/// Checks the code or the current secret. A login alone is not enough, because a child may have
/// picked up the phone.
async fn check_sender(
    console: &Console,
    form: &PasswordForm,
    request: &AdminRequest,
) -> Result<(), RequestError> {
    let identity = &request.identity;
    let (checked, kind) = match identity.author() {
        Some(ChangeAuthor::Token | ChangeAuthor::User(_)) => return Ok(()),
        Some(_) => {
            let checked = identity.check_token(form.current.trim());
            if checked == Err(TokenRejection::Wrong)
                && console
                    .access
                    .accounts
                    .verify_password(form.current.clone())
                    .await
                    .is_some()
            {
                return Ok(());
            }
            (checked, format!("current {}", console.secret_kind()))
        }
        None if console.accepts_setup_code().await => {
            (identity.check_setup_code(&form.code), "code".to_owned())
        }
        None if !form.code.is_empty() && password::is_set(&console.view.settings) => {
            return Err(failure(409, password::ALREADY_SET));
        }
        None => return Err(failure(401, NOT_LOGGED_IN)),
    };
    checked.map_err(|rejection| {
        let (status, detail) = describe_rejection(rejection, &kind);
        failure(status, detail)
    })
}
