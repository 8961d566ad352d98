//! The token stream of a configuration, across imports.
//!
//! An import pushes the tokens of a snippet or file on top of the current input. The boundary
//! between two sources always acts as a line break, so imported text never merges with the
//! surrounding lines.

use std::sync::Arc;

use portolan_corefile::token::Token;

/// The parser's input: a stack of token lists, one for each open file or snippet, with the
/// innermost import on top.
#[derive(Debug)]
pub(super) struct TokenStream {
    frames: Vec<TokenCursor>,
    /// The source of the last token, after the sources whose imports have led to it.
    ancestors: Vec<Arc<[Token]>>,
    /// Whether an imported file or snippet has begun or ended since the last token was consumed.
    crossed: bool,
    /// The last token consumed.
    last: Option<Token>,
}

/// The tokens of one file or snippet, with a read position.
#[derive(Debug)]
struct TokenCursor {
    tokens: Arc<[Token]>,
    next: usize,
    /// The number of imports that have led to it.
    depth: usize,
}

impl TokenStream {
    pub(super) fn new(tokens: Vec<Token>) -> Self {
        let frames = vec![TokenCursor {
            tokens: Arc::from(tokens),
            next: 0,
            depth: 0,
        }];
        Self {
            frames,
            ancestors: Vec::new(),
            crossed: true,
            last: None,
        }
    }

    /// Inserts tokens in front of the remaining input.
    pub(super) fn push(&mut self, tokens: Arc<[Token]>) {
        self.frames.push(TokenCursor {
            tokens,
            next: 0,
            depth: self.ancestors.len(),
        });
        self.crossed = true;
    }

    /// Returns whether the last token is part of `tokens`, or of something that they import.
    pub(super) fn is_within(&self, tokens: &Arc<[Token]>) -> bool {
        self.ancestors
            .iter()
            .any(|ancestor| Arc::ptr_eq(ancestor, tokens))
    }

    pub(super) fn peek(&mut self) -> Option<&Token> {
        self.pop_exhausted();
        let frame = self.frames.last()?;
        frame.tokens.get(frame.next)
    }

    /// Returns whether the next token is on the same line as the last one.
    pub(super) fn continues_line(&mut self) -> bool {
        self.pop_exhausted();
        let crossed = self.crossed;
        self.peek()
            .is_some_and(|token| !crossed && !token.first_on_line)
    }

    pub(super) fn take(&mut self) -> Option<Token> {
        self.pop_exhausted();
        let frame = self.frames.last_mut()?;
        let mut token = frame.tokens.get(frame.next)?.clone();
        frame.next += 1;
        if self.crossed {
            self.ancestors.truncate(frame.depth);
            self.ancestors.push(Arc::clone(&frame.tokens));
        }
        token.first_on_line |= std::mem::take(&mut self.crossed);
        self.last = Some(token.clone());
        Some(token)
    }

    /// Consumes the next token if it is on the same line as the last one.
    pub(super) fn take_on_line(&mut self) -> Option<Token> {
        if self.continues_line() {
            self.take()
        } else {
            None
        }
    }

    pub(super) fn last(&self) -> Option<&Token> {
        self.last.as_ref()
    }

    pub(super) fn abandon(&mut self) {
        self.frames.clear();
    }

    /// Pops the files and snippets whose tokens have all been consumed.
    fn pop_exhausted(&mut self) {
        while self
            .frames
            .last()
            .is_some_and(|frame| frame.next >= frame.tokens.len())
        {
            self.frames.pop();
            self.crossed = true;
        }
    }
}
