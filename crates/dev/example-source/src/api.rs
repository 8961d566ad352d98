//! Lists the machines of the API as items.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use hyper::Request;
use portolan_client::{HttpClient, read_body};
use portolan_problems::Problem;
use portolan_proto::Name;
use portolan_source::{Item, ItemList, NoRowsReason};
use portolan_table::{
    ItemFacts, ItemLink, ItemPlace, ItemState, LoadState, LocalSource, PageUrl, RecordRow,
    TableLayerId,
};
use serde::Deserialize;
use serde::de::IgnoredAny;
use tokio::time::timeout;

use crate::words::{self, MACHINE};

/// The API, and the settings with which its machines become items.
#[derive(Clone)]
pub(crate) struct MachineApi {
    pub(crate) client: HttpClient,
    pub(crate) url: Arc<str>,
    pub(crate) zone: Name,
    pub(crate) layer: TableLayerId,
}

/// An entry of the list. One that has another form must not make the whole list invalid.
#[derive(Deserialize)]
#[serde(untagged)]
enum Entry {
    Machine(Machine),
    Odd(IgnoredAny),
}

#[derive(Deserialize)]
struct Machine {
    id: u32,
    name: String,
    node: String,
    running: bool,
    address: IpAddr,
    page: Option<String>,
}

const MAX_RESPONSE_BYTES: usize = 4 << 20;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(10);

/// The TTL of the records, in seconds.
const TTL: u32 = 60;

impl MachineApi {
    /// Returns an item for each valid entry, or the problem that the API does not give a list.
    #[expect(clippy::result_large_err, reason = "it is returned once for each poll")]
    pub(crate) async fn list(self) -> Result<ItemList<impl Iterator<Item = Item>>, Problem> {
        let fetched = timeout(RESPONSE_TIMEOUT, self.fetch()).await;
        match fetched.context("the response is late").flatten() {
            Ok(entries) => Ok(ItemList {
                items: entries
                    .into_iter()
                    .filter_map(move |entry| self.item(entry)),
                reached: LoadState::Complete,
            }),
            Err(error) => Err(words::outage(&self.url, &error)),
        }
    }

    async fn fetch(&self) -> anyhow::Result<Vec<Entry>> {
        let request = Request::get("/machines").body(String::new())?;
        let response = self.client.send(request).await?;
        let status = response.status();
        ensure!(status.is_success(), "the response is HTTP {status}");
        let body = read_body(response.into_body(), MAX_RESPONSE_BYTES).await?;
        serde_json::from_slice(&body).context("the response is not a JSON list")
    }

    /// Returns `None` for an entry that is invalid, or whose name is.
    fn item(&self, entry: Entry) -> Option<Item> {
        let Entry::Machine(machine) = entry else {
            return None;
        };
        let name = Name::from_host(&format!("{}.{}", machine.name, self.zone)).ok()?;
        let facts = ItemFacts {
            place: Some(ItemPlace {
                name: machine.node.into(),
                line: None,
            }),
            link: machine
                .page
                .as_deref()
                .and_then(PageUrl::new)
                .map(ItemLink::Page),
            state: if machine.running {
                ItemState::Running
            } else {
                ItemState::Stopped
            },
            ..ItemFacts::default()
        };
        let source = LocalSource::new(&MACHINE, Arc::clone(&self.url), machine.name.into())
            .with_id(machine.id.to_string().into())
            .with_facts(facts);
        if !machine.running {
            let reason = NoRowsReason::Other {
                name,
                why: "it is stopped".to_owned(),
                remedy: format!("Start machine {}.", machine.id),
            };
            return Some(Item::without_rows(source, self.layer, reason));
        }
        let row = RecordRow::new(name, machine.address.into(), TTL);
        Some(Item::new(source, self.layer, vec![row]))
    }
}
