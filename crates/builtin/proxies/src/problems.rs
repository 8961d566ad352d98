//! The kinds of problems in the content of Traefik files.

use portolan_problems::ProblemKind;

pub(crate) const BAD_TRAEFIK_FILE: ProblemKind = ProblemKind::warning("bad_traefik_file");
pub(crate) const BAD_TRAEFIK_ROUTERS: ProblemKind = ProblemKind::notice("bad_traefik_routers");
pub(crate) const BAD_ENV_LINES: ProblemKind = ProblemKind::notice("bad_env_lines");
