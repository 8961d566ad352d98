//! Compares the syntax of all directives with the manual.

use portolan_config::{directive_forms, toml_keys};
use portolan_corefile::form::{DirectiveSyntax, TomlValueKind};

fn forms() -> impl Iterator<Item = &'static DirectiveSyntax> {
    portolan_cli::register(portolan_plugin_list::PLUGINS);
    directive_forms().iter().copied()
}

#[test]
fn every_directive_syntax_matches_its_reference_page() {
    for form in forms().filter(|form| !form.properties.is_empty()) {
        // Tests run in the directory of their crate.
        let page = match form.name() {
            "console" => "../../../docs/reference/console.md".to_owned(),
            name => format!("../../../docs/reference/directives/{name}.md"),
        };
        let page = std::fs::read_to_string(&page).expect(&page);
        let (_, syntax) = page.split_once("## Syntax").expect("it has a syntax");
        let written: Vec<&str> = syntax
            .lines()
            .skip_while(|line| !line.starts_with("~~~"))
            .skip(1)
            .take_while(|line| !line.starts_with("~~~"))
            .map(|line| line.trim().trim_end_matches(" {"))
            .filter(|line| !matches!(*line, "" | "}"))
            .collect();
        let properties = form.properties.iter().map(|property| property.syntax);
        let declared: Vec<&str> = std::iter::once(form.syntax)
            .chain(properties)
            .filter(|line| !line.is_empty())
            .collect();
        assert_eq!(declared, written);
    }
}

#[test]
fn every_key_is_documented_in_the_toml_reference() {
    // Tests run in the directory of their crate.
    let page = std::fs::read_to_string("../../../docs/reference/toml.md").expect("the page");
    for form in forms() {
        let parts = form
            .properties
            .iter()
            .flat_map(|property| match property.value {
                TomlValueKind::Table(parts) | TomlValueKind::Tables(parts) => parts,
                _ => &[],
            })
            .map(|part| part.key.to_owned());

        for key in toml_keys(form).into_iter().chain(parts) {
            let key = key.split('.').next_back().unwrap_or_default().to_owned();
            assert!(page.contains(&format!("`{key}`")), "{}: {key}", form.name());
        }
    }
}
