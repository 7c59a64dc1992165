//! Asking the CPU for memory before it is needed.

/// The size of a cache line on the CPUs that servers have.
const LINE_BYTES: usize = 64;
/// The cache that is nearest to the core.
const NEAREST: i32 = 0;

/// Begins to load all of `value`, but not what it points to. Code that finds its fields missing one after the other waits for the
/// memory each time. Asked for at once, they arrive together.
pub fn prefetch<T: ?Sized>(value: &T) {
    let first = std::ptr::from_ref(value).cast::<u8>();
    // The value need not begin with a line, so it may reach into one more.
    for offset in (0..size_of_val(value) + LINE_BYTES - 1).step_by(LINE_BYTES) {
        branches::prefetch_read_data::<u8, NEAREST>(first.wrapping_add(offset));
    }
}
