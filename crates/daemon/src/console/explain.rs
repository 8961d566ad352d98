//! Why a name answers what it answers.

use std::net::{IpAddr, Ipv4Addr};

use portolan_console::{Explanation, Question, judge};
use portolan_proto::Rtype;
use portolan_server::{Ending, Inquiry, ListenAddr, Trace};
use portolan_telemetry::admin::Request;

use super::facts::Gathered;
use super::parameters::{Asked, Fault};
use super::{Console, parameters, problems, steps};

/// Who asks over the socket of this host.
const LOCALHOST: IpAddr = IpAddr::V4(Ipv4Addr::LOCALHOST);

// === impl Console ===

impl Console {
    /// Explains what a request asks for.
    pub(super) async fn explain(&self, request: &Request) -> Result<Explanation, Fault> {
        let asked = parameters::asked(&request.query)?;
        let client = asked.client.or(request.client).unwrap_or(LOCALHOST);
        let to = asked
            .to
            .as_deref()
            .map(|to| self.listener(to))
            .transpose()?;
        let Asked { name, rtype, .. } = &asked;
        let inquiry = Inquiry {
            qname: name.clone(),
            qtype: *rtype,
            client: client.to_canonical(),
        };
        // A foreign page must not be able to make this server send queries.
        let resolve = asked.resolve && !request.is_cross_origin;
        let trace = self.trace(&inquiry, to, resolve).await;
        let trace = trace.ok_or_else(|| Fault {
            parameter: None,
            detail: "no listener is open yet".to_owned(),
        })?;
        if matches!(*rtype, Rtype::AXFR | Rtype::IXFR)
            && let Some(written) = self.transfer(&trace)
        {
            let detail = format!(
                "transfer ({written}) controls zone transfers, which explain does not simulate"
            );
            return Err(Fault::of("type", detail));
        }
        let gathered = Gathered::about(&self.0, self.host(), &inquiry, &trace).await;
        let (found, mut near) = judge(&gathered.facts);
        near.extend(gathered.missing());
        near.extend(gathered.facts.with_signatures());
        let records = trace.answers().into_iter().map(|record| {
            let (owner, ttl) = (record.owner, record.ttl);
            format!("{owner} {ttl} IN {} {}", record.rtype, record.value)
        });
        let steps = steps::steps(&gathered, &trace);
        let told = Explanation {
            question: Question {
                name: name.to_string(),
                rtype: rtype.to_string(),
                client: inquiry.client.to_string(),
                to: trace.listener.to_string(),
            },
            rcode: trace.rcode().map(|rcode| rcode.to_string()),
            records: records.collect(),
            pending: matches!(trace.ending, Ending::Upstreams),
            cause: found.cause.to_owned(),
            title: found.title,
            text: found.text,
            remedy: found.remedy,
            near,
            publications: self.0.publishers.explain(name, &gathered.unwanted),
            problems: problems::affecting(&gathered.layout, name, &trace, &steps),
            steps,
        };
        let told = super::pools::explain(told, &gathered, &trace);
        Ok(match self.signature(&trace, &inquiry) {
            Some(written) => told.unsigned(&written),
            None => told,
        })
    }

    /// Where is written that a question has to be signed, if it has to be.
    fn signature(&self, trace: &Trace, inquiry: &Inquiry) -> Option<String> {
        let layout = self.0.at_work.load();
        let block = layout.block(trace.block.as_ref()?)?;
        let is_wanted = block.wants_signature(&inquiry.qname, inquiry.qtype);
        block.place("tsig").filter(|_| is_wanted)
    }

    /// How a question is answered at a listener; with what upstreams say if they are to be
    /// asked.
    async fn trace(
        &self,
        inquiry: &Inquiry,
        to: Option<ListenAddr>,
        resolve: bool,
    ) -> Option<Trace> {
        let trace = self.0.server.trace(inquiry, to)?;
        if resolve {
            return self.0.server.resolve(trace).await;
        }
        Some(trace)
    }

    /// Where is written who gets the zones of the block that answers, if anybody does.
    fn transfer(&self, trace: &Trace) -> Option<String> {
        let layout = self.0.at_work.load();
        layout.block(trace.block.as_ref()?)?.place("transfer")
    }

    /// A listener as people name it: `:54`, `54` or `192.0.2.1:54`.
    fn listener(&self, text: &str) -> Result<ListenAddr, Fault> {
        let listeners = self.0.server.listeners();
        let is_it = |listener: &&ListenAddr| {
            let port = text.strip_prefix(':').unwrap_or(text);
            listener.to_string() == text || listener.port.to_string() == port
        };
        listeners.iter().find(is_it).copied().ok_or_else(|| {
            let known: Vec<String> = listeners.iter().map(ToString::to_string).collect();
            Fault::of("to", format!("{text:?} is not one of {}", known.join(", ")))
        })
    }
}
