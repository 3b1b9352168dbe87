// Package commit defines what a task commits with its offsets: the partition time, marks and the progress of event time.
//
// A mark is a named number that a task needs again at its next start, such as the state of a fill or the time up to which windows
// were emitted. Kafka Streams calls it processor metadata.
package commit

import (
	"encoding/base64"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/weirstream/weir/streams/internal/runtime/sorter"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// Metadata is the metadata that is committed with an offset.
type Metadata struct {
	Time  int64            // partition time: the largest timestamp processed, or -1
	Marks map[string]int64 // of the whole task

	Progress *watermark.Progress // nil if no watermark depends on the partition
	Base     *watermark.Progress // see [Metadata.Interim]; nil for other commits
	Cursor   sorter.Cursor       // the records after the offset that are processed
	Sample   *sorter.Sample      // a record that shows whether the times are still those of the cursor; may be nil
	Held     int64               // the lowest timestamp of the results that the task has yet to emit, or 0 if it has none; for a reset
	Writer   *Writer             // nil if the application writes no topic of the user's
}

// After the marks, each section has a tag, its length and its encoding. A tag reads like the length of a mark that is longer than the
// metadata, so earlier releases stop there, and do not carry the section over into their own commits. The progress comes first.
const (
	progressTag = 0xff_ff_ff_fe - iota
	cursorTag
	writerTag
	originTag // of the cursor
	heldTag
	baseTag
	lowestTag = 0xff_ff_ff_00
)

// With returns a copy of m with another progress. It shares no memory with either that they may change.
func (m Metadata) With(p *watermark.Progress) Metadata {
	own := *p
	own.Holds = slices.Clone(p.Holds)
	m.Marks, m.Progress = maps.Clone(m.Marks), &own
	return m
}

// Interim returns the metadata with which a task commits the offset of m again, to tell other tasks of its progress since then.
//
// Invariant: an interim commit changes nothing from which a task starts. The task processes the records after the offset again, and its
// stores may not have them. With the later time, it would close their windows first.
func (m Metadata) Interim(p *watermark.Progress) Metadata {
	m.Base = m.Progress
	return m.With(p)
}

// AtOffset undoes [Metadata.Interim].
func (m Metadata) AtOffset() Metadata {
	switch p := m.Progress; {
	case m.Base != nil:
		m.Progress, m.Base = m.Base, nil
	case p != nil && p.Order.Known && (p.Ahead > 0 || p.Sent != p.Committed): // format 5 has no base, but the offset's time is early enough
		m = m.With(p)
		m.Progress.Order.Time, m.Progress.Order.Origin = min(p.Order.Time, m.Time), ""
	}
	return m
}

// metadataVersion is the Kafka Streams metadata version that holds both fields.
const metadataVersion = 2

// Encode returns the metadata in Kafka Streams' format. That is the base64 encoding of the version, the time and, if
// there are marks, their count followed by each mark's name length, name and value. Marks are sorted by name.
func (m Metadata) Encode() string {
	b := binary.BigEndian.AppendUint64([]byte{metadataVersion}, uint64(m.Time))
	if len(m.Marks) > 0 || m.Progress != nil || m.Cursor.Next > 0 || m.Writer != nil {
		b = binary.BigEndian.AppendUint32(b, uint32(len(m.Marks)))
	}
	for _, name := range slices.Sorted(maps.Keys(m.Marks)) {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(name))), name...)
		b = binary.BigEndian.AppendUint64(b, uint64(m.Marks[name]))
	}
	if m.Progress != nil {
		b = appendSection(b, progressTag, m.Progress.Append(nil))
	}
	if m.Cursor.Next > 0 {
		section := appendNumbers(nil, m.Cursor.Time, m.Cursor.Next, m.Cursor.End, flag(m.Cursor.Keyed), flag(m.Cursor.Moved), m.Cursor.TimedFrom)
		if m.Sample != nil {
			section = appendNumbers(section, m.Sample.Offset, m.Sample.Time)
		}
		if b = appendSection(b, cursorTag, section); m.Cursor.Origin != "" {
			b = appendSection(b, originTag, []byte(m.Cursor.Origin))
		}
	}
	if m.Writer != nil {
		b = appendSection(b, writerTag, m.Writer.append(nil))
	}
	if m.Progress != nil && m.Held > 0 {
		b = appendSection(b, heldTag, appendNumbers(nil, m.Held))
	}
	if m.Base != nil {
		b = appendSection(b, baseTag, m.Base.Append(nil))
	}
	return base64.StdEncoding.EncodeToString(b)
}

