//! The macro that turns the list of directives into code.

/// Generates `BasicDirectives`, with a field for each directive, and `DirectiveGroup`.
macro_rules! directives {
    ($($(#[$group_doc:meta])* $group:ident {
        $($(#[$doc:meta])* $module:ident: $count:ident<$settings:ty>,)+
    })+) => {
        use portolan_corefile::form::DirectiveSyntax;
        use portolan_corefile::position::Located;
        use portolan_corefile::position::SourcePosition;
        use portolan_corefile::scope::ServerBlockSetup;

        /// The settings of this crate's directives, such as `acl` and `rewrite`, in one server
        /// block.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct BasicDirectives {
            $($($(#[$doc])* pub $module: $count<Located<$settings>>,)+)+
        }

        /// A group of this crate's directives that are adjacent in the server's fixed directive
        /// order.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum DirectiveGroup {
            $($(#[$group_doc])* $group,)+
        }

        impl DirectiveGroup {
            /// Returns the syntax descriptions of the group's directives.
            pub fn forms(self) -> &'static [&'static DirectiveSyntax] {
                match self {
                    $(Self::$group => &[$(&$module::FORM),+],)+
                }
            }
        }

        impl BasicDirectives {
            /// Parses the directives of one group.
            pub fn read(&mut self, group: DirectiveGroup, setup: &mut ServerBlockSetup<'_>) {
                match group {
                    $(DirectiveGroup::$group => {
                        $(self.$module = setup.run(&$module::FORM, $module::setup);)+
                    })+
                }
            }

            /// Calls `visit` with the name, position and description of each occurrence of a
            /// directive in one group.
            pub fn for_each<'a>(
                &'a self,
                group: DirectiveGroup,
                mut visit: impl FnMut(&'static str, &'a SourcePosition, String),
            ) {
                match group {
                    $(DirectiveGroup::$group => {
                        $(for it in self.$module.as_slice() {
                            visit($module::FORM.name(), &it.position, $module::note(&it.value));
                        })+
                    })+
                }
            }

            /// Creates the handlers of all directives that the block contains.
            ///
            /// # Errors
            ///
            /// Fails if a directive cannot start, for example because a file is unreadable.
            pub fn install(
                &self,
                context: &DirectiveInstallContext<'_>,
            ) -> anyhow::Result<ServerBlockHandlers> {
                let mut handlers = ServerBlockHandlers::default();
                $($(if let Some(settings) = list::directives!(@present $count self.$module) {
                    $module::install(settings, context, &mut handlers)?;
                })+)+
                Ok(handlers)
            }
        }
    };
    (@present Option $field:expr) => { &$field };
    (@present Vec $field:expr) => { Some($field.as_slice()).filter(|all| !all.is_empty()) };
}

pub(crate) use directives;
