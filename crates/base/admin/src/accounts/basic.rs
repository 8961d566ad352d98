//! Routes for programs that send a token or the password in HTTP Basic credentials.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::timeout;

use super::Accounts;
use crate::credentials::TokenRejection;
use crate::handler::{handler, route};
use crate::identity::RequestIdentity;
use crate::named_token::NamedTokenAccess;
use crate::route::{AdminResponse, AdminRoute, RouteAccessLevel, RouteHandler, RouteMethod};

/// Held while credentials are checked. Programs send several requests at once, and only the first
/// should have to hash the password.
static TURN: Mutex<()> = Mutex::const_new(());

/// The time that a request waits for the store, whose disk may hang.
const STORE_TIMEOUT: Duration = Duration::from_secs(5);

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
                Err(refusal) => refusal,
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
    async fn authenticate(&self, identity: &mut RequestIdentity) -> Result<(), AdminResponse> {
        let refuse = |status, detail| Err(AdminResponse::ErrorText { status, detail });
        if identity.author().is_some() || identity.is_read_only() {
            return Ok(());
        }
        let Some(secret) = identity.basic_password().map(str::to_owned) else {
            let detail = "this request needs any user name, and a token or the console's password \
                          as the password";
            return refuse(401, detail.to_owned());
        };
        let are_loaded = self.credentials.is_named_token(&secret)
            || matches!(
                timeout(STORE_TIMEOUT, self.settings.ensure_loaded()).await,
                Ok(Ok(()))
            );
        self.apply_settings();
        let _turn = TURN.lock().await;
        match identity.authenticate(&secret) {
            Ok(()) => return Ok(()),
            Err(rejection @ TokenRejection::TooManyAttempts { seconds }) => {
                let detail = rejection.to_string();
                return Err(AdminResponse::TooManyRequests { seconds, detail });
            }
            Err(rejection @ (TokenRejection::Removed | TokenRejection::Repeated)) => {
                return refuse(401, rejection.to_string());
            }
            Err(TokenRejection::Wrong | TokenRejection::NotConfigured) => {}
        }
        let hash_before = self.password_hash().unwrap_or_default();
        if let Some(hash) = self.verify_password(secret.clone()).await {
            identity.accept_password(&secret, &hash);
            return Ok(());
        }
        // After status 401, Home Assistant stops asking until someone enters the credentials again.
        if !are_loaded {
            identity.forgive_named_token(&secret);
            return refuse(503, "the stored tokens cannot be read now".to_owned());
        }
        self.credentials
            .remember_wrong_password(&secret, &hash_before);
        refuse(401, TokenRejection::Repeated.to_string())
    }
}
