pub(crate) use portolan_dnstap::check;
