//! Reduces a file of nginx to the statements that decide its names, and where it serves them.

use std::sync::Arc;

use portolan_sites::Listener;

use super::backends::{BlockTarget, Upstreams};
use super::lexer::{Lexer, Token};
use super::listen::parse_listen;
use super::routing::{LocationKind, Routing, RoutingStep};
use crate::backend::backend_memory;
use crate::expansion::BYTES_PER_COST;
use crate::syntax_error::{SyntaxError, SyntaxErrorKind, length_before_zeros};
use crate::{MAX_DEPTH, MAX_NAMES};

/// A file that may be the main one, or be included in `http` or in `server`.
#[derive(Clone, Debug)]
pub(crate) struct NginxFile {
    /// The statements of its `http` block if it has one, and otherwise those at its top level.
    pub(super) statements: Box<[Statement]>,
    /// Whether it has an `http` block, as only a main file does.
    pub(super) has_http: bool,
    /// The line of a map that selects backends by the name in a TLS handshake.
    pub(super) stream_map_line: Option<u32>,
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
    Listen(Listener),
    /// The directive `ssl on`, with which older files give TLS to all ports of a server.
    SslOn,
    /// The directive `ssl_certificate`.
    Certificate,
    /// A `root` or a `try_files` outside of a location.
    Files,
    Routing(RoutingStep),
    /// A location whose effect depends on an include. The others are reduced to a step.
    Location(LocationKind, Box<[Self]>),
    /// The backend of a server, as its last statement. It is `None` for an `upstream` without a usable address.
    Backend(Option<Arc<str>>),
}

struct Parser<'a> {
    lexer: Lexer<'a>,
    /// The blocks that have not been closed, with the file itself first.
    blocks: Vec<OpenBlock<'a>>,
    /// The statements of the `http` block, once that is closed.
    http: Option<Vec<Statement>>,
    stream_map_line: Option<u32>,
    statement_count: usize,
    upstreams: Upstreams<'a>,
}

struct OpenBlock<'a> {
    context: Context,
    line: u32,
    statements: Vec<Statement>,
    target: BlockTarget<'a>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Context {
    File,
    Http,
    Server,
    Location(LocationKind),
    /// An `if` or a `limit_except`.
    Condition,
    /// Any other block, such as `map` or `stream`.
    Other,
}

/// A word of a directive, with its line.
pub(super) type Word<'a> = (&'a [u8], u32);

/// The maximum number of statements in a file, and of words in a directive.
const MAX_WORDS: usize = 2 * MAX_NAMES;

impl NginxFile {
    /// Parses a file. If it has a mistake, the result has the statements before that.
    pub(crate) fn parse(text: &[u8]) -> (Self, Option<SyntaxError>) {
        let (length, zeros) = length_before_zeros(text);
        let mut parser = Parser {
            lexer: Lexer::new(&text[..length]),
            blocks: Vec::new(),
            http: None,
            stream_map_line: None,
            statement_count: 0,
            upstreams: Upstreams::default(),
        };
        parser.push_block(Context::File, 1);
        let error = parser.read_all().err();
        while parser.close_block() {}
        let top_level = parser.blocks.pop().map(|file| file.statements);
        let mut file = Self {
            has_http: parser.http.is_some(),
            statements: parser.http.or(top_level).unwrap_or_default().into(),
            stream_map_line: parser.stream_map_line,
        };
        // An `upstream` may follow the servers that use it.
        for statement in &mut file.statements {
            if let Statement::Server(inner) = statement
                && let Some(Statement::Backend(backend)) = inner.last_mut()
            {
                parser.upstreams.resolve(backend);
            }
        }
        (file, zeros.or(error))
    }

    /// Estimates the memory of the statements.
    pub(crate) fn memory(&self) -> usize {
        self.statements.iter().map(Statement::memory).sum()
    }
}

impl Statement {
    /// Creates the statement for a location.
    fn location(kind: LocationKind, statements: Vec<Self>) -> Self {
        // Beside `proxy_pass`, an include has options or secrets, and need not be opened.
        let passes = has_step(&statements, RoutingStep::Pass);
        let mut routing = Routing::default();
        for statement in &statements {
            match statement {
                Self::Routing(step) => routing.add(*step),
                Self::Include { .. } if passes => routing.add_unread_include(),
                Self::Include { .. } | Self::Location(..) => {
                    return Self::Location(kind, statements.into());
                }
                _ => {}
            }
        }
        Self::Routing(routing.location_step(kind))
    }

    /// Returns the cost of reading the statement, in the unit of an expansion's budget.
    pub(super) fn cost(&self) -> usize {
        self.memory().div_ceil(BYTES_PER_COST)
    }

