//! Helpers that load configurations with a fake environment.

use portolan_config::{
    DockerClusterSettings, Env, Environment, LoadOptions, LoadedConfig, Located, ServerBlock,
    ValidatedConfig, load_corefile,
};
use portolan_files::HostsFileConfig;
use portolan_proxies::traefik::TraefikExternals;

struct FakeEnvironment<'a>(&'a [(&'a str, &'a str)]);

impl Environment for FakeEnvironment<'_> {
    fn value(&self, name: &str) -> Option<String> {
        self.0
            .iter()
            .find(|(variable, _)| *variable == name)
            .map(|(_, value)| (*value).to_owned())
    }

    fn names(&self) -> Vec<String> {
        self.0.iter().map(|(name, _)| (*name).to_owned()).collect()
    }
}

/// Returns the options for loading a configuration that may contain the directives of all plugins.
pub(crate) fn load_options(env: Env<'_>) -> LoadOptions<'_> {
    portolan_cli::register(portolan_plugin_list::PLUGINS);
    LoadOptions {
        default_port: None,
        env,
    }
}

/// Loads a Corefile with these environment variables. Errors are returned as text.
pub(crate) fn load_with(text: &str, variables: &[(&str, &str)]) -> Result<LoadedConfig, String> {
    let env = FakeEnvironment(variables);
    let options = load_options(&env);
    load_corefile("Corefile", text, &options).map_err(|errors| errors.to_string())
}

/// Loads a Corefile in an empty environment.
pub(crate) fn load(text: &str) -> Result<LoadedConfig, String> {
    load_with(text, &[])
}

/// Loads a Corefile and returns its configuration. Panics if it is invalid.
pub(crate) fn config(text: &str) -> ValidatedConfig {
    load(text)
        .unwrap_or_else(|errors| panic!("{text}\n{errors}"))
        .config
}

/// Loads a Corefile and returns its only block. Panics if it is invalid.
pub(crate) fn block(text: &str) -> ServerBlock {
    let mut blocks = config(text).blocks;
    assert_eq!(blocks.len(), 1, "{text}");
    blocks.remove(0).value
}

/// Returns copies of the sources that the tests compare.
pub(crate) trait BlockSources {
    fn hosts(&self) -> Option<Located<HostsFileConfig>>;
    fn docker(&self) -> Option<Located<DockerClusterSettings>>;
    fn traefik(&self) -> Option<Located<TraefikExternals>>;
}

impl BlockSources for ServerBlock {
    fn hosts(&self) -> Option<Located<HostsFileConfig>> {
        self.sources_of().next().cloned()
    }

    fn docker(&self) -> Option<Located<DockerClusterSettings>> {
        self.sources_of().next().cloned()
    }

    fn traefik(&self) -> Option<Located<TraefikExternals>> {
        self.sources_of().next().cloned()
    }
}

/// Loads one stanza in a block for the root zone and returns that block.
pub(crate) fn stanza(stanza: &str) -> ServerBlock {
    block(&in_root(stanza))
}

/// Wraps a one-line stanza in a block for the root zone. ` ; ` is a line break.
pub(crate) fn in_root(stanza: &str) -> String {
    format!(
        ". {{\n{}\n}}\n",
        stanza
            .replace(" ; ", "\n")
            .replace("{ ", "{\n")
            .replace(" }", "\n}")
    )
}

/// Checks that a Corefile is refused with each fragment in its errors.
pub(crate) fn assert_refused(text: &str, fragments: &[&str]) {
    match load(text) {
        Ok(_) => panic!("accepted: {text}"),
        Err(errors) => {
            for fragment in fragments {
                assert!(
                    errors.contains(fragment),
                    "{text}\nlacks {fragment:?}:\n{errors}"
                );
            }
        }
    }
}

/// Checks that a Corefile is accepted with each fragment in its warnings.
pub(crate) fn assert_warned(text: &str, fragments: &[&str]) {
    let loaded = load(text).unwrap_or_else(|errors| panic!("{text}\n{errors}"));
    let warnings: Vec<String> = loaded.warnings.iter().map(ToString::to_string).collect();
    let warnings = warnings.join("\n");
    for fragment in fragments {
        assert!(
            warnings.contains(fragment),
            "{text}\nlacks {fragment:?}:\n{warnings}"
        );
    }
}
