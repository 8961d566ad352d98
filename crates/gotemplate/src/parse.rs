//! Pieces to a tree.
//!
//! ```text
//! block    = *( text / action / branch )
//! branch   = ( "if" / "with" / "range" ) pipeline block
//!            *( "else" ( "if" / "with" ) pipeline block ) [ "else" block ] "end"
//! pipeline = [ variable [ "," variable ] ( ":=" / "=" ) ] command *( "|" command )
//! command  = 1*operand
//! operand  = ( text / number / name / "." / variable / "(" pipeline ")" ) *field
//! ```

use std::collections::HashMap;
use std::vec;

use crate::MAX_DEPTH;
use crate::TemplateError;
use crate::TemplateErrorKind;
use crate::lex::SegmentKind;
use crate::lex::SpacedToken;
use crate::lex::TemplateSegment;
use crate::lex::Token;
use crate::lex::segments;
use crate::tree::ArmKind;
use crate::tree::BranchArm;
use crate::tree::NodeList;
use crate::tree::Operand;
use crate::tree::OperandTerm;
use crate::tree::Pipeline;
use crate::tree::TemplateNode;
use crate::value::TemplateValue;

/// A template that was read. It can be rendered any number of times.
#[derive(Debug)]
pub struct Template {
    /// What is rendered.
    pub(crate) block: NodeList,
    /// What `define` and `block` have named.
    pub(crate) definitions: HashMap<Box<str>, NodeList>,
}

/// A template that is being read.
struct TemplateParser<'a> {
    /// What is left of it.
    segments: vec::IntoIter<TemplateSegment<'a>>,
    /// What was named.
    definitions: HashMap<Box<str>, NodeList>,
    /// Line of the action at hand.
    line: usize,
    /// How many blocks and groups are open.
    depth: usize,
}

/// The words of an action that are left.
struct ActionTokens<'a> {
    /// The words in reverse.
    rest: Vec<SpacedToken<'a>>,
}

/// What ends a block.
enum BlockEnd<'a> {
    /// The template does.
    EndOfInput,
    /// `end`.
    End,
    /// `else`, and what follows it.
    Else(ActionTokens<'a>),
}

// === impl Template ===

impl Template {
    /// Reads a template.
    ///
    /// # Errors
    ///
    /// See [`Fault`].
    pub fn parse(text: &str) -> Result<Self, TemplateError> {
        let mut parser = TemplateParser {
            segments: segments(text)?.into_iter(),
            definitions: HashMap::new(),
            line: 1,
            depth: 0,
        };
        let outcome = parser.parse_template();
        let line = parser.line;
        outcome
            .map(|block| Self {
                block,
                definitions: parser.definitions,
            })
            .map_err(|error_kind| TemplateError {
                line,
                fault: error_kind,
            })
    }
}

// === impl Parser ===

impl<'a> TemplateParser<'a> {
    /// Reads the whole template.
    fn parse_template(&mut self) -> Result<NodeList, TemplateErrorKind> {
        match self.block()? {
            (block, BlockEnd::EndOfInput) => Ok(block),
            (_, BlockEnd::End) => Err(TemplateErrorKind::Unmatched("end")),
            (_, BlockEnd::Else(_)) => Err(TemplateErrorKind::Unmatched("else")),
        }
    }

    /// Reads up to what ends a block.
    fn block(&mut self) -> Result<(NodeList, BlockEnd<'a>), TemplateErrorKind> {
        self.enter()?;
        let mut block = NodeList::new();
        while let Some(piece) = self.segments.next() {
            let tokens = match piece.kind {
                SegmentKind::Text(text) => {
                    block.push(TemplateNode::Text(text.into()));
                    continue;
                }
                SegmentKind::Action(tokens) => tokens,
            };
            self.line = piece.line;
            let mut tokens = ActionTokens::new(tokens);
            let node = match tokens.keyword() {
                Some("end") => {
                    tokens.finish()?;
                    self.depth -= 1;
                    return Ok((block, BlockEnd::End));
                }
                Some("else") => {
                    self.depth -= 1;
                    return Ok((block, BlockEnd::Else(tokens)));
                }
                Some("define") => {
                    self.definition(&mut tokens)?;
                    continue;
                }
                Some(keyword) => self.statement(keyword, tokens)?,
                None => {
                    let pipeline = self.pipeline(&mut tokens)?;
                    tokens.finish()?;
                    TemplateNode::Print(pipeline)
                }
            };
            block.push(node);
        }
        self.depth -= 1;
        Ok((block, BlockEnd::EndOfInput))
    }

