//! Tests of credential plugins, which are shell scripts here.

use std::fs;

use secrecy::ExposeSecret as _;
use tempfile::TempDir;
use tokio::time::sleep;

use super::*;

#[tokio::test]
async fn credentials_are_reused_until_they_expire() {
    for (expiry, second) in [
        ("", "1"),
        ("2200-01-01T00:00:00+02:00", "1"),
        ("2001-01-01T00:00:00Z", "2"),
    ] {
        let (_directory, settings) = counting(expiry);
        let plugin = CredentialPlugin::new(watch::channel(true).1);
        assert_eq!(token(&plugin, &settings, None).await, "1");
        assert_eq!(token(&plugin, &settings, None).await, second, "{expiry}");
    }
}

#[tokio::test]
async fn concurrent_requests_share_one_run() {
    let (_directory, settings) = counting("2001-01-01T00:00:00Z");
    let plugin = CredentialPlugin::new(watch::channel(true).1);
    // Holding the lock makes both requests start before the plugin does.
    let held = plugin.last.lock().await;
    let request = || token(&plugin, &settings, None);
    let (first, second, ()) = tokio::join!(request(), request(), async { drop(held) });
    assert_eq!([first, second], ["1", "1"]);
}

#[tokio::test]
async fn a_refusal_or_a_changed_setting_renews_the_credentials_once() {
    let (_directory, mut settings) = counting("");
    let plugin = CredentialPlugin::new(watch::channel(true).1);
    assert_eq!(token(&plugin, &settings, None).await, "1");
    let refused = Some(Instant::now());
    assert_eq!(token(&plugin, &settings, refused).await, "2");
    assert_eq!(token(&plugin, &settings, refused).await, "2");
    settings.api_version = Some("client.authentication.k8s.io/v1beta1".to_owned());
    assert_eq!(token(&plugin, &settings, None).await, "3");
}

#[tokio::test]
async fn errors_name_the_cause_and_quote_no_output() {
    let printing = |status: Value| format!("printf %s '{}'", json!({"status": status}));
    let one_line = "-----BEGIN CERTIFICATE-----s3cret";
    for (text, cause) in [
        (
            "echo s3cret; echo s3cret >&2; exit 3".to_owned(),
            "failed (exit status: 3)",
        ),
        ("read -r answer".to_owned(), "failed (exit status: 1)"),
        ("echo s3cret".to_owned(), "did not print JSON"),
        (printing(json!("s3cret")), "neither a token nor"),
        (printing(json!({"token": "s3cret\nx"})), "not one line"),
        (
            printing(json!({"token": "x", "expirationTimestamp": "s3cret"})),
            "not an RFC 3339 time",
        ),
        (
            printing(json!({"clientCertificateData": one_line, "clientKeyData": "s3cret"})),
            "unusable clientCertificateData: the file is not valid PEM",
        ),
    ] {
        let error = failure(&script(&text).1).await;
        assert!(error.contains(cause), "{error}");
        assert!(!error.contains("s3cret"), "{error}");
    }
}

#[tokio::test]
async fn a_missing_plugin_is_reported_with_its_install_hint() {
    let (directory, mut settings) = script("");
    settings.command = Some(directory.path().join("absent").display().to_string());
    settings.install_hint = Some("Install it\nwith apt.".to_owned());
    let error = failure(&settings).await;
    assert!(error.contains("absent' cannot be started"), "{error}");
    assert!(error.ends_with("(Install it with apt.)"), "{error}");
}

#[tokio::test]
async fn a_plugin_is_killed_with_its_children_at_the_limits() {
    for (last, cause) in [
        ("wait", "did not finish within 30 s"),
        ("yes; wait", "printed more than 1 MiB"),
    ] {
        let (directory, settings) = script(&format!("sleep 600 & echo $! > child; {last}"));
        let child = || fs::read_to_string(directory.path().join("child")).unwrap_or_default();
        let skip_time = async {
            if last == "wait" {
                until(|| child().ends_with('\n')).await;
                tokio::time::pause();
                tokio::time::advance(TIMEOUT).await;
                tokio::time::resume();
            }
        };
        let (error, ()) = tokio::join!(failure(&settings), skip_time);
        assert!(error.ends_with(cause), "{error}");
        let stat = format!("/proc/{}/stat", child().trim());
        until(|| !fs::read_to_string(&stat).is_ok_and(|it| !it.contains(") Z "))).await;
    }
}

/// Returns the settings of a plugin that runs `text` in a new directory.
fn script(text: &str) -> (TempDir, ExecConfig) {
    let directory = TempDir::new().unwrap();
    let text = format!("cd '{}'; {text}", directory.path().display());
    let settings = ExecConfig {
        command: Some("sh".to_owned()),
        args: Some(vec!["-c".to_owned(), text]),
        ..ExecConfig::default()
    };
    (directory, settings)
}

/// Returns a plugin whose token is the number of its runs.
fn counting(expiry: &str) -> (TempDir, ExecConfig) {
    let output = json!({"status": {"token": "%s", "expirationTimestamp": expiry}});
    script(&format!("echo >> runs; printf '{output}' $(wc -l < runs)"))
}

async fn token(
    plugin: &CredentialPlugin,
    settings: &ExecConfig,
    refused: Option<Instant>,
) -> String {
    let credentials = plugin.credentials(settings, refused).await.unwrap();
    credentials.token.unwrap().expose_secret().to_owned()
}

async fn failure(settings: &ExecConfig) -> String {
    let plugin = CredentialPlugin::new(watch::channel(true).1);
    plugin.credentials(settings, None).await.err().unwrap()
}

/// Waits for up to a minute until `holds` returns true, without blocking the runtime.
async fn until(holds: impl Fn() -> bool) {
    let poll = async {
        while !holds() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(Duration::from_mins(1), poll).await.unwrap();
}
