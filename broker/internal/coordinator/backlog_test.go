package coordinator

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/weirstream/weir/broker/internal/machine"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/compress"
)

// diary is a machine that notes what it is given. It does not understand a question mark.
type diary struct {
	machine.Machine
	given       []string
	uncommitted int
}

func (d *diary) Replay(r machine.Record) error {
	d.given = append(d.given, string(r.Key)+string(bytes.TrimSpace(r.Value)))
	d.uncommitted++
	if string(r.Value) == "?" {
		return errors.New("not for me")
	}
	return nil
}

func (d *diary) ReplayMarker(machine.Marker) {
	d.given = append(d.given, "|")
	d.uncommitted++
}

func (d *diary) Commit(n int) { d.uncommitted -= n }

// batchOf makes a batch of a word: a letter is the key, and the rest its value. T is in a transaction, Z compressed, | a marker.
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

func TestALoadLeavesOutWhatIsReplaced(t *testing.T) {
	for name, c := range map[string]struct{ log, want string }{
		"the last values stay in order":    {"a1 b1 a2 c1 b2 a3", "c1 b2 a3"},
		"a deletion stays":                 {"a1 a2 a a3 a4", "a2 a a4"},
		"a transaction may be taken back":  {"a1 aT aT a2", "a1 aT aT a2"},
		"a marker keeps its place":         {"a1 a2 | a3 a4", "a2 | a4"},
		"the last readable value counts":   {"a1 a2 a? a? b?", "a? a? a2 b?"},
		"a backlog has its limit":          {strings.Repeat("a1 ", maxBacklog) + "a2 a3", "a1 a3"},
		"an inflated batch is not held up": {"a1 aZ a2", "aZ a2"},
	} {
		t.Run(name, func(t *testing.T) {
			d := &diary{}
			later := newBacklog(d, slog.New(slog.DiscardHandler))
			for word := range strings.FieldsSeq(c.log) {
				if err := replayBatch(later, batchOf(word)); err != nil {
					t.Fatal(err)
				}
			}
			later.flush()
			if got := strings.Join(d.given, " "); got != c.want || d.uncommitted != 0 {
				t.Errorf("the machine got %q, %d of it not committed; want %q", got, d.uncommitted, c.want)
			}
		})
	}
}
