//! Makes the list of services, and shares it between the pages that show it.

use std::sync::Arc;
use std::time::{Duration, Instant};

use portolan_admin::error::{RequestError, failure};
use portolan_inspection::services::ServiceList;
use portolan_runtime::clock::now;
use tokio::sync::Mutex;

use crate::Console;

/// The latest list for visitors and for authorized readers. Open pages refresh themselves, and with this, their
/// cost does not grow with their number or with a large lab.
#[derive(Clone, Default)]
pub struct RecentServices(Arc<Mutex<[Option<RecentList>; 2]>>);

struct RecentList {
    list: Arc<ServiceList>,
    finished: Instant,
}

/// The number of services up to which each page gets a new list.
const MAX_UNSHARED: usize = 500;

/// The time for which a longer list is kept.
const SHARING_TIME: Duration = Duration::from_secs(5);

/// Makes a new list of the services of all members.
pub(crate) async fn list_services(
    console: &Console,
    is_authorized: bool,
) -> Result<ServiceList, RequestError> {
    console.view.ensure_room_for_services().await.map_err(|error| {
        let detail = format!(
            "there is not enough memory for the list of services: raise the memory limit of {} MiB, \
             or search with portolan records",
            error.limit_mib
        );
        failure(503, detail)
    })?;
    Ok(console.members.services(is_authorized).await)
}

impl RecentServices {
    /// Returns a list for a page. Readers who come while one is made share it.
    pub(crate) async fn get(
        &self,
        console: &Console,
        is_authorized: bool,
    ) -> Result<Arc<ServiceList>, RequestError> {
        let asked = now();
        let mut lists = self.0.lock().await;
        let slot = &mut lists[usize::from(is_authorized)];
        if let Some(recent) = slot
            && (recent.finished > asked || recent.list.counts.services > MAX_UNSHARED)
        {
            return Ok(Arc::clone(&recent.list));
        }

        let list = Arc::new(list_services(console, is_authorized).await?);
        let finished = now();
        *slot = Some(RecentList {
            list: Arc::clone(&list),
            finished,
        });
        console
            .tasks
            .spawn(self.clone().expire(is_authorized, finished));
        Ok(list)
    }

    async fn expire(self, is_authorized: bool, finished: Instant) {
        tokio::time::sleep(SHARING_TIME).await;
        self.0.lock().await[usize::from(is_authorized)]
            .take_if(|recent| recent.finished == finished);
    }
}
