//! The state that plugins keep with a server block.

use std::any::Any;
use std::sync::Arc;

/// The values that plugins keep with a server block, by their types.
#[derive(Default)]
pub struct PluginStates(Vec<Arc<dyn Any + Send + Sync>>);

impl PluginStates {
    /// Adds a value, which is dropped with the block.
    pub fn push(&mut self, value: Arc<impl Any + Send + Sync>) {
        self.0.push(value);
    }

    /// Iterates over the values of one type, in the order in which they were added.
    pub fn get<T: Any>(&self) -> impl Iterator<Item = &T> {
        self.0.iter().filter_map(|value| value.downcast_ref())
    }
}
