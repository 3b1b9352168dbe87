package schemaclient

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

var errNoClient = errors.New("the schema registry's client is nil; create one with schema.NewClient")

// Reader finds the schemas of records, and keeps what a format has compiled from each. It is safe for concurrent use.
type Reader[C any] struct {
	client   *Client
	want     schemaformat.Type
	compile  func(*Schema) (C, error)
	compiled Cache[schemaID, compiled[C]]
	refused  refusals[schemaID]
}

// compiled includes the error, since compiling the same schema again would fail again.
type compiled[C any] struct {
	value C
	err   error
}

// NewReader returns a reader that calls compile once for each schema. A schema of another type than want is an error,
// unless want is empty.
func NewReader[C any](c *Client, want schemaformat.Type, compile func(*Schema) (C, error)) *Reader[C] {
	return &Reader[C]{client: c, want: want, compile: compile}
}

// Read is ReadContext for a caller that has no context.
func (r *Reader[C]) Read(data, header []byte) (C, []byte, error) {
	return r.ReadContext(Background(), data, header)
}

// ReadContext returns the compiled schema of a key or value, and its payload, which may share memory with data. header is
// the value of the record's [Options.Header], or nil. A Protobuf payload starts with its message indexes.
func (r *Reader[C]) ReadContext(ctx context.Context, data, header []byte) (value C, payload []byte, err error) {
	id, payload, err := split(data, header)
	if err != nil {
		return value, nil, err
	}
	c, ok := r.compiled.Get(id)
	if !ok {
		if c, err = r.load(ctx, id); err != nil {
			return value, nil, err
		}
	}
	return c.value, payload, c.err
}

func (r *Reader[C]) load(ctx context.Context, id schemaID) (c compiled[C], err error) {
	if r.client == nil {
		return c, errNoClient
	}
	if err := r.refused.get(id, r.client.clock.Now()); err != nil {
		return c, err
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	return r.compiled.Load(ctx, id, func() (c compiled[C], size int, err error) {
		s, err := r.client.byID(ctx, id)
		if err != nil {
			r.refused.add(id, err, r.client.clock.Now())
			return c, 0, err
		}
		if r.want != "" && s.Type != r.want {
			c.err = fmt.Errorf("schema %s has the type %s, not %s; use the serde or converter of that format", id, s.Type, r.want)
		} else if c.value, c.err = r.compile(s); c.err != nil {
			c.err = fmt.Errorf("schema %s: %w", id, c.err)
		}
		return c, s.size(), nil
	})
}
