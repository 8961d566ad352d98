//! The first names of a list or a service, with which a change can be tried.

use portolan_proto::Name;

/// Names in wire format, each after its length.
#[derive(Clone, Debug, Default)]
pub struct NameSamples {
    octets: Vec<u8>,
    /// Whether there were more names than fit.
    pub is_partial: bool,
}

/// The size that holds about 1,500 names, and so the whole of a usual allow list.
const MAX_BYTES: usize = 32 << 10;

impl NameSamples {
    pub(crate) fn add(&mut self, name: &Name) {
        let wire = name.as_wire();
        self.is_partial |= self.octets.len() + wire.len() >= MAX_BYTES;
        if !self.is_partial
            && let Ok(length) = u8::try_from(wire.len())
        {
            self.octets.push(length);
            self.octets.extend(wire);
        }
    }

    /// Iterates over the names.
    pub fn iter(&self) -> impl Iterator<Item = Name> {
        let mut rest = &self.octets[..];
        std::iter::from_fn(move || {
            let length = usize::from(*rest.split_off_first()?);
            Name::from_wire(rest.split_off(..length)?).ok()
        })
    }
}
