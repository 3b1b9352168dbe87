package scenarios

import (
	"fmt"
	"hash/crc32"
	"strings"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
)

// The functions that topologies use. Scenarios.java has the same ones, and treats null as the
// empty string where these get the zero value.

func sum(s string) int {
	n := 0
	for _, b := range []byte(s) {
		n += int(b)
	}
	return n
}

// mix concatenates two strings, and replaces a long result with its checksum.
func mix(a, sign, b string) string {
	s := a + sign + b
	if len(s) <= 60 {
		return s
	}
	return fmt.Sprint("#", crc32.ChecksumIEEE([]byte(s)))
}

func pair(l, r *string) string {
	format := func(s *string) string {
		if s == nil {
			return "null"
		}
		return *s
	}
	return mix("("+format(l), ",", format(r)+")")
}

func plus(a, v string) string             { return mix(a, "+", v) }
func minus(a, v string) string            { return mix(a, "-", v) }
func add(_, v, a string) string           { return mix(a, "+", v) }
func subtract(_, v, a string) string      { return mix(a, "-", v) }
func mergeSessions(_, a, b string) string { return mix(a, "&", b) }
func zero() string                        { return "0" }
func (n *node) keyOf(v string) string     { return fmt.Sprint("k", sum(v)%n.number("n")) }
func (n *node) keeps(k, v string) bool {
	return (sum(k)+sum(v))%n.number("n") != 0
}

func (n *node) foreign(_, v string) (string, bool) {
	return n.keyOf(v), sum(v)%5 != 4
}

// batchProcessor stores the last value of each key and forwards them all on each punctuation.
type batchProcessor struct {
	n     *node
	ref   streams.StoreRef[string, string]
	rows  streams.KV[string, string]
	batch streams.Context[string, string]
}

func (p *batchProcessor) Init(ctx streams.Context[string, string]) (err error) {
	clock := streams.StreamTime
	if p.n.is("clock", "wall") {
		clock = streams.WallClock
	}
	p.batch = ctx
	p.rows, err = p.ref.Open(ctx)
	ctx.Schedule(p.n.time("every"), clock, p.send)
	return err
}

func (p *batchProcessor) send(now int64) error {
	var list []streams.Record[string, string]
	for row, err := range p.rows.All(false) {
		if err != nil {
			return err
		}
		list = append(list, streams.Record[string, string]{Key: row.Key, Value: row.Value, Timestamp: now})
	}
	for _, r := range list {
		if err := p.batch.Forward(r); err != nil {
			return err
		}
		if err := p.rows.Delete(r.Key); err != nil {
			return err
		}
	}
	return nil
}

func (p *batchProcessor) Process(r streams.Record[string, string]) error {
	if r.NullKey {
		return nil
	}
	return p.rows.Put(r.Key, r.Value)
}

func (p *batchProcessor) Close() error { return nil }

// transformer changes the value of each row and deletes some rows.
type transformer[K any] struct{ n *node }

func (t transformer[K]) Init(processor.RowContext) error { return nil }
func (t transformer[K]) Close() error                    { return nil }
func (t transformer[K]) Transform(_ K, v string, ok bool) (string, bool, error) {
	return mix(v, "", t.n.name), ok && sum(v)%4 != 0, nil
}

// formatKey formats a key, including its window if it has one.
func formatKey(key any) string {
	if w, ok := key.(streams.Windowed[string]); ok {
		return fmt.Sprintf("%s[%d;%d]", w.Key, w.Start, w.End)
	}
	return fmt.Sprint(key)
}

func orNull(s string) (text string, null bool) {
	return strings.TrimSuffix(s, "~"), s == "~"
}
