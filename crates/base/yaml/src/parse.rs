//! Parsing of YAML text into a document.

use std::collections::HashMap;

use portolan_memory::{MemoryBudget, NotEnoughMemory, ensure_room};
use saphyr_parser::{Event, ParseOptions, Parser, ScanError};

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
    /// The text has too many brackets, quotes and other indicators.
    #[error("more than {MAX_INDICATORS} brackets, commas, colons and quotes: split the file")]
    TooManyIndicators,
    /// Lists and maps are nested too deeply at this line.
    #[error("line {0}: lists and maps are nested more than {MAX_DEPTH} levels deep")]
    TooDeep(usize),
    /// The document would not fit into the memory limit.
    #[error(transparent)]
    Memory(#[from] NotEnoughMemory),
}

/// The characters that can begin or end a token between brackets. The scanner holds all of those
/// tokens before it returns the first event, so the limit on nodes would apply too late.
const INDICATORS: &[u8] = b",:?[]{}&*!#'\"";

const MAX_INDICATORS: usize = 400_000;

/// The memory that the scanner can take for an indicator.
const INDICATOR_BYTES: usize = 300;

/// The memory of a node, without its text.
const NODE_BYTES: usize = 100;

const MAX_DEPTH: usize = 256;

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
    check_indicators(text)?;
    let mut budget = MemoryBudget::default();
    budget.spend(text.len())?;
    let mut composer = DocumentBuilder {
        document: YamlDocument::new(),
        open: Vec::new(),
        anchors: HashMap::new(),
    };
    // The parser's own limit counts only some of the levels, and its error gives no number.
    let options = ParseOptions::default().max_block_depth(2 * MAX_DEPTH);
    for event in Parser::new_from_str_with_options(text, options) {
        let (event, span) = event.map_err(|error| {
            // A key without its colon is noticed on the next line.
            let end = error.marker().line();
            let odd = text
                .lines()
                .take(end)
                .skip(end.saturating_sub(2))
                .filter_map(portolan_text::paste_error_hint)
                .last();
            YamlError::Syntax(error, odd)
        })?;
        if event == Event::DocumentEnd {
            break;
        }
        budget.spend(NODE_BYTES)?;
        composer.on_event(event)?;
        if composer.open.len() > MAX_DEPTH {
            return Err(YamlError::TooDeep(span.start.line()));
        }
    }
    Ok(composer.document)
}

/// Checks that the scanner can hold the tokens that follow the first opening bracket.
fn check_indicators(text: &str) -> Result<(), YamlError> {
    let bytes = text.bytes().skip_while(|byte| !matches!(byte, b'[' | b'{'));
    match bytes.filter(|byte| INDICATORS.contains(byte)).count() {
        count if count > MAX_INDICATORS => Err(YamlError::TooManyIndicators),
        count => Ok(ensure_room(count * INDICATOR_BYTES)?),
    }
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
