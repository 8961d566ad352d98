//! Reduces a file of nginx to the statements that decide its names.

use portolan_table::SitePort;

use super::lexer::{Lexer, Token};
use crate::site::HTTP;
use crate::syntax_error::{SyntaxError, SyntaxErrorKind};
use crate::{MAX_DEPTH, MAX_NAMES};

/// A file that may be the main one, or be included in `http` or in `server`.
#[derive(Clone, Debug)]
pub(crate) struct NginxFile {
    /// The statements of its `http` block if it has one, and otherwise those at its top level.
    pub(super) statements: Box<[Statement]>,
}

/// A directive that concerns names.
#[derive(Clone, Debug)]
pub(super) enum Statement {
    Include {
        pattern: Box<str>,
        line: u32,
    },
    Server(Box<[Self]>),
    /// One argument of `server_name`.
    ServerName {
        name: Box<str>,
        line: u32,
    },
    /// A `listen` directive, with its port if a browser can use that.
    Listen(Option<SitePort>),
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    /// The blocks that have not been closed, with the file itself first.
    blocks: Vec<OpenBlock>,
    /// The statements of the `http` block, once that is closed.
    http: Option<Vec<Statement>>,
    statement_count: usize,
}

struct OpenBlock {
    context: Context,
    line: u32,
    statements: Vec<Statement>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Context {
    File,
    Http,
    Server,
    /// A block without names, such as `location`, `map` or `stream`.
    Other,
}

/// A word of a directive, with its line.
type Word<'a> = (&'a [u8], u32);

/// The maximum number of statements in a file, and of words in a directive.
const MAX_WORDS: usize = 2 * MAX_NAMES;

impl NginxFile {
    /// Parses a file. If it has a mistake, the result has the statements before that.
    pub(crate) fn parse(text: &[u8]) -> (Self, Option<SyntaxError>) {
        let mut parser = Parser {
            lexer: Lexer::new(text),
            blocks: Vec::new(),
            http: None,
            statement_count: 0,
        };
        parser.push_block(Context::File, 1);
        let error = parser.read_all().err();
        while parser.close_block() {}
        let top_level = parser.blocks.pop().map(|file| file.statements);
        let statements = parser.http.or(top_level).unwrap_or_default().into();
        (Self { statements }, error)
    }

    /// Estimates the memory of the statements.
    pub(crate) fn memory(&self) -> usize {
        self.statements.iter().map(Statement::memory).sum()
    }
}

impl Statement {
    fn memory(&self) -> usize {
        let of_content = match self {
            Self::Include { pattern: text, .. } | Self::ServerName { name: text, .. } => text.len(),
            Self::Server(statements) => statements.iter().map(Self::memory).sum(),
            Self::Listen(_) => 0,
        };
        size_of::<Self>() + of_content
    }
}

impl Parser<'_> {
    fn read_all(&mut self) -> Result<(), SyntaxError> {
        let mut words = Vec::new();
        while let Some((token, line)) = self.lexer.next_token()? {
            if self.statement_count + words.len() >= MAX_WORDS {
                return Err(SyntaxErrorKind::TooManyWords.at(line));
            }
            match token {
                // In a template, this stands for whole directives.
                Token::Word([b'$', b'{', .., b'}']) if words.is_empty() => {}
                Token::Word(word) => {
                    words.push((word, line));
                    continue;
                }
                Token::Semicolon => self.add_directive(&words),
                Token::OpenBrace => self.open_block(&words, line)?,
                Token::CloseBrace if !words.is_empty() => break,
                Token::CloseBrace => {
                    if !self.close_block() {
                        return Err(SyntaxErrorKind::ExtraBrace.at(line));
                    }
                }
            }
            words.clear();
        }
        match (words.first(), &self.blocks[..]) {
            (Some((_, line)), _) => Err(SyntaxErrorKind::MissingSemicolon.at(*line)),
            (None, [_, .., block]) => Err(SyntaxErrorKind::UnclosedBlock.at(block.line)),
            (None, _) => Ok(()),
        }
    }

    fn add_directive(&mut self, words: &[Word<'_>]) {
        let has_names = |block: &&mut OpenBlock| block.context != Context::Other;
        let Some(block) = self.blocks.last_mut().filter(has_names) else {
            return;
        };
        let text = |word| String::from_utf8_lossy(word).into();
        let count_before = block.statements.len();
        match words {
            [(b"include", line), (pattern, _)] => block.statements.push(Statement::Include {
                pattern: text(pattern),
                line: *line,
            }),
            [(b"server_name", _), names @ ..] => {
                for &(name, line) in names {
                    let name = text(name);
                    block.statements.push(Statement::ServerName { name, line });
                }
            }
            [(b"listen", _), (address, _), options @ ..] => {
                let port = browser_port(&text(address), options);
                block.statements.push(Statement::Listen(port));
            }
            _ => {}
        }
        self.statement_count += block.statements.len() - count_before;
    }

    fn open_block(&mut self, words: &[Word<'_>], line: u32) -> Result<(), SyntaxError> {
        if self.blocks.len() > MAX_DEPTH {
            return Err(SyntaxErrorKind::TooDeep.at(line));
        }
        let name = words.first().map_or(&b""[..], |(name, _)| name);
        if name.ends_with(b"_by_lua_block") {
            return self.lexer.skip_lua();
        }
        let context = match (self.blocks.last().map(|outer| outer.context), name) {
            (Some(Context::File), b"http") => Context::Http,
            (Some(Context::File | Context::Http), b"server") => Context::Server,
            _ => Context::Other,
        };
        self.push_block(context, line);
        Ok(())
    }

    fn push_block(&mut self, context: Context, line: u32) {
        self.blocks.push(OpenBlock {
            context,
            line,
            statements: Vec::new(),
        });
    }

    /// Closes the innermost block, and returns whether there was one.
    fn close_block(&mut self) -> bool {
        let Some(block) = self.blocks.pop_if(|block| block.context != Context::File) else {
            return false;
        };
        match (block.context, self.blocks.last_mut()) {
            (Context::Http, _) => self.http.get_or_insert_default().extend(block.statements),
            (Context::Server, Some(outer)) => {
                self.statement_count += 1;
                let server = Statement::Server(block.statements.into());
                outer.statements.push(server);
            }
            _ => {}
        }
        true
    }
}

/// Returns the port of a `listen` directive, if a link can lead a browser there.
fn browser_port(address: &str, options: &[Word<'_>]) -> Option<SitePort> {
    let has = |option: &[u8]| options.iter().any(|(word, _)| *word == option);
    if address.starts_with("unix:") || has(b"quic") || has(b"proxy_protocol") {
        return None;
    }
    let number = address.rsplit(':').next()?.parse().unwrap_or(HTTP.number);
    Some(SitePort {
        number,
        // Older files have `ssl on` instead of the option.
        is_https: has(b"ssl") || number == 443,
    })
}
