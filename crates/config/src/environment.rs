//! The source of environment variables, which tests replace.

/// Variables of the environment.
pub trait Environment {
    /// The value of one; `None` if it is not set.
    fn value(&self, name: &str) -> Option<String>;

    /// The names of all, for those that have a part of the user's choice.
    fn names(&self) -> Vec<String>;
}

/// Variables that are only known by their names.
impl<F: Fn(&str) -> Option<String>> Environment for F {
    fn value(&self, name: &str) -> Option<String> {
        self(name)
    }

    fn names(&self) -> Vec<String> {
        Vec::new()
    }
}

/// The environment that references mean.
pub type Env<'a> = &'a dyn Environment;
