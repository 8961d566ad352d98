//! The API and the page for tokens.

use askama::Template;
use portolan_admin::accounts::tokens::{TokenChange, TokenItem};
use portolan_admin::error::RequestError;
use portolan_admin::fields::Fields;
use portolan_admin::handler::{handler, respond};
use portolan_admin::{AdminRequest, AdminResponse, AdminRoute, NamedTokenAccess, RouteMethod};
use portolan_members::ChangedSetting;
use schemars::JsonSchema;
use serde::Deserialize;

use crate::Console;
use crate::page::notice::Notice;
use crate::page::render;
use crate::page::view::PageLayout;
use crate::parameters::paginated;

#[derive(Template)]
#[template(path = "tokens.html")]
struct TokensPage {
    frame: PageLayout,
    tokens: Vec<TokenItem>,
    /// The secret of the token that has just been added.
    secret: Option<String>,
}

/// The fields of the page's forms that the API does not have.
#[derive(Deserialize, JsonSchema)]
struct TokenForm {
    form: TokenAction,
    /// The page to return to, which only the login form uses if the login has ended.
    #[serde(rename = "next")]
    _next: Option<String>,
}

#[derive(Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum TokenAction {
    Add,
    Remove,
}

pub(crate) fn token_routes(console: &Console) -> [AdminRoute; 5] {
    let list = handler(console, async |console, request| {
        let page = |tokens| {
            paginated(&request.query, tokens, |token: &TokenItem| {
                token.name.clone()
            })
        };
        respond(
            console
                .access
                .accounts
                .tokens()
                .await
                .and_then(|tokens| Ok(page(tokens)?)),
        )
    });
    let change = |action| {
        handler(
            &(console.clone(), action),
            async |(console, action), request| {
                respond(match Fields::of_request(&request) {
                    Ok(fields) => apply_token_action(&console, action, fields, &request).await,
                    Err(error) => Err(error.into()),
                })
            },
        )
    };
    let page = handler(console, async |console, request| {
        let page = tokens_page(&console, &request).await;
        page.map_or_else(
            |error| console.error_page(&request, error),
            |page| AdminResponse::Page(render(&page)),
        )
    });
    let form = handler(console, async |console, request| {
        submit_token_form(&console, &request)
            .await
            .unwrap_or_else(|error| console.error_page(&request, error))
    });
    [
        (RouteMethod::Get, "/api/v1/tokens", list),
        (
            RouteMethod::Post,
            "/api/v1/tokens/add",
            change(TokenAction::Add),
        ),
        (
            RouteMethod::Post,
            "/api/v1/tokens/remove",
            change(TokenAction::Remove),
        ),
        (RouteMethod::Get, "/tokens", page),
        (RouteMethod::Post, "/tokens", form),
    ]
    .map(|(method, path, handle)| {
        let route = console.authorized_route(method, path, handle);
        route.with_named_tokens(NamedTokenAccess::Refused)
    })
}

async fn apply_token_action(
    console: &Console,
    action: TokenAction,
    fields: Fields,
    request: &AdminRequest,
) -> Result<TokenChange, RequestError> {
    let accounts = &console.access.accounts;
    let identity = &request.identity;
    let ((mut change, version_before), kind) = match action {
        TokenAction::Add => (
            accounts.add_token(fields.finish()?, identity).await?,
            ChangedSetting::Token,
        ),
        TokenAction::Remove => (
            accounts.remove_token(fields.finish()?, identity).await?,
            ChangedSetting::Other,
        ),
    };
    if let Some(before) = version_before {
        let elsewhere = console.members.confirm_on_members(before, &kind).await;
        change.text = [vec![change.text], elsewhere].concat().join(" ");
    }
    Ok(change)
}

async fn tokens_page(
    console: &Console,
    request: &AdminRequest,
) -> Result<TokensPage, RequestError> {
    Ok(TokensPage {
        frame: console.page_layout(request).with_title("Tokens"),
        tokens: console.access.accounts.tokens().await?,
        secret: None,
    })
}

/// Applies a form. A new secret is in the response itself, so that the server need not keep it
/// across a redirect.
async fn submit_token_form(
    console: &Console,
    request: &AdminRequest,
) -> Result<AdminResponse, RequestError> {
    let mut fields = Fields::parse(&request.body)?;
    let action = fields.take::<TokenForm>()?.form;
    let result = apply_token_action(console, action, fields, request).await;
    let mut page = tokens_page(console, request).await?;
    Ok(match result.map_err(RequestError::into_sentence) {
        Ok(TokenChange { text, token, .. }) => {
            let notice = Notice::success(text);
            if token.is_none() {
                return Ok(console.redirect_with(request, "tokens", notice));
            }
            page.frame.notice = Some(notice);
            page.secret = token;
            page.frame.rejected_form.clear();
            AdminResponse::Page(render(&page))
        }
        Err((status, detail)) => {
            page.frame.notice = Some(Notice::refusal(&detail));
            let html = render(&page);
            AdminResponse::ErrorPage { status, html }
        }
    })
}
