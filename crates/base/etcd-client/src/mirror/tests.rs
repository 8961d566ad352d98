//! Tests of the mirror and the client against a real etcd.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use portolan_runtime::Tasks;
use portolan_testkit::etcd::EtcdCluster;
use portolan_testkit::wait::eventually;
use tokio::runtime::Runtime;

use super::*;
use crate::settings::Credentials;
use crate::{ConnectionSettings, Transaction};

/// A consumer that keeps the keys, and counts the full reads.
#[derive(Clone, Default)]
struct Copied(Arc<Mutex<(Keys, usize)>>, Keys);

type Keys = BTreeMap<Vec<u8>, Vec<u8>>;

struct Running {
    runtime: Runtime,
    client: EtcdClient,
    copy: Copied,
    handle: MirrorHandle,
}

impl MirrorConsumer for Copied {
    async fn load_page(&mut self, entries: Vec<KeyValue>, is_first: bool) {
        if is_first {
            self.1.clear();
        }
        self.1
            .extend(entries.into_iter().map(|it| (it.key, it.value)));
    }

    async fn finish_load(&mut self, _: i64) {
        let mut copy = self.0.lock();
        copy.0 = std::mem::take(&mut self.1);
        copy.1 += 1;
    }

    async fn apply(&mut self, _: i64, changes: Vec<KeyChange>) {
        let mut copy = self.0.lock();
        for change in changes {
            match change {
                KeyChange::Put(entry) => copy.0.insert(entry.key, entry.value),
                KeyChange::Delete(key) => copy.0.remove(&key),
            };
        }
    }

    fn status_changed(&mut self, _: &MirrorStatus) {}
}

impl Running {
    fn start(settings: &ConnectionSettings, limits: MirrorLimits) -> Self {
        let runtime = Runtime::new().unwrap();
        let client = EtcdClient::new(settings, &Tasks::default());
        let mirror = Mirror::new(client.clone(), "/p/", limits);
        let copy = Copied::default();
        let handle = mirror.handle();
        runtime.spawn(mirror.run(copy.clone()));
        Self {
            runtime,
            client,
            copy,
            handle,
        }
    }

    fn wait_for_keys(&self, keys: &[&str]) {
        let has_keys = || {
            let copy = self.copy.0.lock();
            copy.1 > 0 && copy.0.keys().eq(keys.iter().map(|key| key.as_bytes()))
        };
        assert!(eventually(has_keys), "{keys:?}: {:?}", self.handle.status());
    }

    fn wait_for_error(&self, text: &str) {
        let error = || {
            self.handle
                .status()
                .current_error()
                .map(ToString::to_string)
        };
        let found = eventually(|| error().is_some_and(|error| error.contains(text)));
        assert!(found, "{text}: {:?}", self.handle.status());
    }

    fn loads(&self) -> usize {
        self.copy.0.lock().1
    }
}

fn settings(etcd: &EtcdCluster) -> ConnectionSettings {
    ConnectionSettings::from_urls(&etcd.urls()).unwrap()
}

#[test]
#[ignore = "needs etcd"]
fn a_prefix_of_several_pages_is_read_and_then_watched() {
    let etcd = EtcdCluster::start(1).unwrap();
    etcd.put_many((0..9000).map(|n| (format!("/p/{n}"), "v")))
        .unwrap();
    etcd.put("/p0", "outside").unwrap();
    let running = Running::start(&settings(&etcd), MirrorLimits::DEFAULT);
    assert!(eventually(|| running.handle.status().keys == 9000));
    etcd.delete_prefix("/p/").unwrap();
    etcd.put("/p/a", "1").unwrap();
    running.wait_for_keys(&["/p/a"]);
    assert_eq!(running.loads(), 1);
}

#[test]
#[ignore = "needs etcd"]
fn a_frozen_member_is_replaced() {
    let mut etcd = EtcdCluster::start(3).unwrap();
    let running = Running::start(&settings(&etcd), MirrorLimits::DEFAULT);
    running.wait_for_keys(&[]);
    let used = running.handle.status().endpoint;
    let used = etcd.urls().into_iter().position(|url| Some(url) == used);
    etcd.freeze(used.unwrap()).unwrap();
    eventually(|| etcd.put("/p/a", "1")).unwrap();
    running.wait_for_keys(&["/p/a"]);
}

