//! Finds out which parts of its data a template can read.

use crate::Template;
use crate::tree::{Operand, OperandTerm, Pipeline, TemplateNode};

impl Template {
    /// Returns whether the output can depend on the entry `name` of the data, which is a map. A caller need
    /// not make the other entries.
    pub fn may_read(&self, name: &str) -> bool {
        // A definition gets its data from a pipeline of the top-level content.
        block_reads(&self.block, name)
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
