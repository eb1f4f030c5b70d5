//! Keeps the code of an async entry point in its own package.
//!
//! The body of an `async fn` is compiled in each crate that polls it, with all the generic code that it calls. Behind a boxed future from a
//! function that is not inlined it is compiled once, at its own package's optimization level.

use std::pin::Pin;

/// A future whose type does not show its code.
pub type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Calls an `async fn` with variables of these names and types, as a [`Boxed`] future. A borrowed argument has the lifetime `'a`.
#[macro_export]
#[doc(hidden)]
macro_rules! boxed_call {
    ($function:path, ($($name:ident: $type:ty),*) -> $output:ty) => {{
        #[inline(never)]
        fn boxed<'a>($($name: $type),*) -> $crate::base::boxed::Boxed<'a, $output> {
            Box::pin($function($($name),*))
        }
        boxed($($name),*)
    }};
}

pub use boxed_call;
