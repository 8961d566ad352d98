//! Checks that the modules of each crate have no import cycles, so that each file can be read after
//! those it depends on.
//!
//! A file depends on the modules that it names through `crate::` and `super::`, and on the children
//! that it names. A module and its children are treated as a unit: a child's imports from its
//! ancestors are ignored.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use super::layers::members;

/// The modules that each module of a crate imports from.
type ImportGraph = BTreeMap<String, BTreeSet<String>>;

/// The source text of a crate's modules.
struct CrateSources {
    /// The text of each module, without comments and tests. The crate root has the empty name.
    modules: BTreeMap<String, String>,
    /// The defining module of each item that the crate root re-exports.
    exports: BTreeMap<String, String>,
}

impl CrateSources {
    fn read(root: &Path) -> Self {
        let mut modules = BTreeMap::new();
        read_modules(root, "", &mut modules);
        let mut sources = Self {
            modules,
            exports: BTreeMap::new(),
        };
        let root = sources.modules.get("").cloned().unwrap_or_default();
        for path in imports(&root, "use ") {
            if let Some((module, item)) = path.rsplit_once("::") {
                sources.exports.insert(item.to_owned(), module.to_owned());
            }
        }
        sources
    }

    /// Returns the module that defines the item at a crate-relative path.
    fn module_of(&self, path: &str) -> Option<&str> {
        let mut longest = path;
        loop {
            if let Some((module, _)) = self.modules.get_key_value(longest) {
                return Some(module);
            }
            match longest.rsplit_once("::") {
                Some((shorter, _)) => longest = shorter,
                None => {
                    let module = self.exports.get(longest)?;
                    return self.module_of(module);
                }
            }
        }
    }

    /// Builds the import graph of the crate.
    fn imports(&self) -> ImportGraph {
        let modules = self.modules.iter().filter(|(module, _)| !module.is_empty());
        let imported = modules.map(|(module, text)| {
            let mut paths = imports(text, "crate::");
            let relative = imports(text, "super::");
            paths.extend(relative.iter().map(|path| from_root(module, path)));
            paths.extend(self.children_named_by(module, text).cloned());
            let found = paths.iter().filter_map(|path| self.module_of(path));
            let others = found.filter(|other| !is_within(module, other));
            (module.clone(), others.map(str::to_owned).collect())
        });
        imported.collect()
    }

    /// Returns the child modules that a module's text refers to.
    fn children_named_by(&self, module: &str, text: &str) -> impl Iterator<Item = &String> {
        let text = text.replace("self::", "");
        self.modules.keys().filter(move |other| {
            other.rsplit_once("::").is_some_and(|(parent, child)| {
                parent == module && !imports(&text, &format!("{child}::")).is_empty()
            })
        })
    }
}

/// Adds the modules in a directory to `modules`, recursively.
fn read_modules(directory: &Path, parent: &str, modules: &mut BTreeMap<String, String>) {
    let entries = fs::read_dir(directory).expect("the sources can be read");
    for entry in entries {
        let path = entry.expect("an entry").path();
        let stem = path.file_stem().unwrap_or_default().to_string_lossy();
        let name = match (parent, &*stem) {
            ("", "lib") => String::new(),
            ("", stem) => stem.to_owned(),
            (parent, stem) => format!("{parent}::{stem}"),
        };
        if matches!(&*stem, "tests" | "testing" | "fixture" | "simulation") {
            continue;
        }
        if path.is_dir() {
            read_modules(&path, &name, modules);
        } else {
            let text = fs::read_to_string(&path).expect("a source can be read");
            let (code, _) = text
                .split_once("#[cfg(test)]\nmod tests {")
                .unwrap_or((&text, ""));
            let lines = code
                .lines()
                .filter(|line| !line.trim_start().starts_with("//"));
            modules.insert(name, lines.collect::<Vec<_>>().join("\n"));
        }
    }
}