#[test]
#[ignore = "needs etcd"]
fn a_backup_that_has_passed_the_revision_of_the_copy_is_read_again() {
    let mut etcd = EtcdCluster::start(1).unwrap();
    etcd.put("/p/a", "old").unwrap();
    let backup = etcd.back_up().unwrap();
    etcd.put("/p/a", "new").unwrap();
    let running = Running::start(&settings(&etcd), MirrorLimits::DEFAULT);
    running.wait_for_keys(&["/p/a"]);
    etcd.restore_hidden(&backup).unwrap();
    etcd.put("/other", "1").unwrap();
    etcd.put("/other", "2").unwrap();
    etcd.restart(0).unwrap();
    assert!(eventually(
        || running.copy.0.lock().0[&b"/p/a"[..]] == b"old"
    ));
}

#[test]
#[ignore = "needs etcd"]
fn compaction_and_a_lower_revision_lead_to_a_full_read() {
    let mut etcd = EtcdCluster::start(1).unwrap();
    etcd.put("/p/a", "1").unwrap();
    let running = Running::start(&settings(&etcd), MirrorLimits::DEFAULT);
    running.wait_for_keys(&["/p/a"]);
    etcd.hide(0).unwrap();
    etcd.delete("/p/a").unwrap();
    etcd.put("/p/b", "1").unwrap();
    etcd.compact().unwrap();
    etcd.restart(0).unwrap();
    running.wait_for_keys(&["/p/b"]);
    assert!(running.loads() >= 2);
    etcd.erase().unwrap();
    running.wait_for_keys(&[]);
}

#[test]
#[ignore = "needs etcd"]
fn beyond_a_limit_the_last_complete_copy_stays() {
    let etcd = EtcdCluster::start(1).unwrap();
    etcd.put("/p/a", "1").unwrap();
    let running = Running::start(
        &settings(&etcd),
        MirrorLimits {
            keys: 2,
            bytes: 100,
        },
    );
    running.wait_for_keys(&["/p/a"]);
    etcd.put_many([("/p/b", "1"), ("/p/c", "1")]).unwrap();
    running.wait_for_error("more than 2 keys");
    running.wait_for_keys(&["/p/a"]);
    etcd.delete("/p/a").unwrap();
    running.wait_for_keys(&["/p/b", "/p/c"]);
    etcd.put("/p/b", &"x".repeat(100)).unwrap();
    running.wait_for_error("larger than 100 bytes");
    assert_eq!(running.copy.0.lock().0[&b"/p/b"[..]], b"1");
}

#[test]
#[ignore = "needs etcd"]
fn a_token_is_renewed_and_a_wrong_password_is_reported() {
    let mut etcd = EtcdCluster::start(1).unwrap();
    etcd.enable_auth("first").unwrap();
    let with_password = |password: &str| {
        let mut settings = settings(&etcd);
        settings.credentials = Some(Credentials {
            user: "root".to_owned(),
            password: password.to_owned(),
        });
        Running::start(&settings, MirrorLimits::DEFAULT)
    };
    with_password("wrong").wait_for_error("check 'credentials'");
    let running = with_password("first");
    running.wait_for_keys(&[]);
    etcd.invalidate_tokens().unwrap();
    running
        .runtime
        .block_on(running.client.get("/p/a"))
        .unwrap();
}

#[test]
#[ignore = "needs etcd"]
fn transactions_test_revisions_and_leases_delete_their_keys() {
    let etcd = EtcdCluster::start(1).unwrap();
    let Running {
        runtime, client, ..
    } = Running::start(&settings(&etcd), MirrorLimits::DEFAULT);
    runtime.block_on(async {
        let lease = client.grant_lease(600).await.unwrap();
        assert_eq!(client.granted_seconds(lease).await, Ok(Some(600)));
        let mut create = Transaction::default();
        create.require_revision("/a", 0);
        create.put_leased("/a", "1", lease);
        let revision = client.commit(create.clone()).await.unwrap();
        assert_eq!(client.commit(create).await, Ok(None));
        let entry = client.get("/a").await.unwrap().entry.unwrap();
        assert_eq!((Some(entry.mod_revision), entry.lease), (revision, lease));
        client.revoke_lease(lease).await.unwrap();
        assert_eq!(client.granted_seconds(lease).await, Ok(None));
        assert_eq!(client.get("/a").await.unwrap().entry, None);
    });
}
