//! The syntax tree of a parsed template.

use crate::value::TemplateValue;

/// A sequence of nodes: a whole template, or the body of a branch or definition.
pub(crate) type NodeList = Vec<TemplateNode>;

/// A node of a template's syntax tree.
#[derive(Debug)]
pub(crate) enum TemplateNode {
    /// Text outside of actions.
    Text(Box<str>),
    /// A pipeline whose value is printed or assigned to a variable.
    Print(Pipeline),
    /// An `if`, `with` or `range` with all its `else` arms.
    Branch {
        /// The conditional arms. The first whose condition holds is rendered.
        arms: Vec<BranchArm>,
        /// The final `else` block, which may be empty.
        otherwise: NodeList,
    },
    /// A `template` call, with the name of the definition and its data.
    Template(Box<str>, Option<Pipeline>),
    Break,
    Continue,
}

/// One `if`, `with` or `range` clause with its condition and body.
#[derive(Debug)]
pub(crate) struct BranchArm {
    pub(crate) kind: BranchArmKind,
    pub(crate) pipeline: Pipeline,
    pub(crate) block: NodeList,
}

/// The keyword of a branch arm, which determines how its value is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BranchArmKind {
    /// Renders the body if the value is true.
    If,
    /// Renders the body if the value is true, with `.` set to the value.
    With,
    /// Renders the body once for each item, with `.` set to the item.
    Range,
}

/// A chain of commands, each of which receives the previous one's value as its last argument.
#[derive(Debug)]
pub(crate) struct Pipeline {
    /// The template line on which the pipeline's action starts.
    pub(crate) line: usize,
    /// The variables that receive the result.
    pub(crate) variables: Vec<Box<str>>,
    /// Whether the variables are declared (`:=`) rather than assigned (`=`).
    pub(crate) declares: bool,
    /// The commands: a value, or a function and its arguments.
    pub(crate) commands: Vec<Vec<Operand>>,
}

/// A term followed by a chain of field accesses, such as `$x.a.b`.
#[derive(Debug)]
pub(crate) struct Operand {
    pub(crate) term: OperandTerm,
    pub(crate) fields: Vec<Box<str>>,
}

/// The base expression of a template operand, such as `$x` in `$x.a.b`.
#[derive(Debug)]
pub(crate) enum OperandTerm {
    /// The current data (`.`).
    Data,
    /// A variable name without its `$`. The empty name is the template's root data.
    Variable(Box<str>),
    /// A literal.
    Value(TemplateValue),
    Function(Box<str>),
    /// A pipeline within parentheses.
    Group(Pipeline),
}
