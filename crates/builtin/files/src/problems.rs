//! The kinds of problems in the content of hosts files.

use portolan_problems::ProblemKind;

pub(crate) const BAD_HOSTS_LINES: ProblemKind = ProblemKind::notice("bad_hosts_lines");
