package coordinator

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/weirstream/weir/broker/internal/compress"
	"github.com/weirstream/weir/broker/internal/machine"
	"github.com/weirstream/weir/broker/internal/record"
)

// recorder is a machine that records what is replayed. It rejects the value "?".
type recorder struct {
	machine.Machine
	replayed    []string
	uncommitted int
}

func (rec *recorder) Replay(r machine.Record) error {
	rec.replayed = append(rec.replayed, string(r.Key)+string(bytes.TrimSpace(r.Value)))
	rec.uncommitted++
	if string(r.Value) == "?" {
		return errors.New("unreadable record")
	}
	return nil
}

func (rec *recorder) ReplayMarker(machine.Marker) {
	rec.replayed = append(rec.replayed, "|")
	rec.uncommitted++
}

func (rec *recorder) Commit(n int) { rec.uncommitted -= n }

// batchOf builds a batch from a word: a one-letter key, then the value. T is transactional, Z is compressed, | is a marker.
func batchOf(word string) record.Batch {
	if word == "|" {
		return record.NewEndTxn(9, 2, record.Control{Type: record.Commit}, 1)
	}
	var o record.Options
	var value []byte
	if len(word) > 1 {
		value = []byte(word[1:])
	}
	switch word[1:] {
	case "T":
		o.Transactional, o.Producer = true, &record.Producer{ID: 9, Epoch: 2}
	case "Z":
		o.Codec, value = compress.Gzip, append(value, bytes.Repeat([]byte(" "), 1000)...)
	}
	b := record.NewBuilder(o)
	b.Append(1, []byte(word[:1]), value, nil)
	return b.Build()
}

func TestLoadSkipsSupersededRecords(t *testing.T) {
	for name, c := range map[string]struct{ log, want string }{
		"the last values stay in order":  {"a1 b1 a2 c1 b2 a3", "c1 b2 a3"},
		"a deletion stays":               {"a1 a2 a a3 a4", "a2 a a4"},
		"transactional records are kept": {"a1 aT aT a2", "a1 aT aT a2"},
		"a marker keeps its position":    {"a1 a2 | a3 a4", "a2 | a4"},
		"the last readable value counts": {"a1 a2 a? a? b?", "a? a? a2 b?"},
		"the backlog is bounded":         {strings.Repeat("a1 ", maxBacklog) + "a2 a3", "a1 a3"},
		"a compressed batch is flushed":  {"a1 aZ a2", "aZ a2"},
	} {
		t.Run(name, func(t *testing.T) {
			rec := &recorder{}
			buffered := newBacklog(rec, slog.New(slog.DiscardHandler))
			for word := range strings.FieldsSeq(c.log) {
				if err := replayBatch(buffered, batchOf(word)); err != nil {
					t.Fatal(err)
				}
			}
			buffered.flush()
			if got := strings.Join(rec.replayed, " "); got != c.want || rec.uncommitted != 0 {
				t.Errorf("the machine got %q, %d of it not committed; want %q", got, rec.uncommitted, c.want)
			}
		})
	}
}
