package timeline

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// Override is the state of a record that was cancelled, replaced or rescheduled, since the progress alone cannot show
// that. It is stored in the compacted state topic.
type Override struct {
	Log          uint32 `json:"-"`
	Offset       int64  `json:"-"`
	Due          int64  `json:"due"`             // the original due time
	Until        int64  `json:"until,omitempty"` // the current due time, if the record is pending
	DeferredFrom int64  `json:"asked,omitempty"` // the due time before it was deferred, if it was
	Outcome      Result `json:"gone,omitempty"`  // sent, cancelled or replaced; empty while it is pending
}

// originalKey returns the record's key before it was rescheduled.
func (o *Override) originalKey() Key { return Key{o.Due, o.Log, o.Offset} }

// applyTo reschedules an entry according to the override.
func (o *Override) applyTo(e *Entry) {
	e.Key, e.DeferredFrom, e.overridden = o.key(), o.DeferredFrom, true
}

// key returns the record's current key, if it is pending.
func (o *Override) key() Key { return Key{o.Until, o.Log, o.Offset} }

// row encodes the override for the index. The row ends with either Outcome or DeferredFrom.
func (o *Override) row() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(o.Due))
	b = binary.BigEndian.AppendUint64(b, uint64(o.Until))
	if o.Outcome == Pending && o.DeferredFrom != 0 {
		return binary.BigEndian.AppendUint64(b, uint64(o.DeferredFrom))
	}
	return append(b, o.Outcome...)
}

func parseOverride(at recordPos, row []byte) (*Override, error) {
	if len(row) < 16 {
		return nil, errCorrupt
	}
	n := &Override{Log: at.log, Offset: at.offset, Due: int64(binary.BigEndian.Uint64(row)), Until: int64(binary.BigEndian.Uint64(row[8:]))}
	if end := row[16:]; len(end) == 8 && (end[0] < 'a' || end[0] > 'z') { // an outcome starts with a lowercase letter
		n.DeferredFrom = int64(binary.BigEndian.Uint64(end))
	} else {
		n.Outcome = Result(end)
	}
	return n, nil
}

// progressKey is the key of the record with the progress.
const progressKey = "progress"

// Record is a state record. It belongs in the partition of the state topic that has the timeline's number. A nil value
// is the tombstone of an override.
type Record struct{ Key, Value []byte }

// Records returns the state records of the step. The last one is the progress.
func (s *Step) Records() ([]Record, error) {
	records := make([]Record, 0, len(s.overrides)+1)
	for pos, n := range s.overrides {
		r := Record{Key: []byte(fmt.Sprintf("%08x/%d", pos.log, pos.offset))}
		if n != nil {
			var err error
			if r.Value, err = json.Marshal(n); err != nil {
				return nil, err
			}
		}
		records = append(records, r)
	}
	value, err := json.Marshal(s.Progress)
	return append(records, Record{Key: []byte(progressKey), Value: value}), err
}

// parsed is a decoded state record: an override, a tombstone or the progress.
type parsed struct {
	at       recordPos
	override *Override
	progress *Progress
}

func parse(r Record) (parsed, error) {
	if string(r.Key) == progressKey {
		p := Progress{Logs: map[uint32]Log{}}
		err := json.Unmarshal(r.Value, &p)
		return parsed{progress: &p}, err
	}
	log, offset, _ := strings.Cut(string(r.Key), "/")
	l, err := strconv.ParseUint(log, 16, 32)
	if err != nil {
		return parsed{}, fmt.Errorf("override key %q: %w", r.Key, err)
	}
	o, err := strconv.ParseInt(offset, 10, 64)
	if err != nil {
		return parsed{}, fmt.Errorf("override key %q: %w", r.Key, err)
	}
	p := parsed{at: recordPos{uint32(l), o}}
	if r.Value != nil {
		p.override = &Override{Log: uint32(l), Offset: o}
		err = json.Unmarshal(r.Value, p.override)
	}
	return p, err
}
