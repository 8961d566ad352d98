//! Publishers in the API.

use portolan_proto::Name;
use portolan_publish::{NamePublishExplanation, PublishedZoneReport};
use serde_json::{Value, json};

use crate::Console;
use crate::http::list::ListPage;
use crate::http::parameters;
use crate::http::parameters::UrlParameterError;

impl Console {
    /// Returns the requested page of the external zones that names are published to, with their
    /// state.
    pub(crate) fn published(
        &self,
        query: &str,
    ) -> Result<ListPage<PublishedZoneReport>, UrlParameterError> {
        let page = parameters::pagination(query)?;
        let key = |report: &PublishedZoneReport| format!("{} {}", report.publisher, report.zone);
        ListPage::paginate(self.0.publishers.zones(), &page, key)
            .ok_or_else(parameters::stale_cursor)
    }

    /// Lets the publishers take ownership of the records that already exist on the external DNS
    /// server for the name in the query string.
    pub(crate) async fn take_over(
        &self,
        query: &str,
    ) -> Result<ListPage<NamePublishExplanation>, UrlParameterError> {
        let (name, only) = takeover_parameters(query)?;
        let items = self.0.publishers.take_over(&name, only.as_deref()).await;
        if items.is_empty() {
            let which = only.map(|it| format!(" called {it:?}")).unwrap_or_default();
            let detail = format!(
                "no publisher{which} is configured to publish {name} (see 'portolan publish')"
            );
            return Err(UrlParameterError::new("name", detail));
        }
        Ok(ListPage {
            total: items.len(),
            items,
            next: None,
        })
    }

    /// Allows the publisher named in the query string to carry out the deletions that it is holding
    /// back.
    pub(crate) fn confirm(&self, query: &str) -> Result<Value, UrlParameterError> {
        let name = parameters::publisher(query)?;
        match self.0.publishers.confirm(&name) {
            true => Ok(json!({ "name": name })),
            false => Err(UrlParameterError::new(
                "name",
                format!("there is no publisher {name:?}"),
            )),
        }
    }
}

/// Parses the name to take over and the optional publisher to restrict the takeover to.
fn takeover_parameters(query: &str) -> Result<(Name, Option<String>), UrlParameterError> {
    let (mut name, mut publisher) = (None, None);
    parameters::for_each_parameter(query, &["name", "publisher"], |key, value| {
        match key {
            "name" => name = Some(Name::from_ascii_or_idn(&value).map_err(|it| it.to_string())?),
            _ => publisher = Some(value),
        }
        Ok(())
    })?;
    let name = name.ok_or_else(|| UrlParameterError::new("name", "is missing".to_owned()))?;
    Ok((name, publisher))
}
