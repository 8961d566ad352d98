//! The kinds of problems in the files of proxies.

use portolan_problems::ProblemKind;

pub(crate) const BAD_PROXY_FILE: ProblemKind = ProblemKind::warning("bad_proxy_file");
pub(crate) const NO_PROXY_SITES: ProblemKind = ProblemKind::warning("no_proxy_sites");
pub(crate) const SKIPPED_PROXY_NAMES: ProblemKind = ProblemKind::warning("skipped_proxy_names");
pub(crate) const BAD_TRAEFIK_FILE: ProblemKind = ProblemKind::warning("bad_traefik_file");
pub(crate) const BAD_TRAEFIK_ROUTERS: ProblemKind = ProblemKind::notice("bad_traefik_routers");
pub(crate) const BAD_ENV_LINES: ProblemKind = ProblemKind::notice("bad_env_lines");
