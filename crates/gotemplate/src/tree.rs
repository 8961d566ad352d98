//! A template that was read.

use crate::value::TemplateValue;

/// What stands between two ends.
pub(crate) type NodeList = Vec<TemplateNode>;

/// A part of a block.
#[derive(Debug)]
pub(crate) enum TemplateNode {
    /// Text outside of actions.
    Text(Box<str>),
    /// A value to print, or to keep in a variable.
    Print(Pipeline),
    /// `if`, `with` and `range`, with all that follow by `else`.
    Branch {
        /// The first whose value counts is taken.
        arms: Vec<BranchArm>,
        /// What is taken otherwise.
        otherwise: NodeList,
    },
    /// `template`: a definition, and its data.
    Template(Box<str>, Option<Pipeline>),
    /// `break`.
    Break,
    /// `continue`.
    Continue,
}

/// One `if`, `with` or `range`.
#[derive(Debug)]
pub(crate) struct BranchArm {
    /// Which of them.
    pub(crate) kind: ArmKind,
    /// Its value.
    pub(crate) pipeline: Pipeline,
    /// What it is about.
    pub(crate) block: NodeList,
}

/// How a value decides.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ArmKind {
    /// By being true.
    If,
    /// By being true, and is the data then.
    With,
    /// By having items, each of which is the data once.
    Range,
}

/// Commands, each of which gets the value of the one before as last argument.
#[derive(Debug)]
pub(crate) struct Pipeline {
    /// Line of the action.
    pub(crate) line: usize,
    /// Variables that take the value.
    pub(crate) variables: Vec<Box<str>>,
    /// Whether these begin here (`:=`) or are there already (`=`).
    pub(crate) declares: bool,
    /// The commands: a value, or a function and its arguments.
    pub(crate) commands: Vec<Vec<Operand>>,
}

/// A term and the fields that are taken of it.
#[derive(Debug)]
pub(crate) struct Operand {
    /// The term.
    pub(crate) term: OperandTerm,
    /// The names of the fields.
    pub(crate) fields: Vec<Box<str>>,
}

/// Where a value comes from.
#[derive(Debug)]
pub(crate) enum OperandTerm {
    /// The data at this place (`.`).
    Data,
    /// A variable, without its `$`; that without a name is the data as given.
    Variable(Box<str>),
    /// It is written there.
    Value(TemplateValue),
    /// A function.
    Function(Box<str>),
    /// A pipeline within parentheses.
    Group(Pipeline),
}
