//! Thread-local counts for one upstream, which are added to the metrics in batches.

use std::time::Duration;

use portolan_proto::Rcode;
use prometheus::local::{LocalHistogram, LocalIntCounter};
use prometheus::{Histogram, IntCounter};

use super::UpstreamMetrics;

/// A UDP worker's thread-local metric counts for one upstream. They save each query a dozen writes
/// to memory that other threads contend for.
#[derive(Debug)]
pub(crate) struct WorkerUpstreamMetrics {
    /// Queries sent.
    requests: LocalIntCounter,
    /// Responses on a reused socket and on a new one.
    datagrams: [LocalIntCounter; 2],
    /// Answers, by response code.
    answers: Vec<(Rcode, WorkerRcodeMetrics)>,
}

/// A UDP worker's thread-local metric counts for one upstream and response code.
#[derive(Debug)]
struct WorkerRcodeMetrics {
    responses: LocalIntCounter,
    /// The histograms of response times, under the current and the legacy metric name.
    durations: [LocalHistogram; 2],
}

impl WorkerUpstreamMetrics {
    pub(crate) fn new(metrics: &UpstreamMetrics) -> Self {
        Self {
            requests: metrics.requests.local(),
            datagrams: metrics.datagrams.each_ref().map(IntCounter::local),
            answers: Vec::new(),
        }
    }

    /// Counts a query that was sent.
    pub(crate) fn sent(&self) {
        self.requests.inc();
    }

    /// Counts a response, and whether its socket was reused.
    pub(crate) fn answered(
        &mut self,
        metrics: &UpstreamMetrics,
        rcode: Rcode,
        reused: bool,
        after: Duration,
    ) {
        let [hits, misses] = &self.datagrams;
        if reused { hits } else { misses }.inc();
        if let Some(tally) = self.answers_with(metrics, rcode) {
            tally.responses.inc();
            for duration in &tally.durations {
                duration.observe(after.as_secs_f64());
            }
        }
    }

    /// Returns the counts for a response code, creating them on first use.
    fn answers_with(
        &mut self,
        metrics: &UpstreamMetrics,
        rcode: Rcode,
    ) -> Option<&WorkerRcodeMetrics> {
        let known = self.answers.iter().position(|(code, _)| *code == rcode);
        let index = match known {
            Some(index) => index,
            None => {
                let metrics = metrics.answers_with(rcode)?;
                let tally = WorkerRcodeMetrics {
                    responses: metrics.responses.local(),
                    durations: metrics.durations.each_ref().map(Histogram::local),
                };
                self.answers.push((rcode, tally));
                self.answers.len() - 1
            }
        };
        self.answers.get(index).map(|(_, tally)| tally)
    }

    /// Adds the thread-local counts to the shared Prometheus metrics.
    pub(crate) fn flush(&self) {
        self.requests.flush();
        for counter in &self.datagrams {
            counter.flush();
        }
        for (_, tally) in &self.answers {
            tally.responses.flush();
            for duration in &tally.durations {
                duration.flush();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use prometheus::{Encoder as _, Registry, TextEncoder};

    use super::*;
    use crate::ForwardMetrics;

    #[test]
    fn batched_counts_equal_direct_counts() {
        let answers = [
            (Rcode::NOERROR, true, 3),
            (Rcode::NXDOMAIN, false, 40),
            (Rcode::NOERROR, true, 5),
            (Rcode::REFUSED, true, 1),
        ];
        let mut texts = Vec::new();
        for is_tallied in [false, true] {
            let registry = Registry::new();
            let families = ForwardMetrics::register(&registry).unwrap();
            let metrics = families.upstream(([192, 0, 2, 1], 53).into(), "tcp", false);
            let mut tally = WorkerUpstreamMetrics::new(&metrics);
            for _ in 0..2 {
                for (rcode, reused, milliseconds) in answers {
                    let after = Duration::from_millis(milliseconds);
                    if is_tallied {
                        tally.sent();
                        tally.answered(&metrics, rcode, reused, after);
                    } else {
                        metrics.sent();
                        metrics.count_udp_exchange(reused);
                        metrics.answered(rcode, after);
                    }
                }
                tally.flush();
            }
            let mut text = Vec::new();
            let families = registry.gather();
            TextEncoder::new().encode(&families, &mut text).unwrap();
            texts.push(String::from_utf8(text).unwrap());
        }
        assert_eq!(texts[0], texts[1]);
        assert!(texts[1].contains("coredns_forward_requests_total{to=\"192.0.2.1:53\"} 8"));
    }
}
