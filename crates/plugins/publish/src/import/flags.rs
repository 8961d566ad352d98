//! The flags of one instance of external-dns, and the variables that their values refer to.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};

/// The external-dns flags that have not been translated yet.
pub(super) struct ExternalDnsFlags {
    /// The values of each flag, by flag name without the leading dashes. An occurrence without a
    /// value is `None`.
    given: BTreeMap<String, Vec<Option<String>>>,
    /// The environment variables of external-dns. The value is `None` if it is stored in the
    /// Kubernetes cluster, such as in a Secret.
    variables: BTreeMap<String, Option<String>>,
    /// The environment of this process, which supplies the values that the input lacks.
    environment: BTreeMap<String, String>,
}

const VARIABLE_PREFIX: &str = "EXTERNAL_DNS_";

/// The name suffixes of environment variables that hold secrets. Such variables are never
/// substituted into flag values.
const SECRET_SUFFIXES: [&str; 5] = ["SECRET", "TOKEN", "KEY", "PASSWORD", "_PAT"];

const MAX_VALUE_LENGTH: usize = 4_096;

impl ExternalDnsFlags {
    /// Creates an empty set of flags. `environment` is the environment of this process.
    pub(super) fn new(environment: BTreeMap<String, String>) -> Self {
        Self {
            given: BTreeMap::new(),
            variables: BTreeMap::new(),
            environment,
        }
    }

    /// Adds one value of a flag.
    pub(super) fn add(&mut self, name: &str, value: Option<&str>) {
        let values = self.given.entry(name.to_owned()).or_default();
        values.push(value.map(str::to_owned));
    }

    /// Adds a command line: `--name=value`, `--name value`, `--name` and `--no-name`.
    pub(super) fn add_arguments(&mut self, arguments: &[impl AsRef<str>]) -> anyhow::Result<()> {
        let mut arguments = arguments
            .iter()
            .map(AsRef::as_ref)
            .zip(1_usize..)
            .filter(|(argument, _)| !argument.is_empty())
            .peekable();
        while let Some((argument, number)) = arguments.next() {
            // The argument is not quoted, since it may be a secret.
            let (name, value) = split(argument).with_context(|| {
                format!("argument {number} of external-dns is not a flag: write --NAME=VALUE")
            })?;
            if let (Some(name), None) = (name.strip_prefix("no-"), value) {
                self.add(name, Some("false"));
                continue;
            }
            let value = value.or_else(|| {
                let (next, _) = arguments.next_if(|(next, _)| split(next).is_none())?;
                Some(next)
            });
            self.add(name, value);
        }
        Ok(())
    }

    /// Adds a variable of the container, whose value may not be known.
    pub(super) fn add_variable(&mut self, name: &str, value: Option<&str>) {
        self.variables
            .insert(name.to_owned(), value.map(str::to_owned));
    }

    /// Treats the environment of this process as that of external-dns.
    pub(super) fn inherit_environment(&mut self) {
        self.variables.extend(
            self.environment
                .clone()
                .into_iter()
                .map(|(name, value)| (name, Some(value))),
        );
    }

    /// Adds the flags that `EXTERNAL_DNS_*` variables set, unless they are given as flags.
    pub(super) fn add_flags_from_variables(&mut self) {
        for (variable, value) in &self.variables {
            let Some(name) = variable.strip_prefix(VARIABLE_PREFIX) else {
                continue;
            };
            let values = match value.as_ref().or_else(|| self.environment.get(variable)) {
                // The values of a repeatable flag are separated by line breaks.
                Some(text) => text.lines().map(|line| Some(line.to_owned())).collect(),
                None => vec![Some(format!("$({variable})"))],
            };
            let name = name.to_ascii_lowercase().replace('_', "-");
            self.given.entry(name).or_insert(values);
        }
    }

    /// Returns whether a flag is given.
    pub(super) fn contains(&self, name: &str) -> bool {
        self.given.contains_key(name)
    }

    /// Returns whether a variable is set, even to a value that is not known.
    pub(super) fn has_variable(&self, name: &str) -> bool {
        self.variables.contains_key(name)
    }

    /// Removes a flag without reading it, and returns whether it had an effect.
    pub(super) fn discard(&mut self, name: &str) -> bool {
        let values = self.given.remove(name).unwrap_or_default();
        let is_off = |value: &str| value.is_empty() || boolean(value) == Some(false);
        values.iter().any(|it| !it.as_deref().is_some_and(is_off))
    }

    /// Removes a flag, and returns its last value unless that is empty.
    pub(super) fn take(&mut self, name: &str) -> anyhow::Result<Option<String>> {
        let last = self
            .given
            .remove(name)
            .and_then(|mut values| values.pop())
            .map(|value| self.resolve(name, value))
            .transpose()?;
        Ok(last.filter(|value| !value.is_empty()))
    }

