//! The controls with which the explain page allows a blocked name.

use askama::Template;
use portolan_admin::AdminRequest;
use portolan_admin::url::link;
use portolan_console::page::login::PageRights;
use portolan_inspection::QueryExplanation;

/// The buttons that allow a name, or the link to the login that they need.
#[derive(Template)]
#[template(path = "allow.html")]
pub(super) struct AllowControls {
    rights: PageRights,
    name: String,
    /// The client for which the first button allows the name.
    client: String,
    /// The page to return to.
    next: String,
    /// The URL of the login page.
    login: String,
}

impl AllowControls {
    /// Returns the controls if an allow rule would lift the block in `explanation`.
    pub(super) fn new(explanation: &QueryExplanation, request: &AdminRequest) -> Option<Self> {
        let blocking = explanation.blocking.as_ref()?;
        let next = format!("explain?{}", request.query);
        Some(Self {
            rights: PageRights::of(request),
            name: blocking.allow_name.clone()?,
            client: blocking.allow_client.clone()?,
            login: link("login", &[("next", &next)]),
            next,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_clients_are_escaped() {
        let text = "<script>\"'".to_owned();
        for rights in [PageRights::LoggedIn, PageRights::LoggedOut] {
            let [name, client, next, login] = [(); 4].map(|()| text.clone());
            let html = AllowControls {
                rights,
                name,
                client,
                next,
                login,
            }
            .render()
            .unwrap();
            assert!(
                html.contains("script") && !html.contains("<script>") && !html.contains("\"'"),
                "{html}"
            );
        }
    }
}
