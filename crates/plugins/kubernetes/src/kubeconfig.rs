//! Reads one context from a kubeconfig in YAML or JSON.

use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use portolan_yaml::{NodeId, YamlDocument};

/// The server address and credentials of one kubeconfig context.
#[derive(Default)]
pub(crate) struct KubeconfigContext {
    pub(crate) name: String,
    /// The URL of the API server.
    pub(crate) server: String,
    /// The name to verify in the server's certificate, if it differs from the host.
    pub(crate) server_name: Option<String>,
    /// The trusted CA certificates, or `None` to use those of the system.
    pub(crate) authority: Option<CredentialFile>,
    /// The client certificate and its private key.
    pub(crate) identity: Option<(CredentialFile, CredentialFile)>,
    pub(crate) token: Option<Vec<u8>>,
}

/// The content of a file or of inline kubeconfig data, with its origin for error messages.
pub(crate) struct CredentialFile {
    /// The path of the file, or the kubeconfig key of inline data.
    pub(crate) path: PathBuf,
    pub(crate) text: Vec<u8>,
}

/// An optional mapping within a kubeconfig document.
#[derive(Clone, Copy)]
struct KubeconfigSection<'d> {
    document: &'d YamlDocument<'d>,
    /// The mapping's node, or `None` if it is missing.
    node: Option<NodeId>,
    /// The base directory for relative paths.
    directory: &'d Path,
}

/// The maximum size of a kubeconfig or credential file, in bytes.
const MAX_FILE: u64 = 4 << 20;

/// The remedy for an unsupported authentication method.
const USE_TOKEN: &str = "give the user the 'token' or 'tokenFile' of a ServiceAccount";

/// Reads the context `name`, or the current one, from a kubeconfig. Errors never quote a secret.
pub(crate) fn read(path: &Path, name: Option<&str>) -> Result<KubeconfigContext, String> {
    let text = file(path.to_owned())?.text;
    let context = parse(
        &String::from_utf8_lossy(&text),
        path.parent().unwrap_or(path),
        name,
    );
    context.map_err(|error| format!("{}: {error}", path.display()))
}

pub(crate) fn file(path: PathBuf) -> Result<CredentialFile, String> {
    match portolan_text::file::read(&path, MAX_FILE) {
        Ok(text) => Ok(CredentialFile { path, text }),
        Err(error) => Err(format!("{}: {error}", path.display())),
    }
}

/// Parses the context `name`, or the current one, from the text of a kubeconfig.
fn parse(text: &str, directory: &Path, name: Option<&str>) -> Result<KubeconfigContext, String> {
    let document =
        portolan_yaml::parse(text.trim_start_matches('\u{feff}')).map_err(|it| it.to_string())?;
    let root = KubeconfigSection {
        document: &document,
        node: document.root(),
        directory,
    };
    let name = name
        .or_else(|| root.text("current-context"))
        .ok_or("the kubeconfig has no 'current-context': add a context name after the path")?;
    let context = root.named("context", name)?;
    let cluster = root.named("cluster", context.text("cluster").unwrap_or_default())?;
    let user = match context.text("user") {
        Some(name) => root.named("user", name)?,
        None => KubeconfigSection { node: None, ..root },
    };
    for (section, key, remedy) in [
        (user, "exec", USE_TOKEN),
        (user, "auth-provider", USE_TOKEN),
        (user, "username", USE_TOKEN),
        (user, "as", USE_TOKEN),
        (
            cluster,
            "proxy-url",
            "set 'server' to an address that this host can reach directly",
        ),
        (
            cluster,
            "insecure-skip-tls-verify",
            "set 'certificate-authority', and 'tls-server-name' if the name differs",
        ),
    ] {
        if section.get(key).node.is_some() && section.text(key) != Some("false") {
            return Err(format!("'{key}' is not supported: {remedy}"));
        }
    }
    let (certificate, key) = (user.pem("client-certificate")?, user.pem("client-key")?);
    if certificate.is_some() != key.is_some() {
        return Err("set both 'client-certificate' and 'client-key'".to_owned());
    }
    Ok(KubeconfigContext {
        name: name.to_owned(),
        server: cluster.text("server").unwrap_or_default().to_owned(),
        server_name: cluster.text("tls-server-name").map(str::to_owned),
        authority: cluster.pem("certificate-authority")?,
        identity: certificate.zip(key),
        token: match user.text("tokenFile") {
            Some(path) => Some(file(directory.join(path))?.text),
            None => user.text("token").map(Vec::from),
        },
    })
}

impl<'d> KubeconfigSection<'d> {
    /// Returns the value of `key`. A null or empty value is treated as missing.
    fn get(self, key: &str) -> Self {
        let node = self
            .node
            .and_then(|map| self.document.value(map, key).ok()?);
        let node = node.filter(|it| !matches!(self.document.text(*it), Some("" | "~" | "null")));
        Self { node, ..self }
    }

    /// Returns the string value of `key`.
    fn text(self, key: &str) -> Option<&'d str> {
        self.document.text(self.get(key).node?)
    }

    /// Finds the context, cluster or user (`what`) with the given name.
    fn named(self, what: &str, name: &str) -> Result<Self, String> {
        let list = self.get(&format!("{what}s")).node;
        let items = list.map_or(&[][..], |list| self.document.items(list));
        let mut others = Vec::new();
        for item in items {
            let item = Self {
                node: Some(*item),
                ..self
            };
            match item.text("name") {
                Some(own) if own == name => return Ok(item.get(what)),
                other => others.extend(other),
            }
        }
        Err(format!(
            "there is no {what} {name:?}: use one of {others:?}"
        ))
    }

    /// Returns the decoded value of `KEY-data` or, without it, the content of the file that `KEY`
    /// names.
    fn pem(self, key: &str) -> Result<Option<CredentialFile>, String> {
        let inline = format!("{key}-data");
        let Some(data) = self.text(&inline) else {
            return self
                .text(key)
                .map(|path| file(self.directory.join(path)))
                .transpose();
        };
        match STANDARD.decode(data.split_whitespace().collect::<String>()) {
            Ok(text) => Ok(Some(CredentialFile {
                path: inline.into(),
                text,
            })),
            Err(_) => Err(format!(
                "'{inline}' is not base64: take it from 'kubectl config view --raw'"
            )),
        }
    }
}