    /// Removes a repeatable flag, and returns its values, each once.
    pub(super) fn take_all(&mut self, name: &str) -> anyhow::Result<Vec<String>> {
        let mut all = Vec::new();
        let mut seen = BTreeSet::new();
        for value in self.given.remove(name).unwrap_or_default() {
            let value = self.resolve(name, value)?;
            ensure!(
                !value.contains([',', ' ']),
                "--{name}: external-dns does not split a value at commas or spaces; repeat the flag"
            );
            if !value.is_empty() && seen.insert(value.clone()) {
                all.push(value);
            }
        }
        Ok(all)
    }

    /// Removes a boolean flag, and returns whether it is set.
    pub(super) fn take_switch(&mut self, name: &str) -> anyhow::Result<bool> {
        match self.given.remove(name).and_then(|mut values| values.pop()) {
            None => Ok(false),
            Some(None) => Ok(true),
            Some(value) => boolean(&self.resolve(name, value)?)
                .with_context(|| format!("--{name}: write true or false")),
        }
    }

    /// Removes a flag, and returns its duration. A bare number means seconds.
    pub(super) fn take_duration(&mut self, name: &str) -> anyhow::Result<Option<Duration>> {
        let parse = |text: String| {
            text.parse()
                .map(Duration::from_secs)
                .or_else(|_| humantime::parse_duration(&text))
                .ok()
                .with_context(|| format!("--{name}: write a duration such as 30s or 1m30s"))
        };
        self.take(name)?.map(parse).transpose()
    }

    /// Returns the names of the flags that have not been translated.
    pub(super) fn into_names(self) -> impl Iterator<Item = String> {
        self.given
            .into_iter()
            .filter(|(_, values)| !values.is_empty())
            .map(|(name, _)| name)
    }

    /// Substitutes the variables in a value, and checks that a Corefile can hold it.
    fn resolve(&self, name: &str, value: Option<String>) -> anyhow::Result<String> {
        let value = value.with_context(|| format!("--{name} needs a value"))?;
        let value = self.substitute(&value).context(format!("--{name}"))?;
        let value = value.trim();
        ensure!(
            !["{{", "${", "{$", "{%"].iter().any(|it| value.contains(it)),
            "--{name}: the value contains a template; replace it, or import the Deployment that \
             runs in the cluster"
        );
        ensure!(
            !value.contains(|c: char| c.is_control() || c == '"') && !value.ends_with('\\'),
            "--{name}: remove the quotation mark, control character or final backslash"
        );
        Ok(value.to_owned())
    }

    /// Substitutes `$(NAME)` as Kubernetes does, and `${NAME}` and `${NAME:=default}` as Flux does.
    fn substitute(&self, text: &str) -> anyhow::Result<String> {
        let mut result = String::new();
        let mut rest = text;
        loop {
            ensure!(
                result.len() + rest.len() <= MAX_VALUE_LENGTH,
                "the value is longer than {MAX_VALUE_LENGTH} bytes"
            );
            let Some((before, after)) = rest.split_once('$') else {
                return Ok(result + rest);
            };
            result.push_str(before);
            let Some((name, default, after)) = reference(after) else {
                result.push('$');
                rest = after;
                continue;
            };
            let upper = name.to_ascii_uppercase();
            if SECRET_SUFFIXES.iter().any(|it| upper.ends_with(it)) {
                bail!(
                    "the variable {name} may be a secret and is not read; write the value itself"
                );
            }
            let value = self
                .variables
                .get(name)
                .and_then(Option::as_deref)
                .or_else(|| self.environment.get(name).map(String::as_str))
                .filter(|it| !it.is_empty())
                .or(default);
            result.push_str(value.with_context(|| {
                format!("the value of {name} is not known; run '{name}=VALUE portolan import ...'")
            })?);
            rest = after;
        }
    }
}

/// Returns whether `text` looks like a flag name, and so is safe to show in messages.
pub(super) fn is_flag_name(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    (1..=64).contains(&text.len()) && text.chars().all(is_allowed)
}

/// Splits a flag into its name and its value.
fn split(argument: &str) -> Option<(&str, Option<&str>)> {
    let flag = argument.strip_prefix("--")?;
    let parts = flag.split_once('=');
    let (name, value) = parts.map_or((flag, None), |(name, value)| (name, Some(value)));
    is_flag_name(name).then_some((name, value))
}

/// Splits the text after a `$` into the name of a variable, its default and the rest.
fn reference(text: &str) -> Option<(&str, Option<&str>, &str)> {
    let (body, rest) = match text.strip_prefix('(') {
        Some(text) => text.split_once(')')?,
        None => text.strip_prefix('{')?.split_once('}')?,
    };
    let (name, default) = body
        .split_once(":=")
        .or_else(|| body.split_once(":-"))
        .map_or((body, None), |(name, default)| (name, Some(default)));
    let is_name = !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    is_name.then_some((name, default, rest))
}

fn boolean(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "1" | "t" | "true" => Some(true),
        "0" | "f" | "false" => Some(false),
        _ => None,
    }
}
