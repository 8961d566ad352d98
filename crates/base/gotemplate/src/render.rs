//! Evaluation of a template's syntax tree to text.

use std::iter;

use crate::budget::{RenderBudget, STEP_COST};
use crate::format::write_value;
use crate::gaps::{UnresolvedValue, UnresolvedValues};
use crate::parse::Template;
use crate::tree::{BranchArm, BranchArmKind, Operand, OperandTerm, Pipeline, TemplateNode};
use crate::value::TemplateValue;
use crate::{MAX_DEPTH, MAX_OUTPUT, TemplateError, TemplateErrorKind, functions};

/// The output of a rendered template.
#[derive(Debug)]
pub struct RenderOutput {
    /// The rendered text, with a marker character for each unresolved value.
    pub text: String,
    /// The values that could not be determined.
    pub gaps: UnresolvedValues,
}

/// The evaluation state of one template render.
struct TemplateRenderer<'t> {
    template: &'t Template,
    /// Looks up an environment variable.
    env: &'t dyn Fn(&str) -> Option<String>,
    rendered: RenderOutput,
    /// The variables in scope, innermost last.
    variables: Vec<(&'t str, TemplateValue)>,
    budget: RenderBudget,
    /// The line of the current action.
    line: usize,
    /// The number of open blocks, parentheses and template calls.
    depth: usize,
}

/// The outcome of rendering a template block: it ran to its end, or hit `break` or `continue`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BlockControlFlow {
    /// The block ran to its end.
    Next,
    Break,
    Continue,
}

impl Template {
    /// Renders the template. `data` is the value of `.`, and `env` looks up an environment
    /// variable; an empty variable is treated as unset.
    ///
    /// # Errors
    ///
    /// [`TemplateErrorKind::TooDeep`] and [`TemplateErrorKind::LimitExceeded`].
    pub fn render(
        &self,
        data: &TemplateValue,
        env: &dyn Fn(&str) -> Option<String>,
    ) -> Result<RenderOutput, TemplateError> {
        let mut renderer = TemplateRenderer {
            template: self,
            env,
            rendered: RenderOutput {
                text: String::new(),
                gaps: UnresolvedValues::default(),
            },
            variables: vec![("", data.clone())],
            budget: RenderBudget::default(),
            line: 1,
            depth: 0,
        };
        match renderer.block(&self.block, data) {
            Ok(_) => Ok(renderer.rendered),
            Err(error_kind) => Err(TemplateError {
                line: renderer.line,
                fault: error_kind,
            }),
        }
    }
}

impl<'t> TemplateRenderer<'t> {
    /// Renders a block in its own variable scope.
    fn block(
        &mut self,
        block: &'t [TemplateNode],
        data: &TemplateValue,
    ) -> Result<BlockControlFlow, TemplateErrorKind> {
        self.enter()?;
        let outer = self.variables.len();
        let mut flow = BlockControlFlow::Next;
        for node in block {
            flow = self.node(node, data)?;
            if flow != BlockControlFlow::Next {
                break;
            }
        }
        self.variables.truncate(outer);
        self.depth -= 1;
        Ok(flow)
    }

    fn node(
        &mut self,
        node: &'t TemplateNode,
        data: &TemplateValue,
    ) -> Result<BlockControlFlow, TemplateErrorKind> {
        match node {
            TemplateNode::Text(text) => self.print(text)?,
            TemplateNode::Print(pipeline) => {
                let value = self.pipeline(pipeline, data)?;
                if pipeline.variables.is_empty() {
                    write_value(&value, &mut self.rendered.text, &mut self.budget)?;
                    self.check_length()?;
                } else {
                    self.bind_variables(pipeline, iter::once(value))?;
                }
            }
            TemplateNode::Branch { arms, otherwise } => {
                let outer = self.variables.len();
                let mut flow = None;
                for arm in arms {
                    flow = self.arm(arm, data)?;
                    if flow.is_some() {
                        break;
                    }
                }
                let flow = match flow {
                    Some(flow) => flow,
                    None => self.block(otherwise, data)?,
                };
                self.variables.truncate(outer);
                return Ok(flow);
            }
            TemplateNode::Template(name, argument) => {
                let data = match argument {
                    Some(argument) => self.pipeline(argument, data)?,
                    None => TemplateValue::Nil,
                };
                match self.template.definitions.get(name) {
                    // A called template sees only its data, not the caller's variables.
                    Some(block) => {
                        let outer =
                            std::mem::replace(&mut self.variables, vec![("", data.clone())]);
                        self.block(block, &data)?;
                        self.variables = outer;
                    }
                    None => {
                        let unknown = self.unknown(format!("template {name:?}"));
                        write_value(&unknown, &mut self.rendered.text, &mut self.budget)?;
                    }
                }
            }
            TemplateNode::Break => return Ok(BlockControlFlow::Break),
            TemplateNode::Continue => return Ok(BlockControlFlow::Continue),
        }
        Ok(BlockControlFlow::Next)
    }