/// Returns the paths that follow each occurrence of `word`, expanding `{…}` lists.
fn imports(text: &str, word: &str) -> Vec<String> {
    let is_path = |c: char| c.is_alphanumeric() || matches!(c, '_' | ':');
    let mut paths = Vec::new();
    for (at, _) in text.match_indices(word) {
        // Skip a match at the end of a longer word or in the middle of a path.
        if text
            .get(..at)
            .is_some_and(|before| before.ends_with(is_path))
        {
            continue;
        }
        let rest = text.get(at + word.len()..).unwrap_or_default();
        let end = rest.find(|c| !is_path(c)).unwrap_or(rest.len());
        let (path, remainder) = rest.split_at(end);
        let path = path.trim_start_matches("self::").trim_end_matches("::");
        match remainder
            .strip_prefix('{')
            .and_then(|list| list.split_once('}'))
        {
            Some((items, _)) => {
                let items = items
                    .split(',')
                    .map(str::trim)
                    .filter(|item| !item.is_empty());
                paths.extend(
                    items.map(|item| format!("{path}::{item}").trim_start_matches(':').to_owned()),
                );
            }
            None => paths.push(path.to_owned()),
        }
    }
    paths
}

/// Resolves `super::PATH` in `module` to a crate-relative path.
fn from_root(module: &str, path: &str) -> String {
    let parent = module.rsplit_once("::").map_or("", |(parent, _)| parent);
    match path.strip_prefix("super::") {
        Some(further) => from_root(parent, further),
        None if parent.is_empty() => path.to_owned(),
        None => format!("{parent}::{path}"),
    }
}

/// Returns whether `module` is `other` or one of its descendants.
fn is_within(module: &str, other: &str) -> bool {
    let rest = module.strip_prefix(other);
    other.is_empty() || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
}

/// Returns the modules that are part of a cycle, by repeatedly removing those without imports or
/// without importers.
fn find_cycles(mut imports: ImportGraph) -> ImportGraph {
    loop {
        let left: BTreeSet<String> = imports.keys().cloned().collect();
        let needed: BTreeSet<String> = imports.values().flatten().cloned().collect();
        let before = imports.len();
        imports.retain(|module, needs| {
            needs.retain(|other| left.contains(other));
            !needs.is_empty() && needed.contains(module)
        });
        if imports.len() == before {
            return imports;
        }
    }
}

#[test]
fn no_crate_has_an_import_cycle() {
    let mut cycles = BTreeMap::new();
    for member in members().expect("the manifests can be read") {
        let name = member.name;
        let sources = CrateSources::read(&member.directory.join("src"));
        assert!(!sources.modules.is_empty(), "{name} has no modules");
        cycles.insert(name, find_cycles(sources.imports()));
    }
    cycles.retain(|_, cycle| !cycle.is_empty());
    assert!(cycles.is_empty(), "{cycles:#?}");
}

#[test]
fn an_import_cycle_is_found() {
    let module = |name: &str, text: &str| (name.to_owned(), text.to_owned());
    let sources = CrateSources {
        modules: [
            module("", ""),
            module("a", "use crate::b::c::Thing;"),
            module("b::c", "use crate::{A, other::Thing};"),
            module("d", "use crate::a::Other;"),
        ]
        .into(),
        exports: [module("A", "a")].into(),
    };
    let cycle = find_cycles(sources.imports());
    assert_eq!(cycle.keys().collect::<Vec<_>>(), ["a", "b::c"]);
}

#[test]
fn relative_paths_are_followed() {
    let found = modules_in_cycle(&[
        ("a::b", "use super::c::Thing;"),
        ("a::c", "use super::super::d::{One, Other};"),
        ("d", "use self::e::Thing;"),
        ("d::e", "use crate::a::b::Thing;"),
    ]);
    assert_eq!(found, ["a::b", "a::c", "d", "d::e"]);
}

#[test]
fn a_module_and_its_children_are_not_a_cycle() {
    let found = modules_in_cycle(&[
        ("a", "use self::b::Thing; use c::Other;"),
        ("a::b", "use super::Whole;"),
        ("a::c", "use crate::a::Whole; use super::b::Thing;"),
    ]);
    assert!(found.is_empty(), "{found:?}");
}

/// Returns the modules that form a cycle, given the name and text of each.
fn modules_in_cycle(modules: &[(&str, &str)]) -> Vec<String> {
    let owned = |&(name, text): &(&str, &str)| (name.to_owned(), text.to_owned());
    let sources = CrateSources {
        modules: modules.iter().map(owned).collect(),
        exports: BTreeMap::new(),
    };
    find_cycles(sources.imports()).into_keys().collect()
}
