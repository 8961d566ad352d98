pub(crate) use portolan_authority::transfer::FORM;
pub use portolan_authority::transfer::Transfer;
pub use portolan_authority::transfer::TransferClients;
pub use portolan_authority::transfer::TransferGrant;
pub(crate) use portolan_authority::transfer::note;
pub(crate) use portolan_authority::transfer::setup;