    /// Reads what a keyword begins.
    fn statement(
        &mut self,
        keyword: &str,
        mut tokens: ActionTokens<'a>,
    ) -> Result<TemplateNode, TemplateErrorKind> {
        let kind = match keyword {
            "if" => ArmKind::If,
            "with" => ArmKind::With,
            "range" => ArmKind::Range,
            "template" | "block" => {
                let name = tokens.text()?;
                let data = match tokens.peek() {
                    None => None,
                    Some(_) => Some(self.pipeline(&mut tokens)?),
                };
                tokens.finish()?;
                if keyword == "block" {
                    let block = self.body()?;
                    self.definitions.insert(name.clone(), block);
                }
                return Ok(TemplateNode::Template(name, data));
            }
            "break" => return tokens.finish().map(|()| TemplateNode::Break),
            _ => return tokens.finish().map(|()| TemplateNode::Continue),
        };
        self.branch(kind, tokens)
    }

    /// Reads `define` up to its end.
    fn definition(&mut self, tokens: &mut ActionTokens<'a>) -> Result<(), TemplateErrorKind> {
        let name = tokens.text()?;
        tokens.finish()?;
        let block = self.body()?;
        self.definitions.insert(name, block);
        Ok(())
    }

    /// Reads a block that `end` has to end.
    fn body(&mut self) -> Result<NodeList, TemplateErrorKind> {
        match self.block()? {
            (block, BlockEnd::End) => Ok(block),
            (_, BlockEnd::Else(_)) => Err(TemplateErrorKind::Unmatched("else")),
            (_, BlockEnd::EndOfInput) => Err(TemplateErrorKind::MissingEnd),
        }
    }

    /// Reads `if`, `with` or `range`, and all that follow by `else`.
    fn branch(
        &mut self,
        mut kind: ArmKind,
        mut tokens: ActionTokens<'a>,
    ) -> Result<TemplateNode, TemplateErrorKind> {
        let mut arms = Vec::new();
        loop {
            let pipeline = self.pipeline(&mut tokens)?;
            tokens.finish()?;
            let (block, ending) = self.block()?;
            arms.push(BranchArm {
                kind,
                pipeline,
                block,
            });
            tokens = match ending {
                BlockEnd::End => {
                    let otherwise = NodeList::new();
                    return Ok(TemplateNode::Branch { arms, otherwise });
                }
                BlockEnd::EndOfInput => return Err(TemplateErrorKind::MissingEnd),
                BlockEnd::Else(tokens) => tokens,
            };
            kind = match tokens.keyword() {
                Some("if") => ArmKind::If,
                Some("with") => ArmKind::With,
                _ => {
                    tokens.finish()?;
                    let otherwise = self.body()?;
                    return Ok(TemplateNode::Branch { arms, otherwise });
                }
            };
        }
    }

    /// Reads a pipeline.
    fn pipeline(&mut self, tokens: &mut ActionTokens<'a>) -> Result<Pipeline, TemplateErrorKind> {
        let mut pipeline = Pipeline {
            line: self.line,
            variables: tokens.variables(),
            declares: true,
            commands: Vec::new(),
        };
        if !pipeline.variables.is_empty() {
            pipeline.declares = tokens.next() == Some(Token::Declare);
        }
        loop {
            let mut command = Vec::new();
            while !matches!(tokens.peek(), None | Some(Token::Pipe | Token::Close)) {
                command.push(self.operand(tokens)?);
            }
            if command.is_empty() {
                return Err(TemplateErrorKind::Expected("a value or a function"));
            }
            pipeline.commands.push(command);
            if tokens.peek() != Some(&Token::Pipe) {
                return Ok(pipeline);
            }
            tokens.next();
        }
    }

