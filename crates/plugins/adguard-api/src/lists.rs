//! Block lists and allow lists, which AdGuard Home calls filters and identifies by their URLs.

use portolan_household::{ListLocation, ListUrl};
use portolan_inspection::ListPage;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::api::{ApiClient, ApiError, ApiResult};
use crate::protection::BlockState;

/// An item of `/api/v1/block/lists`.
#[derive(Deserialize)]
struct List {
    name: String,
    /// The path, or the URL without its secrets.
    source: String,
    kind: ListKind,
    rules: u64,
    last_success: Option<String>,
    error: Option<String>,
    /// The line of the Corefile that has the list, if one does.
    location: Option<String>,
    disabled: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum ListKind {
    Blocklist,
    Allowlist,
}

#[derive(Deserialize)]
struct ListRequest {
    url: String,
    name: Option<String>,
    #[serde(default)]
    whitelist: bool,
}

#[derive(Deserialize)]
struct SwitchRequest {
    url: String,
    data: WantedList,
}

#[derive(Deserialize)]
struct WantedList {
    enabled: bool,
    name: Option<String>,
    url: Option<String>,
}

#[derive(Deserialize)]
struct RefreshRequest {}

pub(crate) async fn status(client: &ApiClient<'_>, state: &BlockState) -> ApiResult<Value> {
    let lists = all_lists(client).await?;
    let filters = |kind| {
        lists
            .iter()
            .filter(|list| list.kind == kind)
            .map(List::to_filter)
            .collect::<Vec<_>>()
    };
    Ok(json!({
        "enabled": state.filtering,
        "interval": state.refresh_hours(),
        "filters": filters(ListKind::Blocklist),
        "whitelist_filters": filters(ListKind::Allowlist),
    }))
}

pub(crate) async fn add(client: &ApiClient<'_>) -> ApiResult<()> {
    let ListRequest {
        url,
        name,
        whitelist,
    } = client.body()?;
    // Adding a list again would replace its groups. The API's refusal would name a parameter that this
    // request does not have.
    if let Some(list) = find(client, &url).await? {
        return Err(ApiError::new(
            400,
            format!("the list {} has this URL", list.name),
        ));
    }
    // The API would also take the name of a list in the catalog.
    ListUrl::parse(&url)
        .map_err(|_| ApiError::new(400, "write an HTTP or HTTPS URL without credentials"))?;
    let fields =
        json!({"source": url, "name": name.unwrap_or_default(), "allow": whitelist, "new": true});
    client.post("block/lists/add", fields).await?;
    ensure_loaded(client, &url).await
}

pub(crate) async fn remove(client: &ApiClient<'_>) -> ApiResult<()> {
    let list = changeable_list(client, &client.body::<ListRequest>()?.url).await?;
    change(client, "block/lists/remove", &list).await
}

pub(crate) async fn switch(client: &ApiClient<'_>) -> ApiResult<()> {
    let SwitchRequest { url, data } = client.body()?;
    let list = changeable_list(client, &url).await?;
    if data.name.is_some_and(|name| name != list.name) || data.url.is_some_and(|new| new != url) {
        let detail = "the name and the URL of a list cannot be changed here: use the console";
        return Err(ApiError::new(400, detail));
    }
    if !data.enabled {
        return change(client, "block/lists/disable", &list).await;
    }
    change(client, "block/lists/enable", &list).await?;
    ensure_loaded(client, &url).await
}

/// Starts to download all lists, and returns their number.
pub(crate) async fn refresh(client: &ApiClient<'_>) -> ApiResult<Value> {
    let RefreshRequest {} = client.body()?;
    client.post("block/refresh", json!({})).await?;
    let lists = all_lists(client).await?;
    Ok(json!({"updated": lists.iter().filter(|list| !list.disabled).count()}))
}

impl List {
    fn to_filter(&self) -> Value {
        let identity = format!("{} {}", self.location.is_some(), self.source);
        json!({
            // Some clients read the ID as a signed number of 32 bits.
            "id": crc32fast::hash(identity.as_bytes()) >> 1,
            "name": self.name,
            "url": self.source,
            "enabled": !self.disabled,
            "rules_count": self.rules,
        })
    }
}

async fn change(client: &ApiClient<'_>, path: &str, list: &List) -> ApiResult<()> {
    let report = client.post(path, json!({"name": list.name})).await?;
    report
        .changed
        .then_some(())
        .ok_or_else(|| ApiError::new(400, report.text))
}

/// Fails if the list at `url` has no effect, because it is not loaded.
async fn ensure_loaded(client: &ApiClient<'_>, url: &str) -> ApiResult<()> {
    let list = find(client, url).await?;
    let Some(List { error, .. }) = list.filter(|list| list.last_success.is_none()) else {
        return Ok(());
    };
    let cause =
        error.unwrap_or_else(|| "it is still being downloaded, or no group uses it".to_owned());
    let detail = format!("the list is stored, but has no effect until it is loaded: {cause}");
    Err(ApiError::new(502, detail))
}

async fn changeable_list(client: &ApiClient<'_>, url: &str) -> ApiResult<List> {
    let list = find(client, url)
        .await?
        .ok_or_else(|| ApiError::new(400, "no list has this URL"))?;
    match &list.location {
        Some(line) => Err(ApiError::new(
            400,
            format!("this list is in {line}: change it there"),
        )),
        None => Ok(list),
    }
}

/// Returns the list that has `url`, which is complete or as [`status`] shows it. One in the
/// Corefile comes first, because it would still block after its stored twin was removed.
async fn find(client: &ApiClient<'_>, url: &str) -> ApiResult<Option<List>> {
    let shown = ListUrl::parse(url).map(|url| ListLocation::Url(url).to_string());
    let mut lists = all_lists(client).await?.into_iter();
    Ok(lists.find(|list| list.source == url || Ok(&list.source) == shown.as_ref()))
}

async fn all_lists(client: &ApiClient<'_>) -> ApiResult<Vec<List>> {
    let page: Option<ListPage<List>> = client.get("block/lists?limit=1000").await?;
    Ok(page.map(|page| page.items).unwrap_or_default())
}
