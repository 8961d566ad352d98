//! Finds out which parts of its data a template can read.

use crate::Template;
use crate::tree::{BranchArmKind, Operand, OperandTerm, Pipeline, TemplateNode};

impl Template {
    /// Returns whether the output can depend on the entry `name` of the data, which is a map. A caller need
    /// not make the other entries.
    pub fn may_read(&self, name: &str) -> bool {
        // A definition gets its data from a pipeline of the top-level content.
        block_reads(&self.block, name)
    }

    /// Returns the chains of fields that certainly start at the data, such as `Question` and `Name` for
    /// `.Question.Name`. Those that start at a variable or within a definition are left out.
    pub fn field_chains(&self) -> Vec<&[Box<str>]> {
        let mut chains = Vec::new();
        collect_in_block(&self.block, true, &mut chains);
        chains
    }
}

fn collect_in_block<'t>(
    block: &'t [TemplateNode],
    is_dot_data: bool,
    chains: &mut Vec<&'t [Box<str>]>,
) {
    for node in block {
        match node {
            TemplateNode::Print(pipeline) | TemplateNode::Template(_, Some(pipeline)) => {
                collect_in_pipeline(pipeline, is_dot_data, chains);
            }
            TemplateNode::Branch { arms, otherwise } => {
                for arm in arms {
                    collect_in_pipeline(&arm.pipeline, is_dot_data, chains);
                    let keeps_dot = arm.kind == BranchArmKind::If;
                    collect_in_block(&arm.block, is_dot_data && keeps_dot, chains);
                }
                collect_in_block(otherwise, is_dot_data, chains);
            }
            TemplateNode::Text(_)
            | TemplateNode::Template(_, None)
            | TemplateNode::Break
            | TemplateNode::Continue => {}
        }
    }
}

fn collect_in_pipeline<'t>(
    pipeline: &'t Pipeline,
    is_dot_data: bool,
    chains: &mut Vec<&'t [Box<str>]>,
) {
    for operand in pipeline.commands.iter().flatten() {
        let starts_at_data = match &operand.term {
            OperandTerm::Data => is_dot_data,
            OperandTerm::Variable(variable) => variable.is_empty(),
            OperandTerm::Group(pipeline) => {
                collect_in_pipeline(pipeline, is_dot_data, chains);
                false
            }
            OperandTerm::Value(_) | OperandTerm::Function(_) => false,
        };
        if starts_at_data && !operand.fields.is_empty() {
            chains.push(&operand.fields);
        }
    }
}

fn block_reads(block: &[TemplateNode], name: &str) -> bool {
    block.iter().any(|node| match node {
        TemplateNode::Print(pipeline) | TemplateNode::Template(_, Some(pipeline)) => {
            pipeline_reads(pipeline, name)
        }
        TemplateNode::Branch { arms, otherwise } => {
            block_reads(otherwise, name)
                || arms
                    .iter()
                    .any(|arm| pipeline_reads(&arm.pipeline, name) || block_reads(&arm.block, name))
        }
        TemplateNode::Text(_)
        | TemplateNode::Template(_, None)
        | TemplateNode::Break
        | TemplateNode::Continue => false,
    })
}

fn pipeline_reads(pipeline: &Pipeline, name: &str) -> bool {
    pipeline
        .commands
        .iter()
        .flatten()
        .any(|operand| operand_reads(operand, name))
}

fn operand_reads(operand: &Operand, name: &str) -> bool {
    // Without a field, the data is passed on as a whole.
    let selects_name = operand.fields.first().is_none_or(|field| **field == *name);
    match &operand.term {
        OperandTerm::Data => selects_name,
        OperandTerm::Variable(variable) => variable.is_empty() && selects_name,
        OperandTerm::Group(pipeline) => pipeline_reads(pipeline, name),
        OperandTerm::Value(_) | OperandTerm::Function(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chain_of_fields_counts_only_where_it_starts_at_the_data() {
        for (text, expected) in [
            ("{{ .A.B }} {{ lower (print .C) }} {{ . }}", "A.B C"),
            ("{{ if .A }}{{ .B }}{{ else }}{{ .C }}{{ end }}", "A B C"),
            ("{{ with .A }}{{ .b }}{{ else }}{{ .C }}{{ end }}", "A C"),
            ("{{ range .A }}{{ .b }}{{ $.C }}{{ end }}", "A C"),
            ("{{ $a := .A }}{{ $a.b }}", "A"),
        ] {
            let template = Template::parse(text).unwrap();
            let chains: Vec<String> = template
                .field_chains()
                .iter()
                .map(|chain| chain.join("."))
                .collect();
            assert_eq!(chains.join(" "), expected, "{text}");
        }
    }

    #[test]
    fn an_entry_is_read_by_its_name_or_with_the_whole_data() {
        let reads_name = |text| Template::parse(text).unwrap().may_read("Name");
        for text in [
            "{{ .Name }}",
            "{{ range .Match }}{{ $.Name }}{{ end }}",
            "{{ if .Zone }}{{ else }}{{ lower (print .Name) }}{{ end }}",
            r#"{{ index . "Name" }}"#,
            "{{ $all := $ }}{{ $all.Name }}",
            r#"{{ define "a" }}{{ .Name }}{{ end }}{{ template "a" . }}"#,
        ] {
            assert!(reads_name(text), "{text}");
        }
        for text in [
            "Name",
            "{{ .Question.Name }}",
            "{{ $zone := .Zone }}{{ $zone }}",
        ] {
            assert!(!reads_name(text), "{text}");
        }
    }
}
