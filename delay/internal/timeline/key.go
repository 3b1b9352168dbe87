package timeline

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math"
)

// Key is a record's position in the delivery order.
type Key struct {
	Due    int64  `json:"due"` // in milliseconds since 1970, not negative
	Log    uint32 `json:"log"`
	Offset int64  `json:"offset"`
}

// minKey returns a key that sorts before the key of any record.
func minKey() Key { return Key{Due: -1, Log: math.MaxUint32, Offset: math.MaxInt64} }

// before returns a key that sorts after all records due before the given time, and before all others.
func before(due int64) Key { return Key{Due: due - 1, Log: math.MaxUint32, Offset: math.MaxInt64} }

// Compare orders keys.
func (k Key) Compare(other Key) int {
	return cmp.Or(cmp.Compare(k.Due, other.Due), cmp.Compare(k.Log, other.Log), cmp.Compare(k.Offset, other.Offset))
}

// recordPos identifies a record independently of its due time.
type recordPos struct {
	log    uint32
	offset int64
}

func (k Key) pos() recordPos { return recordPos{k.Log, k.Offset} }

// ID is the hash of a delay.id. The zero value means that the record has no id.
type ID [16]byte

// NewID returns the ID for the value of a delay.id header.
func NewID(text string) (id ID) {
	if text != "" {
		sum := sha256.Sum256([]byte(text))
		copy(id[:], sum[:])
	}
	return id
}

// The row kinds of the index. The kind is the first byte of a row's key.
const (
	countRows    = 'b' // log, bucket: the number of pending records in the bucket
	entryRows    = 'e' // key: a pending record
	expiryRows   = 'f' // time, id: an id whose result was recorded at that time
	doneRows     = 'g' // original key of a record whose override has a final outcome
	idRows       = 'i' // id: the record with that id, or its result
	overrideRows = 'n' // log, offset: an override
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
		return Key{}, errCorrupt
	}
	return Key{
		Due: int64(binary.BigEndian.Uint64(row[1:])), Log: binary.BigEndian.Uint32(row[9:]), Offset: int64(binary.BigEndian.Uint64(row[13:])),
	}, nil
}

func offsetRow(kind byte, log uint32, n int64) []byte {
	b := binary.BigEndian.AppendUint32([]byte{kind}, log)
	return binary.BigEndian.AppendUint64(b, uint64(n))
}

func idKey(id ID) []byte { return append([]byte{idRows}, id[:]...) }

func expiryKey(at int64, id ID) []byte {
	return append(binary.BigEndian.AppendUint64([]byte{expiryRows}, uint64(at)), id[:]...)
}

// Entry is a record that is pending or being sent.
type Entry struct {
	Key
	Written      int64 // log append time, in milliseconds since 1970
	DeferredFrom int64 // its due time before it was deferred, or 0 if it was not deferred
	ID           ID
	Data         []byte // the payload, which is opaque to this package
	Invalid      bool   // set on a newly read record that must be dead-lettered immediately, regardless of its key

	overridden bool // an override exists for it
}

// When returns the due time that users see, which deferrals do not change.
func (e *Entry) When() int64 { return cmp.Or(e.DeferredFrom, e.Due) }

// Flags of an entry's row.
const (
	hasID = 1 << iota
	hasOverride
	hasDeferredFrom
)

func (e *Entry) append(b []byte) []byte {
	flags := byte(0)
	if e.ID != (ID{}) {
		flags |= hasID
	}
	if e.overridden {
		flags |= hasOverride
	}
	if e.DeferredFrom != 0 {
		flags |= hasDeferredFrom
	}
	b = append(b, flags)
	b = binary.BigEndian.AppendUint64(b, uint64(e.Written))
	if flags&hasID != 0 {
		b = append(b, e.ID[:]...)
	}
	if flags&hasDeferredFrom != 0 {
		b = binary.BigEndian.AppendUint64(b, uint64(e.DeferredFrom))
	}
	return append(b, e.Data...)
}

// parseEntry decodes a row. The entry's Data aliases row.
func parseEntry(key, row []byte) (e Entry, err error) {
	if e.Key, err = parseEntryKey(key); err != nil || len(row) < 9 {
		return e, errCorrupt
	}
	e.overridden = row[0]&hasOverride != 0
	e.Written = int64(binary.BigEndian.Uint64(row[1:]))
	e.Data = row[9:]
	if row[0]&hasID != 0 {
		if len(e.Data) < len(e.ID) {
			return e, errCorrupt
		}
		copy(e.ID[:], e.Data)
		e.Data = e.Data[len(e.ID):]
	}
	if row[0]&hasDeferredFrom != 0 {
		if len(e.Data) < 8 {
			return e, errCorrupt
		}
		e.DeferredFrom = int64(binary.BigEndian.Uint64(e.Data))
		e.Data = e.Data[8:]
	}
	return e, nil
}

// Result is the status of a record with an id, or the outcome of a command.
type Result string

// The results. A command never returns Pending or Replaced.
const (
	Pending   Result = ""
	Sent      Result = "sent"
	Cancelled Result = "cancelled"
	Replaced  Result = "replaced" // by a record with the same id
	Moved     Result = "moved"
	Fired     Result = "fired"
	Unknown   Result = "unknown"
)

// idRow is the state of an id: the pending record that has it, or the result of the last such record.
type idRow struct {
	result  Result
	key     Key   // set while the record is pending
	written int64 // set while the record is pending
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
		return nil, errCorrupt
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