func appendSection(b []byte, tag uint32, section []byte) []byte {
	return append(binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(b, tag), uint16(len(section))), section...)
}

func appendNumbers(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendVarint(b, n)
	}
	return b
}

func flag(set bool) int64 {
	if set {
		return 1
	}
	return 0
}

// numbers reads a sequence of varints.
type numbers struct {
	b   []byte
	bad bool
}

func (r *numbers) next() int64 {
	n, size := binary.Varint(r.b)
	if r.bad = r.bad || size <= 0; !r.bad {
		r.b = r.b[size:]
	}
	return n
}

// decodeSections reads the sections that it knows, up to anything that is not one.
func decodeSections(b []byte, m *Metadata) {
	for len(b) >= 6 {
		tag, end := binary.BigEndian.Uint32(b), 6+int(binary.BigEndian.Uint16(b[4:]))
		if tag < lowestTag || tag > progressTag || end > len(b) {
			return
		}
		switch r := (&numbers{b: b[6:end]}); tag {
		case progressTag:
			m.Progress = watermark.DecodeProgress(r.b)
		case baseTag:
			m.Base = watermark.DecodeProgress(r.b)
		case cursorTag:
			c := sorter.Cursor{Position: sorter.Position{Time: r.next()}, Next: r.next(), End: r.next(), Keyed: r.next() == 1, Moved: r.next() == 1, TimedFrom: r.next()}
			if !r.bad {
				m.Cursor = c
			}
			if s := (sorter.Sample{Offset: r.next(), Time: r.next()}); !r.bad {
				m.Sample = &s
			}
		case originTag:
			m.Cursor.Origin = string(r.b)
		case heldTag:
			m.Held = r.next()
		case writerTag:
			m.Writer = decodeWriter(r)
		}
		b = b[end:]
	}
}

// HasMetadata reports whether a task has written the metadata of an offset.
func HasMetadata(text string) bool { return decodeBase64(text) != nil }

// decodeBase64 returns the bytes of metadata, or nil if it has another format.
func decodeBase64(text string) []byte {
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(b) < 9 || b[0] < 1 || b[0] > metadataVersion {
		return nil
	}
	return b
}

// Decode parses metadata written by Weir or Kafka Streams. For any other input it returns a time of -1 and no
// marks.
func Decode(text string) Metadata {
	m := Metadata{Time: -1, Marks: map[string]int64{}}
	b := decodeBase64(text)
	if b == nil {
		return m
	}
	m.Time = max(-1, int64(binary.BigEndian.Uint64(b[1:])))
	if b = b[9:]; len(b) < 4 {
		return m
	}
	b = b[4:] // skip the count and read marks until the input ends
	for len(b) >= 4 {
		n := int64(binary.BigEndian.Uint32(b))
		if int64(len(b)) < 4+n+8 {
			decodeSections(b, &m)
			return m
		}
		b = b[4:]
		m.Marks[string(b[:n])] = int64(binary.BigEndian.Uint64(b[n:]))
		b = b[n+8:]
	}
	return m
}

// MergeMarks adds marks to dst, which may be nil. The higher of two values wins. It returns the result.
func MergeMarks(dst, marks map[string]int64) map[string]int64 {
	if dst == nil {
		dst = map[string]int64{}
	}
	for name, n := range marks {
		if old, ok := dst[name]; !ok || n > old {
			dst[name] = n
		}
	}
	return dst
}
