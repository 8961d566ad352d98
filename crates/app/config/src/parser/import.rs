//! `import`: includes a snippet, or else the files that match a pattern.
//!
//! A relative path is resolved against the directory of the importing file. A pattern may contain
//! one `*` and one `?`.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::env::{EnvExpansion, expand_all};
use portolan_corefile::lexer::lex;
use portolan_corefile::position::SourcePosition;
use portolan_corefile::token::Token;
use portolan_text::{decode_lossy, file};

use crate::parser::CorefileParser;

impl CorefileParser<'_> {
    /// Processes an `import` whose keyword was just consumed.
    pub(super) fn import(&mut self, keyword: &Token) {
        let mut arguments = Vec::new();
        while self.stream.peek().is_some_and(|token| !token.closes()) {
            let Some(token) = self.stream.take_on_line() else {
                break;
            };
            arguments.push(token);
        }
        if self.references == EnvExpansion::Kept {
            // The argument must be expanded anyway, because it determines what is imported.
            arguments = expand_all(arguments, self.env, self.sink);
        }
        let result = match arguments.as_slice() {
            [] => Err(ConfigError::parsing(
                &keyword.position,
                "Wrong argument count or unexpected line ending after 'import'",
            )),
            [target, ..] if target.text.is_empty() => Err(ConfigError::parsing(
                &target.position,
                "Import requires a non-empty filepath",
            )),
            [target] => self.import_one(target),
            [_, second, ..] => Err(ConfigError::parsing(
                &second.position,
                "Import takes only one argument (glob pattern or file)",
            )),
        };
        self.sink.ok_or_record(result);
    }

    /// Pushes the tokens of a snippet, or of the files that match a pattern, in front of the
    /// remaining input.
    fn import_one(&mut self, target: &Token) -> Result<(), ConfigError> {
        if let Some(tokens) = self.snippets.get(&target.text) {
            self.snippet_imports += 1;
            let tokens = Arc::clone(tokens);
            self.refuse_loop(&tokens, "snippet", &target.text, target)?;
            self.count(&tokens, target);
            return self.push_within_limit(
                self.snippet_imports,
                MAX_SNIPPET_IMPORTS,
                target,
                format!(
                    "maximum snippet import depth ({MAX_SNIPPET_IMPORTS}) exceeded: \
                     snippet '{}' is imported again and again",
                    target.text
                ),
                vec![tokens],
            );
        }
        let mut sources = Vec::new();
        for path in self.resolve_import_paths(target)? {
            if self.sink.has_stopped() {
                break;
            }
            self.file_imports += 1;
            sources.push(self.read(&path, target)?);
        }
        self.push_within_limit(
            self.file_imports,
            MAX_FILE_IMPORTS,
            target,
            format!(
                "maximum file import depth ({MAX_FILE_IMPORTS}) exceeded: \
                 '{}' is imported again and again",
                target.text
            ),
            sources,
        )
    }

    /// Fails if the import at `target` stands within the snippet or file that has `tokens`.
    fn refuse_loop(
        &mut self,
        tokens: &Arc<[Token]>,
        kind: &str,
        name: &str,
        target: &Token,
    ) -> Result<(), ConfigError> {
        if !self.stream.is_within(tokens) {
            return Ok(());
        }
        self.give_up();
        let message = format!(
            "the {kind} '{name}' imports itself through this line: remove the line, or import something else"
        );
        Err(ConfigError::parsing(&target.position, message))
    }

    /// Counts the tokens of a repeated import toward the configuration's size limit. The lexer has
    /// already counted their first use.
    fn count(&mut self, tokens: &[Token], target: &Token) {
        let bytes = tokens.iter().map(|token| token.text.len()).sum();
        self.sink.count_words(tokens.len(), bytes, &target.position);
    }

    /// Pushes `sources` onto the token stream, or fails with `message` if an import limit is
    /// exceeded.
    fn push_within_limit(
        &mut self,
        count: usize,
        limit: usize,
        target: &Token,
        message: String,
        sources: Vec<Arc<[Token]>>,
    ) -> Result<(), ConfigError> {
        if count > limit || self.sink.has_stopped() {
            // The remaining input would repeat the same imports.
            self.give_up();
            return Err(ConfigError::parsing(&target.position, message));
        }
        for tokens in sources.into_iter().rev() {
            self.stream.push(tokens);
        }
        Ok(())
    }

    /// Returns the files that match an import pattern, sorted by name.
    fn resolve_import_paths(&mut self, target: &Token) -> Result<Vec<PathBuf>, ConfigError> {
        let pattern = target.text.as_str();
        let count = |wildcard: char| pattern.matches(wildcard).count();
        let brackets = count('[') > 0 && count(']') > 0;
        if count('*') > 1 || count('?') > 1 || brackets {
            return Err(ConfigError::parsing(
                &target.position,
                format!(
                    "Glob pattern may only contain one wildcard (*), but has others: {pattern}"
                ),
            ));
        }
        let directory = self.directory_of(&target.position);
        if count('*') + count('?') == 0 {
            return Ok(vec![directory.join(pattern)]);
        }
        let paths = glob_files(&directory, pattern);
        if paths.is_empty() {
            self.sink.warn(
                &target.position,
                format!("No files matching import glob pattern: {pattern}"),
            );
        }
        Ok(paths)
    }

    /// Returns the absolute directory of the file that contains `position`.
    fn directory_of(&self, position: &SourcePosition) -> PathBuf {
        let path = Path::new(&*position.file);
        let is_stream = STDIN_NAMES.contains(&&*position.file);
        let directory = match path.parent() {
            Some(parent) if !is_stream && !parent.is_empty() => parent,
            _ => Path::new("."),
        };
        std::path::absolute(directory).unwrap_or_else(|_| directory.to_owned())
    }

    /// Returns the tokens of a file, reading it only on first use.
    fn read(&mut self, path: &Path, target: &Token) -> Result<Arc<[Token]>, ConfigError> {
        if let Some(tokens) = self.files.get(path) {
            let tokens = Arc::clone(tokens);
            self.refuse_loop(&tokens, "file", &path.to_string_lossy(), target)?;
            self.count(&tokens, target);
            return Ok(tokens);
        }
        let file_name = path.display();
        let text = read_text(path).map_err(|problem| {
            let message = match problem {
                ImportReadError::Missing => format!("File to import not found: {}", target.text),
                ImportReadError::Directory => {
                    format!("Could not import {file_name}: is a directory")
                }
                ImportReadError::NotRegular => {
                    format!("Could not import {file_name}: not a regular file")
                }
                ImportReadError::TooLarge => {
                    format!("Could not import {file_name}: larger than {MAX_FILE_LENGTH} bytes")
                }
                ImportReadError::Io(error) => format!("Could not import {file_name}: {error}"),
            };
            ConfigError::parsing(&target.position, message)
        })?;
        let file: Arc<str> = Arc::from(path.to_string_lossy());
        let mut tokens = lex(&file, &text, self.sink);
        if self.references == EnvExpansion::Replaced {
            tokens = expand_all(tokens, self.env, self.sink);
        }
        let tokens: Arc<[Token]> = Arc::from(tokens);
        self.files.insert(path.to_owned(), Arc::clone(&tokens));
        Ok(tokens)
    }
}

