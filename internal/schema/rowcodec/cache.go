package rowcodec

import "sync/atomic"

// cacheSize is the number of schemas whose plans a serde keeps.
const cacheSize = 128

// cache is a short list, newest first, that readers search without a lock. Of two entries that are added at the same
// time, one may be lost; it is then compiled again.
type cache[E any] struct{ entries atomic.Pointer[[]E] }

func (c *cache[E]) list() []E {
	if entries := c.entries.Load(); entries != nil {
		return *entries
	}
	return nil
}

func (c *cache[E]) add(e E) {
	old := c.list()
	c.entries.Store(new(append([]E{e}, old[:min(len(old), cacheSize-1)]...)))
}
