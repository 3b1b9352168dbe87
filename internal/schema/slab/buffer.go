package slab

// maxBufferBytes bounds the memory that a [Buffer] keeps.
const maxBufferBytes = 8 << 20

// Buffer allocates slices that are all given up at once, and then reuses their memory. A nil Buffer allocates each slice on its own.
type Buffer[T any] struct{ items []T }

// Take returns n items, without spare capacity. They may have the values of an earlier use.
func (b *Buffer[T]) Take(n int) []T {
	if b == nil || n == 0 {
		return make([]T, n)
	}
	if len(b.items)+n > cap(b.items) {
		limit := maxBufferBytes / sizeOf[T]()
		if n > limit/4 {
			return make([]T, n)
		}
		b.items = make([]T, 0, min(max(n, cap(b.items)*2), limit))
	}
	from := len(b.items)
	b.items = b.items[:from+n]
	return b.items[from : from+n : from+n]
}

// Clone returns a copy of items, which is not nil.
func (b *Buffer[T]) Clone(items []T) []T {
	if b == nil {
		return append([]T{}, items...)
	}
	to := b.Take(len(items))
	copy(to, items)
	return to
}

// Reset gives up all slices. It returns the items that will be reused, so that the caller can clear their pointers.
func (b *Buffer[T]) Reset() []T {
	used := b.items
	b.items = used[:0]
	return used
}
