mod ds;

pub(crate) use portolan_authority::dnssec::KeyFiles;
use portolan_authority::dnssec::now;
use portolan_config::ServerBlock;
use portolan_files::zones::ZoneFileFinding;

pub(crate) use self::ds::ds;

pub(crate) fn check(block: &ServerBlock) -> Vec<ZoneFileFinding> {
    portolan_authority::dnssec::check(block.dnssec.as_ref(), &block.file)
}
