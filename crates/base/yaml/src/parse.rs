//! Parsing of YAML text into a document.

use std::collections::HashMap;

use saphyr_parser::{Event, Parser, ScanError};

use crate::document::{NodeId, YamlDocument, YamlNode, YamlTooComplexError};

/// The error for text that cannot be parsed as a YAML document.
#[derive(Debug, thiserror::Error)]
pub enum YamlError {
    /// A syntax error, with a hint if a copy-and-paste artifact is the likely cause.
    #[error("line {}: {}{}", .0.marker().line(), .0.info(), .1.map_or(String::new(), |odd| format!(" ({odd})")))]
    Syntax(ScanError, Option<&'static str>),
    /// The document has too many nodes.
    #[error(transparent)]
    TooComplex(#[from] YamlTooComplexError),
}

/// A builder that turns parser events into a document.
struct DocumentBuilder<'a> {
    document: YamlDocument<'a>,
    /// The stack of open lists and maps, each with the map key that still needs its value.
    open: Vec<(NodeId, Option<NodeId>)>,
    /// The node of each anchor, for resolving aliases.
    anchors: HashMap<usize, NodeId>,
}

/// Reads the first document of a text, as Traefik does.
pub fn parse(text: &str) -> Result<YamlDocument<'_>, YamlError> {
    let mut composer = DocumentBuilder {
        document: YamlDocument::new(),
        open: Vec::new(),
        anchors: HashMap::new(),
    };
    for event in Parser::new_from_str(text) {
        let (event, _) = event.map_err(|error| {
            // A key without its colon is noticed on the next line.
            let end = error.marker().line();
            let lines = text.lines().take(end).skip(end.saturating_sub(2));
            let odd = lines.filter_map(portolan_text::paste_error_hint).last();
            YamlError::Syntax(error, odd)
        })?;
        if event == Event::DocumentEnd {
            break;
        }
        composer.on_event(event)?;
    }
    Ok(composer.document)
}

impl<'a> DocumentBuilder<'a> {
    fn on_event(&mut self, event: Event<'a>) -> Result<(), YamlTooComplexError> {
        match event {
            Event::Scalar(text, _, anchor, _) => {
                self.add(YamlNode::Text(text), anchor)?;
            }
            Event::SequenceStart(anchor, _) => {
                let id = self.add(YamlNode::List(Vec::new()), anchor)?;
                self.open.push((id, None));
            }
            Event::MappingStart(anchor, _) => {
                let id = self.add(YamlNode::Map(Vec::new()), anchor)?;
                self.open.push((id, None));
            }
            Event::SequenceEnd | Event::MappingEnd => {
                self.open.pop();
            }
            Event::Alias(anchor) => {
                if let Some(&id) = self.anchors.get(&anchor) {
                    self.attach(id);
                }
            }
            Event::Nothing
            | Event::StreamStart
            | Event::StreamEnd
            | Event::DocumentStart(_)
            | Event::DocumentEnd => {}
        }
        Ok(())
    }

    /// Adds a node to the innermost open list or map. An `anchor` of 0 means none.
    fn add(&mut self, node: YamlNode<'a>, anchor: usize) -> Result<NodeId, YamlTooComplexError> {
        let id = self.document.add(node)?;
        if anchor != 0 {
            self.anchors.insert(anchor, id);
        }
        self.attach(id);
        Ok(id)
    }

    /// Attaches a node to the innermost open list or map, as its next item, key or value.
    fn attach(&mut self, id: NodeId) {
        let Some((parent, key)) = self.open.last_mut() else {
            return;
        };
        match self.document.node_mut(*parent) {
            Some(YamlNode::List(items)) => items.push(id),
            Some(YamlNode::Map(entries)) => match key.take() {
                Some(key) => entries.push((key, id)),
                None => *key = Some(id),
            },
            Some(YamlNode::Text(_)) | None => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syntax_errors_mention_paste_artifacts() {
        for (text, odd) in [
            ("```yaml\nhttp: 1\n```\n", "a Markdown code fence"),
            ("http:\n  rule:\u{a0}x\n  other: y\n", "a no-break space"),
        ] {
            let error = parse(text).err().unwrap().to_string();
            assert!(error.contains(odd), "{error}");
        }
    }
}