    fn memory(&self) -> usize {
        let of_content = match self {
            Self::Include { pattern: text, .. } | Self::ServerName { name: text, .. } => text.len(),
            Self::Server(statements) | Self::Location(_, statements) => {
                statements.iter().map(Self::memory).sum()
            }
            Self::Backend(backend) => backend_memory(backend.as_deref()),
            Self::Listen(_) | Self::SslOn | Self::Certificate | Self::Files | Self::Routing(_) => 0,
        };
        size_of::<Self>() + of_content
    }
}

impl<'a> Parser<'a> {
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

    fn add_directive(&mut self, words: &[Word<'a>]) {
        self.upstreams.add_directive(words);
        let Some(block) = self.blocks.last_mut() else {
            return;
        };
        if block.context == Context::Other {
            return;
        }
        block.target.add_directive(words);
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
                let listener = parse_listen(&text(address), options);
                block.statements.push(Statement::Listen(listener));
            }
            [(b"ssl_certificate", _), _] => block.statements.push(Statement::Certificate),
            [(b"root" | b"try_files", _), ..] if !matches!(block.context, Context::Location(_)) => {
                block.statements.push(Statement::Files);
            }
            [(b"ssl", _), (b"on", _)] => block.statements.push(Statement::SslOn),
            _ => block
                .statements
                .extend(RoutingStep::of_directive(words).map(Statement::Routing)),
        }
        self.statement_count += block.statements.len() - count_before;
    }

    fn open_block(&mut self, words: &[Word<'a>], line: u32) -> Result<(), SyntaxError> {
        if self.blocks.len() > MAX_DEPTH {
            return Err(SyntaxErrorKind::TooDeep.at(line));
        }
        let name = words.first().map_or(&b""[..], |(name, _)| name);
        if name.ends_with(b"_by_lua_block") {
            self.add_routing(Statement::Routing(RoutingStep::Divert));
            return self.lexer.skip_lua();
        }
        if let [(b"map", _), (b"$ssl_preread_server_name", _), ..] = words {
            self.stream_map_line.get_or_insert(line);
        }
        let outer = self.blocks.last().map(|outer| outer.context);
        if matches!(outer, Some(Context::File | Context::Http)) {
            self.upstreams.open_block(words);
        }
        let context = match (outer, name) {
            (Some(Context::File), b"http") => Context::Http,
            (Some(Context::File | Context::Http), b"server") => Context::Server,
            (Some(Context::Other), _) => Context::Other,
            (_, b"location") => Context::Location(LocationKind::of(&words[1..])),
            (_, b"if" | b"limit_except") => Context::Condition,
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
            target: BlockTarget::default(),
        });
    }

    /// Adds a statement about routing to the innermost block.
    fn add_routing(&mut self, statement: Statement) {
        if let Some(block) = self.blocks.last_mut()
            && !matches!(block.context, Context::Http | Context::Other)
        {
            self.statement_count += 1;
            block.statements.push(statement);
        }
    }

    /// Closes the innermost block, and returns whether there was one.
    fn close_block(&mut self) -> bool {
        let Some(mut block) = self.blocks.pop_if(|block| block.context != Context::File) else {
            return false;
        };
        match (block.context, self.blocks.last_mut()) {
            (Context::Http, _) => self.http.get_or_insert_default().extend(block.statements),
            (Context::Server, Some(outer)) => {
                self.statement_count += 1;
                // It is not counted, so that it brings no file closer to the limit.
                if let Some(backend) = block.target.backend() {
                    block.statements.push(Statement::Backend(Some(backend)));
                }
                let server = Statement::Server(block.statements.into());
                outer.statements.push(server);
            }
            (Context::Location(kind), Some(outer)) => {
                outer.target.add_location(kind, block.target);
                let count = block.statements.len();
                let location = Statement::location(kind, block.statements);
                if matches!(location, Statement::Routing(_)) {
                    self.statement_count -= count;
                }
                self.add_routing(location);
            }
            (Context::Condition, Some(outer)) => {
                outer.target.add_condition(block.target);
                self.statement_count -= block.statements.len();
                // Only some requests meet the condition, so it matters only if it saves them from a later `return`.
                let may_divert = [RoutingStep::Divert, RoutingStep::CatchStatus]
                    .into_iter()
                    .any(|step| has_step(&block.statements, step));
                if may_divert {
                    self.add_routing(Statement::Routing(RoutingStep::Divert));
                }
            }
            _ => {}
        }
        true
    }
}

fn has_step(statements: &[Statement], step: RoutingStep) -> bool {
    statements
        .iter()
        .any(|statement| matches!(statement, Statement::Routing(other) if *other == step))
}