/// An error from reading an imported file.
enum ImportReadError {
    Missing,
    Directory,
    /// The path is a device or a pipe, which could block.
    NotRegular,
    /// The file is larger than [`MAX_FILE_LENGTH`].
    TooLarge,
    Io(io::Error),
}

fn read_text(path: &Path) -> Result<String, ImportReadError> {
    let bytes = file::read(path, MAX_FILE_LENGTH).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => ImportReadError::Missing,
        io::ErrorKind::IsADirectory => ImportReadError::Directory,
        io::ErrorKind::FileTooLarge => ImportReadError::TooLarge,
        _ if file::is_not_regular(&error) => ImportReadError::NotRegular,
        _ => ImportReadError::Io(error),
    })?;
    decode_lossy(bytes).map_err(|error| ImportReadError::Io(error.into()))
}

/// Returns the sorted files that match a glob pattern relative to `directory`. Directories are
/// skipped, because a mounted `ConfigMap` has `..data` next to its files.
fn glob_files(directory: &Path, pattern: &str) -> Vec<PathBuf> {
    let options = glob::MatchOptions {
        case_sensitive: true,
        require_literal_separator: true,
        require_literal_leading_dot: false,
    };
    let whole = if Path::new(pattern).is_absolute() {
        pattern.to_owned()
    } else {
        format!(
            "{}/{pattern}",
            glob::Pattern::escape(&directory.to_string_lossy())
        )
    };
    let Ok(paths) = glob::glob_with(&whole, options) else {
        return Vec::new();
    };
    let mut paths: Vec<PathBuf> = paths
        .filter_map(Result::ok)
        .filter(|path| !path.is_dir())
        .take(MAX_FILE_IMPORTS + 1)
        .collect();
    paths.sort();
    paths
}

/// Names of the main file that mean standard input: imports are relative to
/// the working directory.
const STDIN_NAMES: [&str; 3] = ["/dev/stdin", "stdin", "-"];

/// The maximum number of snippet imports, as in CoreDNS.
const MAX_SNIPPET_IMPORTS: usize = 10_000;

/// The maximum number of file imports, as in CoreDNS.
const MAX_FILE_IMPORTS: usize = 100_000;

/// The maximum size of an imported file in bytes, large enough for a blocklist inlined into
/// `hosts`.
const MAX_FILE_LENGTH: u64 = 64 * 1024 * 1024;
