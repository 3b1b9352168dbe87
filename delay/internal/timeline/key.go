package timeline

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math"
)

// Key is the place of a record in the order of sending.
type Key struct {
	Due    int64  `json:"due"` // in milliseconds since 1970, not negative
	Log    uint32 `json:"log"`
	Offset int64  `json:"offset"`
}

// first is a key before that of any record.
func first() Key { return Key{Due: -1, Log: math.MaxUint32, Offset: math.MaxInt64} }

// before returns a key behind those of records due before a time, and before all others.
func before(due int64) Key { return Key{Due: due - 1, Log: math.MaxUint32, Offset: math.MaxInt64} }

// Compare orders keys.
func (k Key) Compare(other Key) int {
	return cmp.Or(cmp.Compare(k.Due, other.Due), cmp.Compare(k.Log, other.Log), cmp.Compare(k.Offset, other.Offset))
}

// place is where a record is, whenever it is due.
type place struct {
	log    uint32
	offset int64
}

func (k Key) place() place { return place{k.Log, k.Offset} }

// ID stands for a delay.id. The zero value is none.
type ID [16]byte

// NewID returns what stands for a text.
func NewID(text string) (id ID) {
	if text != "" {
		sum := sha256.Sum256([]byte(text))
		copy(id[:], sum[:])
	}
	return id
}

// The kinds of rows, by their first byte.
const (
	countRows    = 'b' // log, bucket: how many records wait there
	entryRows    = 'e' // key: a record that waits
	forgetRows   = 'f' // time, id: an id that was remembered then
	goneRows     = 'g' // first key of a record whose note says that it is gone
	idRows       = 'i' // id: the record that has it
	noteRows     = 'n' // log, offset: a note
	positionRows = 'p'
	lastRows     = positionRows
)

func positionKey() []byte { return []byte{positionRows} }

func keyRow(kind byte, k Key) []byte {
	b := make([]byte, 0, 21)
	b = append(b, kind)
	b = binary.BigEndian.AppendUint64(b, uint64(k.Due))
	b = binary.BigEndian.AppendUint32(b, k.Log)
	return binary.BigEndian.AppendUint64(b, uint64(k.Offset))
}

func entryKey(k Key) []byte {
	if k.Due < 0 {
		return []byte{entryRows}
	}
	return keyRow(entryRows, k)
}

func parseEntryKey(row []byte) (Key, error) {
	if len(row) != 21 {
		return Key{}, errDamaged
	}
	return Key{
		Due: int64(binary.BigEndian.Uint64(row[1:])), Log: binary.BigEndian.Uint32(row[9:]), Offset: int64(binary.BigEndian.Uint64(row[13:])),
	}, nil
}

func placeRow(kind byte, log uint32, n int64) []byte {
	b := binary.BigEndian.AppendUint32([]byte{kind}, log)
	return binary.BigEndian.AppendUint64(b, uint64(n))
}

func idKey(id ID) []byte { return append([]byte{idRows}, id[:]...) }

func forgetKey(at int64, id ID) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{forgetRows}, uint64(at)), id[:]...)
}

// Entry is a record that waits, or that is sent now.
type Entry struct {
	Key
	Written int64 // when it was written to its log, in milliseconds since 1970
	Asked   int64 // when it was due before it was put off, 0 if it was not
	ID      ID
	Data    []byte // the shell's own
	Invalid bool   // of an arrival: it is a dead letter at once, whatever its key says

	noted bool // it has a note
}

// When returns when the record is due for those who wait for it, however often it was put off.
func (e *Entry) When() int64 { return cmp.Or(e.Asked, e.Due) }

// Flags of an entry's row.
const (
	hasID = 1 << iota
	hasNote
	hasAsked
)

func (e *Entry) append(b []byte) []byte {
	flags := byte(0)
	if e.ID != (ID{}) {
		flags |= hasID
	}
	if e.noted {
		flags |= hasNote
	}
	if e.Asked != 0 {
		flags |= hasAsked
	}
	b = append(b, flags)
	b = binary.BigEndian.AppendUint64(b, uint64(e.Written))
	if flags&hasID != 0 {
		b = append(b, e.ID[:]...)
	}
	if flags&hasAsked != 0 {
		b = binary.BigEndian.AppendUint64(b, uint64(e.Asked))
	}
	return append(b, e.Data...)
}

// parseEntry reads a row; the data is shared with it.
func parseEntry(key, row []byte) (e Entry, err error) {
	if e.Key, err = parseEntryKey(key); err != nil || len(row) < 9 {
		return e, errDamaged
	}
	e.noted = row[0]&hasNote != 0
	e.Written = int64(binary.BigEndian.Uint64(row[1:]))
	e.Data = row[9:]
	if row[0]&hasID != 0 {
		if len(e.Data) < len(e.ID) {
			return e, errDamaged
		}
		copy(e.ID[:], e.Data)
		e.Data = e.Data[len(e.ID):]
	}
	if row[0]&hasAsked != 0 {
		if len(e.Data) < 8 {
			return e, errDamaged
		}
		e.Asked = int64(binary.BigEndian.Uint64(e.Data))
		e.Data = e.Data[8:]
	}
	return e, nil
}

// Result is what became of the record with an id.
type Result string

// The results. Commands are not answered with Waits and Replaced.
const (
	Waits     Result = ""
	Sent      Result = "sent"
	Cancelled Result = "cancelled"
	Replaced  Result = "replaced" // by a record with the same id
	Moved     Result = "moved"
	Fired     Result = "fired"
	Unknown   Result = "unknown"
)

// idRow is what is known of an id: the record that waits under it, or what became of the last one.
type idRow struct {
	result  Result
	key     Key   // of one that waits
	written int64 // of one that waits
	at      int64 // when it was sent or cancelled
}

func (r *idRow) append(b []byte) []byte {
	switch r.result {
	case Sent, Cancelled:
		return binary.BigEndian.AppendUint64(append(b, r.result[0]), uint64(r.at))
	default:
		b = binary.BigEndian.AppendUint64(append(b, 'w'), uint64(r.written))
		return append(b, keyRow(entryRows, r.key)...)
	}
}

func parseID(row []byte) (*idRow, error) {
	if len(row) < 9 {
		return nil, errDamaged
	}
	n := int64(binary.BigEndian.Uint64(row[1:]))
	switch row[0] {
	case Sent[0]:
		return &idRow{result: Sent, at: n}, nil
	case Cancelled[0]:
		return &idRow{result: Cancelled, at: n}, nil
	}
	k, err := parseEntryKey(row[9:])
	return &idRow{key: k, written: n}, err
}
