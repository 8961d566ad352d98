//! Differential tests of the codec against hickory-proto, an independent implementation.
//!
//! Each side must parse the other's output to the same fields. On malformed input our parsers must
//! not panic, and must accept what hickory accepts, with these known differences:
//!
//! | message | hickory | ours | why |
//! |---|---|---|---|
//! | query name compressed | accepts | format error | nothing to point back to |
//! | pointer into the header | accepts | format error | RFC 9267 §2 |
//! | name in a TTL or an address | accepts | format error | we rewrite those |
//! | OPT owned by a pointer to the root | accepts | format error | RFC 6891 §6.1.2 |
//! | option lengths do not add up | drops the options | format error | RFC 8906 §8 |
//! | question count other than one | accepts | format error | RFC 9619 §4 |
//! | data of a known type malformed | refuses | passes on | RFC 3597 |

mod hostile;
mod query;
mod relay;
mod strategy;
mod writer;