    /// Reads an operand.
    fn operand(&mut self, tokens: &mut ActionTokens<'a>) -> Result<Operand, TemplateErrorKind> {
        let mut fields = Vec::new();
        let term = match tokens.next() {
            Some(Token::Text(text)) => OperandTerm::Value(text.into_owned().into()),
            Some(Token::Number(number)) => OperandTerm::Value(number.into()),
            Some(Token::Name("true")) => OperandTerm::Value(true.into()),
            Some(Token::Name("false")) => OperandTerm::Value(false.into()),
            Some(Token::Name("nil")) => OperandTerm::Value(TemplateValue::Nil),
            Some(Token::Name(name)) => OperandTerm::Function(name.into()),
            Some(Token::Dot) => OperandTerm::Data,
            Some(Token::Field(name)) => {
                fields.push(name.into());
                OperandTerm::Data
            }
            Some(Token::Variable(name)) => OperandTerm::Variable(name.into()),
            Some(Token::Open) => {
                self.enter()?;
                let group = self.pipeline(tokens)?;
                self.depth -= 1;
                if tokens.next() != Some(Token::Close) {
                    return Err(TemplateErrorKind::Expected("')'"));
                }
                OperandTerm::Group(group)
            }
            _ => return Err(TemplateErrorKind::Expected("a value or a function")),
        };
        while let Some(name) = tokens.field() {
            fields.push(name.into());
        }
        Ok(Operand { term, fields })
    }

    /// Opens a block or a group.
    fn enter(&mut self) -> Result<(), TemplateErrorKind> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(TemplateErrorKind::TooDeep);
        }
        Ok(())
    }
}

// === impl Words ===

impl<'a> ActionTokens<'a> {
    /// All words of an action.
    fn new(mut tokens: Vec<SpacedToken<'a>>) -> Self {
        tokens.reverse();
        Self { rest: tokens }
    }

    /// The next word, which stays.
    fn peek(&self) -> Option<&Token<'a>> {
        self.rest.last().map(|word| &word.token)
    }

    /// The next word.
    fn next(&mut self) -> Option<Token<'a>> {
        self.rest.pop().map(|word| word.token)
    }

    /// The next word, if it is a keyword.
    fn keyword(&mut self) -> Option<&'a str> {
        let Some(&Token::Name(name)) = self.peek() else {
            return None;
        };
        KEYWORDS.contains(&name).then(|| {
            self.next();
            name
        })
    }

    /// The next word, if it is a field of the operand before.
    fn field(&mut self) -> Option<&'a str> {
        match self.rest.last()? {
            &SpacedToken {
                token: Token::Field(name),
                follows_space: false,
            } => {
                self.next();
                Some(name)
            }
            _ => None,
        }
    }

    /// The next word, which has to be a text.
    fn text(&mut self) -> Result<Box<str>, TemplateErrorKind> {
        match self.next() {
            Some(Token::Text(text)) => Ok(text.into()),
            _ => Err(TemplateErrorKind::Expected(
                "the name of a template, within quotes,",
            )),
        }
    }

    /// The variables that `:=` or `=` follows, which is left.
    fn variables(&mut self) -> Vec<Box<str>> {
        let mut tokens = self.rest.iter().rev().map(|word| &word.token);
        let mut variables = Vec::new();
        while let Some(Token::Variable(name)) = tokens.next() {
            variables.push((*name).into());
            match tokens.next() {
                Some(Token::Comma) if variables.len() == 1 => {}
                Some(Token::Declare | Token::Assign) => {
                    let taken = 2 * variables.len() - 1;
                    self.rest.truncate(self.rest.len() - taken);
                    return variables;
                }
                _ => break,
            }
        }
        Vec::new()
    }

    /// Makes sure that no word is left.
    fn finish(&self) -> Result<(), TemplateErrorKind> {
        match self.peek() {
            None => Ok(()),
            Some(_) => Err(TemplateErrorKind::Expected("the end of the action")),
        }
    }
}

/// Words that are no functions.
const KEYWORDS: &[&str] = &[
    "if", "with", "range", "else", "end", "define", "template", "block", "break", "continue",
];
