//! The explanation for queries that `tsig` requires to be signed.

use crate::items::{ExplanationStep, QueryExplanation};

impl QueryExplanation {
    /// Adapts the explanation to a query that the `tsig` directive at `written` refuses as
    /// unsigned. No later directive is reached.
    pub(crate) fn unsigned(self, written: &str) -> Self {
        let name = self.question.name.trim_end_matches('.');
        let tsig = ExplanationStep {
            step: "tsig".to_owned(),
            result: "decides".to_owned(),
            text: "accepts only signed queries".to_owned(),
            written: Some(written.to_owned()),
            rows: Vec::new(),
        };
        let others = self.steps.into_iter().map(|step| ExplanationStep {
            result: "not_reached".to_owned(),
            text: "not reached".to_owned(),
            rows: Vec::new(),
            ..step
        });
        Self {
            rcode: Some("REFUSED".to_owned()),
            records: Vec::new(),
            pending: false,
            cause: "directive".to_owned(),
            title: format!("The query for {name} is refused."),
            text: format!("tsig ({written}) accepts only signed queries."),
            remedy: Some("Sign the query with a TSIG key, for example with dig -k.".to_owned()),
            near: Vec::new(),
            steps: std::iter::once(tsig).chain(others).collect(),
            ..self
        }
    }
}
