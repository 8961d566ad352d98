//! Fast comparison of short byte slices on the query path.

/// Returns whether two slices are equal, comparing eight octets at a time. `==` calls `memcmp`,
/// which in musl compares one octet at a time.
#[inline]
pub fn are_equal(one: &[u8], other: &[u8]) -> bool {
    if one.len() != other.len() {
        return false;
    }
    let (Some(last), Some(other_last)) = (one.last_chunk(), other.last_chunk()) else {
        return one.iter().zip(other).all(|(a, b)| a == b);
    };
    let is_same = |a: &[u8; 8], b: &[u8; 8]| u64::from_ne_bytes(*a) == u64::from_ne_bytes(*b);
    // The last word may overlap the one before it.
    let mut words = one.as_chunks().0.iter().zip(other.as_chunks().0);
    is_same(last, other_last) && words.all(|(a, b)| is_same(a, b))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_is_found_at_every_position_and_length() {
        for length in 0..40 {
            let one: Vec<u8> = (0..length).collect();
            assert!(are_equal(&one, &one));
            assert!(!are_equal(&one, &[&one[..], &[0]].concat()));
            for at in 0..one.len() {
                let mut other = one.clone();
                other[at] ^= 0x80;
                assert!(!are_equal(&one, &other), "{at} of {length}");
            }
        }
    }
}