    /// Renders one arm of an `if`, `with` or `range`, or returns `None` if the arm is not taken. A
    /// condition that cannot be evaluated prints a marker character and skips all remaining arms.
    fn arm(
        &mut self,
        arm: &'t BranchArm,
        data: &TemplateValue,
    ) -> Result<Option<BlockControlFlow>, TemplateErrorKind> {
        let value = self.pipeline(&arm.pipeline, data)?;
        if self.is_unknown(&value) {
            write_value(&value, &mut self.rendered.text, &mut self.budget)?;
            return Ok(Some(BlockControlFlow::Next));
        }
        if arm.kind == BranchArmKind::Range {
            return self.range(arm, &value);
        }
        let is_taken = value.is_true();
        self.bind_variables(&arm.pipeline, iter::once(value.clone()))?;
        if !is_taken {
            return Ok(None);
        }
        let data = if arm.kind == BranchArmKind::With {
            &value
        } else {
            data
        };
        self.block(&arm.block, data).map(Some)
    }

    /// Renders a block for each item of `value`. Returns `None` if there are no items.
    fn range(
        &mut self,
        arm: &'t BranchArm,
        value: &TemplateValue,
    ) -> Result<Option<BlockControlFlow>, TemplateErrorKind> {
        let items: Box<dyn Iterator<Item = (TemplateValue, TemplateValue)> + '_> = match value {
            TemplateValue::List(list) => Box::new(
                (0..)
                    .map(TemplateValue::Number)
                    .zip(list.items.iter().cloned()),
            ),
            TemplateValue::Map(map) => Box::new(
                map.entries
                    .iter()
                    .map(|(name, value)| (name.as_str().into(), value.clone())),
            ),
            &TemplateValue::Number(count) => Box::new((0..count).map(|n| (n.into(), n.into()))),
            TemplateValue::Nil | TemplateValue::Bool(_) | TemplateValue::Text(_) => {
                Box::new(iter::empty())
            }
        };
        let mut items = items.peekable();
        if items.peek().is_none() {
            return Ok(None);
        }
        let outer = self.variables.len();
        for (key, item) in items {
            let both = [key, item.clone()].into_iter();
            let fields = arm.pipeline.variables.len().min(2);
            self.bind_variables(&arm.pipeline, both.skip(2 - fields))?;
            let flow = self.block(&arm.block, &item)?;
            self.variables.truncate(outer);
            if flow == BlockControlFlow::Break {
                break;
            }
        }
        Ok(Some(BlockControlFlow::Next))
    }

    /// Declares or assigns the variables of a pipeline.
    fn bind_variables(
        &mut self,
        pipeline: &'t Pipeline,
        values: impl Iterator<Item = TemplateValue>,
    ) -> Result<(), TemplateErrorKind> {
        for (name, value) in pipeline.variables.iter().zip(values) {
            let known = if pipeline.declares {
                None
            } else {
                self.find_variable(name)?
            };
            match known.and_then(|index| self.variables.get_mut(index)) {
                Some((_, kept)) => *kept = value,
                None => self.variables.push((name, value)),
            }
        }
        Ok(())
    }

    /// Returns the index of the innermost variable with this name, charging the search to the
    /// budget.
    fn find_variable(&mut self, name: &str) -> Result<Option<usize>, TemplateErrorKind> {
        self.budget.spend(self.variables.len())?;
        let mut known = self.variables.iter();
        Ok(known.rposition(|(known, _)| *known == name))
    }

    /// Evaluates a pipeline.
    fn pipeline(
        &mut self,
        pipeline: &'t Pipeline,
        data: &TemplateValue,
    ) -> Result<TemplateValue, TemplateErrorKind> {
        self.enter()?;
        self.line = pipeline.line;
        let mut value = None;
        for command in &pipeline.commands {
            value = Some(self.command(command, value, data)?);
        }
        self.depth -= 1;
        Ok(value.unwrap_or_default())
    }

    /// Evaluates one command of a template pipeline. `last` is the previous command's value, which
    /// becomes the last argument.
    fn command(
        &mut self,
        command: &'t [Operand],
        last: Option<TemplateValue>,
        data: &TemplateValue,
    ) -> Result<TemplateValue, TemplateErrorKind> {
        self.budget.spend(STEP_COST)?;
        let Some((first, operands)) = command.split_first() else {
            return Ok(TemplateValue::Nil);
        };
        let OperandTerm::Function(name) = &first.term else {
            if operands.is_empty() && last.is_none() {
                return self.operand(first, data);
            }
            return self.call_map(first, operands, last, data);
        };
        let mut arguments = Vec::with_capacity(operands.len() + 1);
        for operand in operands {
            let value = self.operand(operand, data)?;
            // `and` and `or` short-circuit at the first argument that decides the result.
            let decides = match &**name {
                "and" => !value.is_true(),
                "or" => value.is_true(),
                _ => false,
            };
            if decides || self.is_unknown(&value) {
                return Ok(value);
            }
            arguments.push(value);
        }
        arguments.extend(last);
        let value = self.call(name, &arguments)?;
        self.fields(value, &first.fields)
    }

    /// Evaluates a map followed by a string argument as a lookup. This emulates Go method calls,
    /// which return an empty string for a missing key.
    fn call_map(
        &mut self,
        map: &'t Operand,
        operands: &'t [Operand],
        last: Option<TemplateValue>,
        data: &TemplateValue,
    ) -> Result<TemplateValue, TemplateErrorKind> {
        let map = self.operand(map, data)?;
        let key = match (operands, last) {
            ([key], None) => self.operand(key, data)?,
            ([], Some(key)) => key,
            _ => TemplateValue::Nil,
        };
        let is_known = !self.is_unknown(&map) && !self.is_unknown(&key);
        let (TemplateValue::Map(map), TemplateValue::Text(key)) = (&map, &key) else {
            return Ok(self.unknown("a value with arguments".to_owned()));
        };
        if !is_known {
            return Ok(self.unknown("a value with arguments".to_owned()));
        }
        let value = map
            .entries
            .get(&**key)
            .cloned()
            .unwrap_or_else(|| "".into());
        self.budget.spend(value.size())?;
        Ok(value)
    }

    /// Evaluates an operand.
    fn operand(
        &mut self,
        operand: &'t Operand,
        data: &TemplateValue,
    ) -> Result<TemplateValue, TemplateErrorKind> {
        self.budget.spend(STEP_COST)?;
        let value = match &operand.term {
            OperandTerm::Data => data.clone(),
            OperandTerm::Value(value) => value.clone(),
            OperandTerm::Variable(name) => {
                let index = self.find_variable(name)?;
                match index.and_then(|index| self.variables.get(index)) {
                    Some((_, value)) => value.clone(),
                    None => self.unknown(format!("${name}")),
                }
            }
            OperandTerm::Function(name) => self.call(name, &[])?,
            OperandTerm::Group(pipeline) => self.pipeline(pipeline, data)?,
        };
        self.fields(value, &operand.fields)
    }

    /// Follows a chain of field accesses, and charges the size of the result to the budget.
    fn fields(
        &mut self,
        mut value: TemplateValue,
        fields: &[Box<str>],
    ) -> Result<TemplateValue, TemplateErrorKind> {
        for name in fields {
            if self.is_unknown(&value) {
                return Ok(value);
            }
            let TemplateValue::Map(map) = &value else {
                return Ok(self.unknown(format!(".{name}")));
            };
            value = map.entries.get(&**name).cloned().unwrap_or_default();
        }
        self.budget.spend(value.size())?;
        Ok(value)
    }

    /// Calls a template function. If an argument's value cannot be determined, neither can the
    /// result.
    fn call(
        &mut self,
        name: &str,
        arguments: &[TemplateValue],
    ) -> Result<TemplateValue, TemplateErrorKind> {
        if let Some(unknown) = arguments.iter().find(|value| self.is_unknown(value)) {
            return Ok(unknown.clone());
        }
        let value = match (name, arguments) {
            ("env", [TemplateValue::Text(variable)]) => Some(self.variable(variable).into()),
            ("expandenv", [TemplateValue::Text(text)]) => Some(self.expand(text)?.into()),
            _ => functions::call(name, arguments, &mut self.budget)?,
        };
        Ok(value.unwrap_or_else(|| self.unknown(name.to_owned())))
    }

    /// Returns the value of an environment variable. If it is unset or empty, returns a marker
    /// character that stands for the unresolved value.
    fn variable(&mut self, name: &str) -> String {
        match (self.env)(name).filter(|value| !value.is_empty()) {
            Some(value) => value,
            None => {
                let gap = UnresolvedValue::Unset(name.to_owned());
                self.rendered.gaps.marker_for(gap).to_string()
            }
        }
    }

    /// Expands `$NAME` and `${NAME}` from the environment.
    fn expand(&mut self, text: &str) -> Result<String, TemplateErrorKind> {
        let mut expanded = String::new();
        let mut rest = text;
        while let Some((before, after)) = rest.split_once('$') {
            expanded.push_str(before);
            let braced = after
                .strip_prefix('{')
                .and_then(|name| name.split_once('}'));
            let (name, after) = braced.unwrap_or_else(|| {
                let is_name = |c: char| c == '_' || c.is_ascii_alphanumeric();
                let end = after.find(|c| !is_name(c)).unwrap_or(after.len());
                after.split_at_checked(end).unwrap_or_default()
            });
            if name.is_empty() {
                expanded.push('$');
            } else {
                let value = self.variable(name);
                self.budget.spend(STEP_COST + value.len())?;
                expanded.push_str(&value);
            }
            rest = after;
        }
        Ok(expanded + rest)
    }

    /// Returns whether a value is the marker character that stands for an unknown function, field
    /// or variable. No function embeds such a marker in a longer string.
    fn is_unknown(&self, value: &TemplateValue) -> bool {
        let TemplateValue::Text(text) = value else {
            return false;
        };
        let gap = text
            .chars()
            .next()
            .and_then(|c| self.rendered.gaps.by_marker(c));
        matches!(gap, Some(UnresolvedValue::Unknown(_)))
    }

    /// Registers an unknown function, field or variable, and returns the marker character that
    /// stands for it in the output.
    fn unknown(&mut self, what: String) -> TemplateValue {
        let mark = self
            .rendered
            .gaps
            .marker_for(UnresolvedValue::Unknown(what));
        TemplateValue::Text(mark.to_string().into())
    }

    fn print(&mut self, text: &str) -> Result<(), TemplateErrorKind> {
        self.budget.spend(text.len())?;
        self.rendered.text.push_str(text);
        self.check_length()
    }

    /// Fails if the output exceeds `MAX_OUTPUT`.
    fn check_length(&self) -> Result<(), TemplateErrorKind> {
        if self.rendered.text.len() > MAX_OUTPUT {
            return Err(TemplateErrorKind::LimitExceeded);
        }
        Ok(())
    }

    /// Increases the nesting depth, and fails if it exceeds the limit.
    fn enter(&mut self) -> Result<(), TemplateErrorKind> {
        self.budget.spend(STEP_COST)?;
        self.depth += 1;
        if self.depth > 2 * MAX_DEPTH {
            return Err(TemplateErrorKind::TooDeep);
        }
        Ok(())
    }
}
