//! The explanation for queries that `tsig` requires to be signed.

use portolan_proto::Rcode;

use crate::items::{AnswerCause, ExplanationStep, ExplanationStepResult, QueryExplanation};

impl QueryExplanation {
    /// Adapts the explanation to a query that the `tsig` directive at `written` refuses as
    /// unsigned. No later directive is reached.
    pub(crate) fn unsigned(self, written: &str) -> Self {
        let name = self.question.name.trim_end_matches('.');
        let tsig = ExplanationStep {
            step: "tsig".to_owned(),
            result: ExplanationStepResult::Decides,
            text: "accepts only signed queries".to_owned(),
            written: Some(written.to_owned()),
            rows: Vec::new(),
        };
        let others = self.steps.into_iter().map(|step| ExplanationStep {
            result: ExplanationStepResult::NotReached,
            text: "not reached".to_owned(),
            rows: Vec::new(),
            ..step
        });
        Self {
            rcode: Some(Rcode::REFUSED.to_string()),
            records: Vec::new(),
            pending: false,
            cause: AnswerCause::Directive,
            title: format!("The query for {name} is refused."),
            text: format!("tsig ({written}) accepts only signed queries."),
            remedy: Some("Sign the query with a TSIG key, for example with dig -k.".to_owned()),
            near: Vec::new(),
            steps: std::iter::once(tsig).chain(others).collect(),
            ..self
        }
    }
}
