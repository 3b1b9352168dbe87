package owner

import (
	"encoding/binary"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"
)

// errCorrupt reports a payload in the index that this package could not have written.
var errCorrupt = errors.New("corrupt record in the index")

// pack appends the unmodified key, value and headers of a record.
func pack(b []byte, r *kgo.Record) []byte {
	b = packBytes(packBytes(b, r.Key), r.Value)
	b = binary.AppendUvarint(b, uint64(len(r.Headers)))
	for _, h := range r.Headers {
		b = binary.AppendUvarint(b, uint64(len(h.Key)))
		b = append(b, h.Key...)
		b = packBytes(b, h.Value)
	}
	return b
}

// packBytes distinguishes nil from empty, as Kafka does.
func packBytes(b, bytes []byte) []byte {
	if bytes == nil {
		return append(b, 0)
	}
	return append(binary.AppendUvarint(b, uint64(len(bytes))+1), bytes...)
}

// unpack sets the key, value and headers of a record. They alias b.
func unpack(b []byte, r *kgo.Record) error {
	u := unpacker{rest: b}
	r.Key, r.Value = u.bytes(), u.bytes()
	n := u.number()
	if n > uint64(len(u.rest)) {
		return errCorrupt
	}
	if n > 0 {
		r.Headers = make([]kgo.RecordHeader, n)
	}
	for i := range r.Headers {
		r.Headers[i] = kgo.RecordHeader{Key: string(u.next(u.number())), Value: u.bytes()}
	}
	if u.bad || len(u.rest) > 0 {
		return errCorrupt
	}
	return nil
}

type unpacker struct {
	rest []byte
	bad  bool
}

func (u *unpacker) number() uint64 {
	n, size := binary.Uvarint(u.rest)
	if size <= 0 {
		u.bad = true
		return 0
	}
	u.rest = u.rest[size:]
	return n
}

func (u *unpacker) next(n uint64) []byte {
	if n > uint64(len(u.rest)) {
		u.bad = true
		return nil
	}
	b := u.rest[:n:n]
	u.rest = u.rest[n:]
	return b
}

func (u *unpacker) bytes() []byte {
	if n := u.number(); n > 0 {
		return u.next(n - 1)
	}
	return nil
}
