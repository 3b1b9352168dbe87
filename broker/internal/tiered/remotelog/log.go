package remotelog

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"sort"

	"github.com/weirstream/weir/broker/internal/commitlog/aborted"
	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/tiered/format"
)

// Log is a remote log as of one head. It is immutable.
type Log struct {
	metadata.RemoteLog
	Reader *Reader
	Dir    string
	Waiter Waiter
}

// object returns the entry of a manifest, a page or an index with the records of a span. It holds no reference. prepare makes
// the cached value from the decoded one.
func object[T, V any](l *Log, c *cache, name string, span metadata.Span, a access, prepare func(*T) V) (value V, _ *entry, _ error) {
	r, k := l.Reader, key{dir: l.Dir, name: name}
	estimate := min(16<<10, c.limit/64)
	e, err := c.get(request{key: k, size: estimate, access: a, waiter: l.Waiter, download: func(ctx context.Context) (any, int64, error) {
		decoded, size := new(T), 0
		err := r.download(ctx, k, span.Base, span.End, func(ctx context.Context, name string) error {
			data, err := r.o.Store.Get(ctx, name)
			if size = len(data); err != nil {
				return err
			}
			return format.Decode(name, data, decoded)
		})
		return prepare(decoded), int64(size), err
	}})
	if err != nil {
		return value, nil, err
	}
	if e.Release(); a == maintain {
		e.consume()
	}
	return e.value.(V), e, nil //nolint:errcheck,forcetypeassert // the suffix of a name determines the type
}

func itself[T any](v *T) *T { return v }

func (l *Log) manifest(a access) (*format.Manifest, error) {
	if l.Manifest == "" {
		return &format.Manifest{}, nil
	}
	m, _, err := object(l, &l.Reader.manifests, l.Manifest, l.All, a, itself[format.Manifest])
	return m, err
}

func (l *Log) page(e format.Entry, a access) (*format.Page, error) {
	p, _, err := object(l, &l.Reader.pages, e.PageName(), e.Span, a, itself[format.Page])
	return p, err
}

// LoadManifest waits for the manifest, which the caller must not modify.
func (l *Log) LoadManifest(ctx context.Context) (*format.Manifest, error) {
	for {
		if m, err := l.manifest(maintain); !Await(ctx, err) {
			return m, err
		}
	}
}

// CheckManifest returns an error unless the manifest is readable, and still in the store.
func (l *Log) CheckManifest(ctx context.Context) error {
	if _, err := l.LoadManifest(ctx); err != nil || l.Manifest == "" {
		return err
	}
	return l.Reader.download(ctx, key{dir: l.Dir, name: l.Manifest}, l.Start, l.End, func(ctx context.Context, name string) error {
		_, err := l.Reader.o.Store.ReadAt(ctx, name, make([]byte, 1), 0)
		return err
	})
}

// LoadPage waits for a page, which the caller must not modify.
func (l *Log) LoadPage(ctx context.Context, e format.Entry) (*format.Page, error) {
	for {
		if p, err := l.page(e, maintain); !Await(ctx, err) {
			return p, err
		}
	}
}

// index is a format.Index that is ready for lookups.
type index struct {
	blocks  []format.Block
	aborted aborted.List
}

func (l *Log) index(segment format.Entry, a access) (*index, *entry, error) {
	return object(l, &l.Reader.indexes, segment.IndexName(), segment.Span, a, func(stored *format.Index) *index {
		x := &index{blocks: stored.Blocks}
		for _, t := range stored.Aborted {
			x.aborted.Add(layout.AbortedTxn(t))
		}
		return x
	})
}

// blockFor returns the number of the first block with a record at or after an offset.
func (x *index) blockFor(offset int64) int {
	return sort.Search(len(x.blocks), func(i int) bool { return x.blocks[i].End > offset })
}

// partEnd returns the offset after the part that has a block.
func (x *index) partEnd(n int) int64 {
	for n+1 < len(x.blocks) && x.blocks[n+1].Part == x.blocks[n].Part {
		n++
	}
	return x.blocks[n].End
}

// block returns the entry of a block, whose value is its bytes. The caller releases it.
func (l *Log) block(segment format.Entry, x *index, n int, a access) (*entry, error) {
	r, b, from := l.Reader, x.blocks[n], segment.Base
	if n > 0 {
		from = x.blocks[n-1].End
	}
	k := key{l.Dir, segment.PartName(b.Part), b.Position}
	return r.blocks.get(request{key: k, size: int64(b.Bytes), access: a, waiter: l.Waiter, download: func(ctx context.Context) (any, int64, error) {
		r.pacer.Wait(ctx, b.Bytes)
		data := make([]byte, b.Bytes)
		err := r.download(ctx, k, from, b.End, func(ctx context.Context, name string) error {
			got, err := r.o.Store.ReadAt(ctx, name, data, b.Position)
			r.o.Bytes.Mark(int64(got))
			if err == nil && (got < len(data) || format.Checksum(data) != b.Checksum) {
				return fmt.Errorf("%w: the checksum of the block at position %d does not match", format.ErrDamaged, b.Position)
			}
			return err
		})
		if e, ok := errors.AsType[*UnreadableError](err); ok && !errors.Is(e.Err, format.ErrDamaged) {
			e.To = x.partEnd(n) // the whole object is gone
		}
		if err != nil {
			return nil, 0, err
		}
		return data, int64(len(data)), nil
	}})
}

// segments iterates over the segments that have records in [from, to), and a timestamp of at least minTime. It loads no page without
// such a segment. An error ends the iteration.
func (l *Log) segments(from, to, minTime int64, a access) iter.Seq2[format.Entry, error] {
	return func(yield func(format.Entry, error) bool) {
		m, err := l.manifest(a)
		if err != nil {
			yield(format.Entry{}, err)
			return
		}
		yieldAll := func(segments []format.Entry) bool {
			for s := range matching(segments, from, to, minTime) {
				if !yield(s, nil) {
					return false
				}
			}
			return true
		}
		for e := range matching(m.Pages, from, to, minTime) {
			p, err := l.page(e, a)
			if err != nil {
				yield(format.Entry{}, err)
			}
			if err != nil || !yieldAll(p.Segments) {
				return
			}
		}
		yieldAll(m.Segments)
	}
}

func matching(entries []format.Entry, from, to, minTime int64) iter.Seq[format.Entry] {
	return func(yield func(format.Entry) bool) {
		for _, e := range entries[sort.Search(len(entries), func(i int) bool { return entries[i].End > from }):] {
			if e.Base >= to || e.MaxTime >= minTime && !yield(e) {
				return
			}
		}
	}
}
