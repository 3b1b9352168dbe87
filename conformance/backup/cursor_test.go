package backup

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kgo"
)

// cursor identifies the records after its committed offset that an app has processed, since it sorts its repartition topic. The formats
// are those of docs/internals/file-formats.md.
type cursor struct {
	time, next, end int64
	origin          []byte
}

// cursorOf returns the cursor in the metadata of an offset. Without one, it covers no record.
func cursorOf(metadata string) (c cursor) {
	const marksAt, cursorTag, originTag = 13, 0xff_ff_ff_fd, 0xff_ff_ff_fb
	b, _ := base64.StdEncoding.DecodeString(metadata)
	if len(b) < marksAt {
		return c
	}
	marks := binary.BigEndian.Uint32(b[marksAt-4:])
	for b = b[marksAt:]; marks > 0; marks-- {
		b = b[4+binary.BigEndian.Uint32(b)+8:]
	}
	for len(b) > 0 {
		section := b[6 : 6+binary.BigEndian.Uint16(b[4:])]
		switch binary.BigEndian.Uint32(b) {
		case cursorTag:
			readVarints(section, &c.time, &c.next, &c.end)
		case originTag:
			c.origin = section
		}
		b = b[6+len(section):]
	}
	return c
}

func readVarints(b []byte, into ...*int64) (rest []byte) {
	for _, n := range into {
		var size int
		*n, size = binary.Varint(b)
		b = b[size:]
	}
	return b
}

func (c cursor) covers(r *kgo.Record) bool {
	time, origin := r.Timestamp.UnixMilli(), []byte(nil)
	for _, h := range r.Headers {
		if h.Key == "__streams.time" {
			origin = readVarints(h.Value, &time, new(int64))
		}
	}
	order := cmp.Or(cmp.Compare(time, c.time), bytes.Compare(origin, c.origin))
	return order < 0 && r.Offset < c.end || order <= 0 && r.Offset < c.next
}
