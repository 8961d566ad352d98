//! Parses the body of a server block: directives and their properties.

use portolan_corefile::diagnostic::ConfigError;
use portolan_corefile::form::DirectiveSyntax;
use portolan_corefile::position::SourcePosition;
use portolan_corefile::token::{RawDirective, RawProperty, Token};

use crate::catalog;
use crate::directive::form_of;
use crate::parser::{CorefileParser, not_closed};

impl CorefileParser<'_> {
    /// Parses directives up to the closing brace of the block that starts at `braced`, or to the
    /// end of the file if it is `None`.
    pub(super) fn directives(
        &mut self,
        braced: Option<&SourcePosition>,
        into: &mut Vec<RawDirective>,
    ) {
        while let Some(token) = self.stream.take() {
            if token.closes() {
                if braced.is_some() {
                    return;
                }
                self.stray_brace(&token);
            } else if token.opens() {
                self.brace_on_its_own_line(&token, into);
            } else if token.text == "import" {
                self.import(&token);
            } else {
                let directive = self.directive(token);
                into.push(directive);
            }
        }
        if let Some(start) = braced {
            self.error_brace("}", &not_closed(start));
        }
    }

    /// Reads the arguments and the block of a directive.
    fn directive(&mut self, name: Token) -> RawDirective {
        let mut directive = RawDirective {
            name,
            arguments: Vec::new(),
            block: None,
        };
        while self.stream.continues_line() && !self.stream.peek().is_some_and(Token::closes) {
            let Some(token) = self.stream.take() else {
                break;
            };
            if token.is_empty_block() {
                self.warn_empty_block(&token);
                directive.block = Some(Vec::new());
            } else if token.opens() {
                directive.block = Some(self.properties(&directive.name));
            } else {
                directive.arguments.push(token);
                continue;
            }
            self.expect_line_end();
            return directive;
        }
        self.open_glued(&mut directive);
        directive
    }

    /// Reports a `{` that is attached to the directive's last token, and parses the block that it
    /// opens.
    fn open_glued(&mut self, directive: &mut RawDirective) {
        let last = directive
            .arguments
            .last_mut()
            .unwrap_or(&mut directive.name);
        let Some(word) = last.strip_attached_brace().map(str::to_owned) else {
            return;
        };
        self.sink.error(ConfigError::parsing(
            &last.position,
            format!("missing space before '{{': write '{word} {{'"),
        ));
        last.text = word;
        directive.block = Some(self.properties(&directive.name));
    }

    /// Reads the lines of a directive's block to its closing brace.
    fn properties(&mut self, directive: &Token) -> Vec<RawProperty> {
        let reads_nested = !catalog::is_supported(&directive.text);
        let mut lines = Vec::new();
        let mut line = Vec::new();
        loop {
            let continues = self.stream.continues_line();
            let Some(token) = self.stream.take() else {
                let why = not_closed(&directive.position);
                self.error_at_last(&format!("Unexpected EOF{why}"));
                break;
            };
            if !continues {
                lines.extend(RawProperty::from_tokens(std::mem::take(&mut line)));
            }
            if token.closes() {
                break;
            }
            if token.opens() {
                if !reads_nested {
                    self.sink.error(ConfigError::parsing(
                        &token.position,
                        "Unexpected token '{': a block within a directive's block",
                    ));
                }
                self.skip_block();
            } else if token.text == "import" && line.is_empty() {
                self.import(&token);
            } else {
                line.push(token);
            }
        }
        lines.extend(RawProperty::from_tokens(line));
        lines
    }

    /// Skips to the brace that closes a block.
    fn skip_block(&mut self) {
        let mut depth = 1_usize;
        while depth > 0 {
            match self.stream.take() {
                Some(token) if token.opens() => depth += 1,
                Some(token) if token.closes() => depth -= 1,
                Some(_) => {}
                None => return,
            }
        }
    }

    /// Reports a `{` at the start of a line, and attaches its block to the preceding directive.
    fn brace_on_its_own_line(&mut self, brace: &Token, into: &mut [RawDirective]) {
        let message = "Unexpected token '{', expecting argument \
                       (the '{' belongs on the line of its directive)";
        let previous = into.last_mut();
        let plugin = previous
            .as_ref()
            .and_then(|d| form_of(&d.name.text))
            .map(DirectiveSyntax::name);
        self.sink.error(match plugin {
            Some(plugin) => ConfigError::plugin(plugin, &brace.position, message),
            None => ConfigError::parsing(&brace.position, message),
        });
        let name = previous
            .as_ref()
            .map_or_else(|| brace.clone(), |d| d.name.clone());
        let block = self.properties(&name);
        if let Some(directive) = previous
            && directive.block.is_none()
        {
            directive.block = Some(block);
        }
    }

    /// Reports an error if anything follows a closing brace on the same line.
    fn expect_line_end(&mut self) {
        if !self.stream.continues_line() {
            return;
        }
        if let Some(token) = self.stream.peek()
            && !token.closes()
        {
            let error = ConfigError::parsing(
                &token.position,
                format!(
                    "Unexpected token '{}' after '}}': begin a new line",
                    token.text
                ),
            );
            self.sink.error(error);
        }
    }
}
