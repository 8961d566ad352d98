//! Routes for programs that send a token or the password in HTTP Basic credentials.

use tokio::sync::Mutex;

use super::Accounts;
use crate::credentials::TokenRejection;
use crate::handler::{handler, route};
use crate::identity::RequestIdentity;
use crate::named_token::NamedTokenAccess;
use crate::route::{AdminResponse, AdminRoute, RouteAccessLevel, RouteHandler, RouteMethod};

/// Held while credentials are checked. Programs send several requests at once, and only the first
/// should have to hash the password.
static TURN: Mutex<()> = Mutex::const_new(());

impl Accounts {
    /// Creates a route that needs a token or the password in Basic credentials, or a sender that is
    /// authorized in another way. `handle` also gets the requests of read-only tokens.
    pub fn basic_route(
        &self,
        method: RouteMethod,
        path: &'static str,
        handle: RouteHandler,
    ) -> AdminRoute {
        let state = &(self.clone(), handle);
        let guarded = handler(
            state,
            async |(accounts, handle), mut request| match accounts
                .authenticate(&mut request.identity)
                .await
            {
                Ok(()) => handle.respond(request).await,
                Err((status, detail)) => AdminResponse::ErrorText { status, detail },
            },
        );
        AdminRoute {
            method,
            access: RouteAccessLevel::Basic,
            named_tokens: NamedTokenAccess::All,
            ..route(path, guarded)
        }
    }

    /// Authorizes the sender, or returns the status and the message of its refusal.
    async fn authenticate(&self, identity: &mut RequestIdentity) -> Result<(), (u16, String)> {
        if identity.author().is_some() || identity.is_read_only() {
            return Ok(());
        }
        let Some(secret) = identity.basic_password().map(str::to_owned) else {
            let detail = "this request needs any user name, and a token or the console's password \
                          as the password";
            return Err((401, detail.to_owned()));
        };
        let are_loaded = self.settings.ensure_loaded().await.is_ok();
        self.apply_settings();
        let _turn = TURN.lock().await;
        match identity.authenticate(&secret) {
            Ok(()) => return Ok(()),
            Err(rejection @ TokenRejection::TooManyAttempts { .. }) => {
                return Err((429, rejection.to_string()));
            }
            Err(rejection @ TokenRejection::Removed) => return Err((401, rejection.to_string())),
            Err(TokenRejection::Wrong | TokenRejection::NotConfigured) => {}
        }
        if let Some(hash) = self.verify_password(secret.clone()).await {
            identity.accept_password(&secret, &hash);
            return Ok(());
        }
        // After status 401, Home Assistant stops asking until someone enters the credentials again.
        if !are_loaded {
            identity.forgive_named_token(&secret);
            return Err((503, "the stored tokens cannot be read now".to_owned()));
        }
        let detail = "the password is neither a token nor the console's password";
        Err((401, detail.to_owned()))
    }
}
