//! The source of environment variables, which tests replace.

/// A source of environment variables.
pub trait Environment {
    /// Returns the value of a variable, or `None` if it is not set.
    fn value(&self, name: &str) -> Option<String>;

    /// Returns the names of all variables, for finding those whose names contain a user-chosen
    /// part.
    fn names(&self) -> Vec<String>;
}

/// A lookup function serves as an environment whose variables cannot be listed.
impl<F: Fn(&str) -> Option<String>> Environment for F {
    fn value(&self, name: &str) -> Option<String> {
        self(name)
    }

    fn names(&self) -> Vec<String> {
        Vec::new()
    }
}

/// The environment in which a configuration's variable references are resolved.
pub type Env<'a> = &'a dyn Environment;
