package registry

import (
	"crypto/sha256"
	"fmt"
	"sync"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// generationSize is the number of bytes of schema text in each of the two generations of a cache.
const generationSize = 2 << 20

// cachedFormat remembers parsed schemas. A command parses the same ones at each attempt, while other instances wait.
type cachedFormat struct {
	schemaformat.Format

	mu         sync.Mutex
	young, old map[[sha256.Size]byte]schemaformat.Schema
	size       int // of young
}

func cached(formats []schemaformat.Format) []schemaformat.Format {
	wrapped := make([]schemaformat.Format, len(formats))
	for i, f := range formats {
		wrapped[i] = &cachedFormat{Format: f}
	}
	return wrapped
}

// Parse implements [schemaformat.Format].
func (c *cachedFormat) Parse(text string, refs []schemaformat.Source, lenient bool) (schemaformat.Schema, error) {
	input := fmt.Appendf(nil, "%t %d %s", lenient, len(text), text)
	for _, r := range refs {
		input = fmt.Appendf(input, "%d %s%d %s", len(r.Name), r.Name, len(r.Text), r.Text)
	}
	key := sha256.Sum256(input)
	c.mu.Lock()
	young, parsed := c.young[key], c.old[key]
	c.mu.Unlock()
	if young != nil {
		return young, nil
	}
	if parsed == nil {
		var err error
		if parsed, err = c.Format.Parse(text, refs, lenient); err != nil {
			return nil, err
		}
	}
	const overhead = 1 << 10 // of even the smallest parsed schema
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.young == nil || c.size >= generationSize {
		c.old, c.young, c.size = c.young, map[[sha256.Size]byte]schemaformat.Schema{}, 0
	}
	c.young[key], c.size = parsed, c.size+len(input)+overhead
	return parsed, nil
}
