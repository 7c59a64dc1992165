//! A queue that usually holds one item or none.

use std::collections::VecDeque;
use std::ops::{Index, IndexMut};

/// Room for so many items is not worth giving back.
const KEPT_ITEMS: usize = 32;

/// Like a [`VecDeque`], but its oldest item lies in the queue itself.
///
/// Each of thousands of clients has a few queues with one command in them. A buffer of their own would have left the cache of the CPU
/// by the time it is needed, and to wait for it takes longer than anything that is done with the item.
#[derive(Clone, Debug)]
pub struct Queue<T> {
    /// It is only missing if `rest` is empty.
    first: Option<T>,
    rest: VecDeque<T>,
}

impl<T> Queue<T> {
    /// Adds an item behind all others.
    pub fn push_back(&mut self, item: T) {
        match self.first {
            None => self.first = Some(item),
            Some(_) => self.rest.push_back(item),
        }
    }

    /// Removes the oldest item.
    pub fn pop_front(&mut self) -> Option<T> {
        std::mem::replace(&mut self.first, self.rest.pop_front())
    }

    /// Gives memory back if most of it is unused.
    #[inline]
    pub fn shrink(&mut self) {
        let wanted = KEPT_ITEMS.max(2 * self.rest.len());
        if self.rest.capacity() > 2 * wanted {
            self.rest.shrink_to(wanted);
        }
    }

    /// The oldest item.
    pub fn front(&self) -> Option<&T> {
        self.first.as_ref()
    }

    /// The oldest item, to be changed.
    pub fn front_mut(&mut self) -> Option<&mut T> {
        self.first.as_mut()
    }

    /// The item that has `at` older ones.
    pub fn get(&self, at: usize) -> Option<&T> {
        match at {
            0 => self.front(),
            _ => self.rest.get(at - 1),
        }
    }

    /// The number of items.
    pub fn len(&self) -> usize {
        usize::from(self.first.is_some()) + self.rest.len()
    }

    /// Whether there are no items.
    pub fn is_empty(&self) -> bool {
        self.first.is_none()
    }

    /// All items, the oldest first. To skip some takes no time.
    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.first.iter().chain(&self.rest)
    }

    /// The number of items for which `precedes` holds. They must come before all others.
    pub fn partition_point(&self, precedes: impl Fn(&T) -> bool) -> usize {
        match self.front().is_some_and(&precedes) {
            true => 1 + self.rest.partition_point(precedes),
            false => 0,
        }
    }
}

impl<T> Default for Queue<T> {
    fn default() -> Queue<T> {
        Queue {
            first: None,
            rest: VecDeque::new(),
        }
    }
}

impl<T> Index<usize> for Queue<T> {
    type Output = T;

    fn index(&self, at: usize) -> &T {
        self.get(at).expect("the queue has such an item")
    }
}

impl<T> IndexMut<usize> for Queue<T> {
    fn index_mut(&mut self, at: usize) -> &mut T {
        match at {
            0 => self.front_mut().expect("the queue has an item"),
            _ => &mut self.rest[at - 1],
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_like_a_deque(pushes: Vec<bool>) {
            let (mut queue, mut deque) = (Queue::default(), VecDeque::new());
            for (item, is_pushed) in pushes.into_iter().enumerate() {
                if is_pushed {
                    queue.push_back(item);
                    deque.push_back(item);
                } else {
                    prop_assert_eq!(queue.pop_front(), deque.pop_front());
                }
                prop_assert!(queue.iter().eq(&deque));
                prop_assert_eq!((queue.len(), queue.is_empty()), (deque.len(), deque.is_empty()));
                prop_assert_eq!(queue.get(deque.len()), None);
                for (at, item) in deque.iter().enumerate() {
                    prop_assert_eq!(queue[at], *item);
                    prop_assert_eq!(*queue.index_mut(at), *item);
                    prop_assert_eq!(queue.partition_point(|each| each < item), at);
                }
            }
        }
    }

    #[test]
    fn one_item_at_a_time_needs_no_buffer() {
        let mut queue = Queue::default();
        for item in 0..3 {
            queue.push_back(item);
            queue.pop_front();
        }
        assert_eq!(queue.rest.capacity(), 0);
    }

    #[test]
    fn a_queue_that_was_long_keeps_little() {
        let mut queue = Queue::default();
        (0..10_000).for_each(|item| queue.push_back(item));
        while queue.pop_front().is_some() {
            queue.shrink();
            assert!(queue.rest.capacity() <= 2 * KEPT_ITEMS + 4 * queue.len());
        }
    }
}
