//! Passes the zone directives of a server block to `portolan_authority`.

use portolan_config::ServerBlock;
use portolan_config::SourcePosition;
use portolan_files::zones::ZoneFileFinding;

pub(crate) fn check(block: &ServerBlock) -> Vec<(ZoneFileFinding, &SourcePosition)> {
    portolan_authority::file::check(&block.file, &block.auto)
}
