//! Reading and writing keys through etcd's JSON gateway, independently of the client under test.

use std::time::Duration;

use anyhow::Context as _;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::EtcdCluster;
use crate::http::HttpRequest;

/// The number of writes that etcd accepts in one transaction.
const MAX_WRITES: usize = 128;
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

impl EtcdCluster {
    /// Writes a key, and returns the new revision.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn put(&self, key: &str, value: &str) -> anyhow::Result<i64> {
        self.put_leased(key, value, 0)
    }

    /// Writes a key that is deleted when `lease` ends, and returns the new revision.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn put_leased(&self, key: &str, value: &str, lease: i64) -> anyhow::Result<i64> {
        let request =
            json!({"key": encode(key), "value": encode(value), "lease": lease.to_string()});
        number(&self.call("kv/put", &request)?["header"]["revision"])
    }

    /// Writes many keys, 128 in each revision.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn put_many(
        &self,
        entries: impl IntoIterator<Item = (impl AsRef<str>, impl AsRef<str>)>,
    ) -> anyhow::Result<()> {
        let puts: Vec<_> = entries
            .into_iter()
            .map(|(key, value)| {
                let key = encode(key.as_ref());
                let value = encode(value.as_ref());
                json!({"request_put": {"key": key, "value": value}})
            })
            .collect();
        for chunk in puts.chunks(MAX_WRITES) {
            self.call("kv/txn", &json!({"success": chunk}))?;
        }
        Ok(())
    }

    /// Returns the value of a key.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn get(&self, key: &str) -> anyhow::Result<Option<String>> {
        let response = self.call("kv/range", &json!({"key": encode(key)}))?;
        response["kvs"]
            .get(0)
            .map(|entry| decode(&entry["value"]))
            .transpose()
    }

    /// Returns the keys that start with `prefix`, and their values.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn list(&self, prefix: &str) -> anyhow::Result<Vec<(String, String)>> {
        let response = self.call("kv/range", &prefix_range(prefix))?;
        response["kvs"]
            .as_array()
            .into_iter()
            .flatten()
            .map(|entry| Ok((decode(&entry["key"])?, decode(&entry["value"])?)))
            .collect()
    }

    /// Deletes a key.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn delete(&self, key: &str) -> anyhow::Result<()> {
        self.call("kv/deleterange", &json!({"key": encode(key)}))
            .map(drop)
    }

    /// Deletes the keys that start with `prefix`.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn delete_prefix(&self, prefix: &str) -> anyhow::Result<()> {
        self.call("kv/deleterange", &prefix_range(prefix)).map(drop)
    }

    /// Creates a lease, and returns its ID.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn grant_lease(&self, seconds: u32) -> anyhow::Result<i64> {
        number(&self.call("lease/grant", &json!({"TTL": seconds}))?["ID"])
    }

    /// Ends a lease.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn revoke_lease(&self, lease: i64) -> anyhow::Result<()> {
        self.call("lease/revoke", &json!({"ID": lease.to_string()}))
            .map(drop)
    }

    /// Returns the current revision.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn revision(&self) -> anyhow::Result<i64> {
        number(&self.call("kv/range", &json!({"key": encode("/")}))?["header"]["revision"])
    }

    /// Discards all revisions before the current one.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn compact(&self) -> anyhow::Result<()> {
        let request = json!({"revision": self.revision()?, "physical": true});
        self.call("kv/compaction", &request).map(drop)
    }

    /// Creates the user `root` with `password`, and requires authentication.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn enable_auth(&mut self, password: &str) -> anyhow::Result<()> {
        self.call(
            "auth/user/add",
            &json!({"name": "root", "password": password}),
        )?;
        self.call("auth/role/add", &json!({"name": "root"}))?;
        self.call("auth/user/grant", &json!({"user": "root", "role": "root"}))?;
        self.call("auth/enable", &json!({}))?;
        self.password = Some(password.to_owned());
        Ok(())
    }

    /// Invalidates the tokens of `root` by setting the same password again.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn invalidate_tokens(&self) -> anyhow::Result<()> {
        let request = json!({"name": "root", "password": self.password});
        self.call("auth/user/changepw", &request).map(drop)
    }

    /// Raises or clears the alarm with which a full etcd refuses writes.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn set_full(&self, is_full: bool) -> anyhow::Result<()> {
        let status = self.call("maintenance/status", &json!({}))?;
        let action = if is_full { "ACTIVATE" } else { "DEACTIVATE" };
        let member = &status["header"]["member_id"];
        let request = json!({"action": action, "memberID": member, "alarm": "NOSPACE"});
        self.call("maintenance/alarm", &request).map(drop)
    }

    /// Returns the Prometheus metrics of the first member that runs.
    ///
    /// # Errors
    ///
    /// Fails if etcd is unavailable or refuses the request.
    pub fn metrics(&self) -> anyhow::Result<String> {
        let request = HttpRequest::get("/metrics").timeout(RESPONSE_TIMEOUT);
        request.send(self.control_port()?)?.success()
    }

    fn call(&self, path: &str, request: &Value) -> anyhow::Result<Value> {
        let port = self.control_port()?;
        let Some(password) = &self.password else {
            return post(port, path, &[], request);
        };
        let user = json!({"name": "root", "password": password});
        let response = post(port, "auth/authenticate", &[], &user)?;
        let token = response["token"].as_str().context("no token")?;
        post(port, path, &[&format!("Authorization: {token}")], request)
    }

    fn control_port(&self) -> anyhow::Result<u16> {
        let member = self.responsive().next().context("no member runs")?;
        Ok(member.control_port)
    }
}

/// Returns whether the member that listens on `port` serves requests and knows a leader.
pub(super) fn has_leader(port: u16) -> bool {
    let status = post(port, "maintenance/status", &[], &json!({}));
    status.is_ok_and(|status| status["leader"].is_string())
}

fn post(port: u16, path: &str, fields: &[&str], request: &Value) -> anyhow::Result<Value> {
    let response = HttpRequest::new("POST", &format!("/v3/{path}"))
        .host("127.0.0.1")
        .fields(fields)
        .body(&request.to_string())
        .timeout(RESPONSE_TIMEOUT)
        .send(port)?;
    let body = response.success().with_context(|| path.to_owned())?;
    Ok(serde_json::from_str(&body)?)
}

fn prefix_range(prefix: &str) -> Value {
    // No UTF-8 text contains the byte 0xff.
    let end = STANDARD.encode([prefix.as_bytes(), &[0xff]].concat());
    json!({"key": encode(prefix), "range_end": end})
}

fn encode(text: &str) -> String {
    STANDARD.encode(text)
}

fn decode(value: &Value) -> anyhow::Result<String> {
    let bytes = STANDARD.decode(value.as_str().unwrap_or_default())?;
    Ok(String::from_utf8(bytes)?)
}

/// Parses a 64-bit number, which the gateway writes as a string.
fn number(value: &Value) -> anyhow::Result<i64> {
    Ok(value.as_str().context("no number")?.parse()?)
}
