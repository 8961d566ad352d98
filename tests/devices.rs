//! Tests of the names of machines that are found by their MAC addresses, on a virtual network.

mod guests;
mod lan;
mod named;
