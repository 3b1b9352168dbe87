package task

import (
	"encoding/base64"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/weirstream/weir/streams/internal/watermark"
)

// OffsetMetadata is the metadata that is committed with an offset.
type OffsetMetadata struct {
	Time  int64            // partition time: the largest timestamp processed, or -1
	Marks map[string]int64 // processor metadata

	Progress *watermark.Progress // nil if no watermark depends on the partition
}

// progressTag precedes the length and the encoding of the progress, after the marks. It reads like the length of a mark that is
// longer than the metadata, so earlier releases stop there, and do not carry the progress over into their own commits.
const progressTag = 0xff_ff_ff_fe

// with returns a copy of m with another progress. It shares no memory with either.
func (m OffsetMetadata) with(p *watermark.Progress) OffsetMetadata {
	own := *p
	own.Holds = slices.Clone(p.Holds)
	return OffsetMetadata{Time: m.Time, Marks: maps.Clone(m.Marks), Progress: &own}
}

// offsetMetadataVersion is the Kafka Streams metadata version that holds both fields.
const offsetMetadataVersion = 2

// Encode returns the metadata in Kafka Streams' format. That is the base64 encoding of the version, the time and, if
// there are marks, their count followed by each mark's name length, name and value. Marks are sorted by name.
func (m OffsetMetadata) Encode() string {
	b := binary.BigEndian.AppendUint64([]byte{offsetMetadataVersion}, uint64(m.Time))
	if len(m.Marks) > 0 || m.Progress != nil {
		b = binary.BigEndian.AppendUint32(b, uint32(len(m.Marks)))
	}
	for _, name := range slices.Sorted(maps.Keys(m.Marks)) {
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(name))), name...)
		b = binary.BigEndian.AppendUint64(b, uint64(m.Marks[name]))
	}
	if m.Progress != nil {
		p := m.Progress.Append(nil)
		b = append(binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint32(b, progressTag), uint16(len(p))), p...)
	}
	return base64.StdEncoding.EncodeToString(b)
}

// HasOffsetMetadata reports whether a task has written the metadata of an offset.
func HasOffsetMetadata(text string) bool { return decodeBase64(text) != nil }

// decodeBase64 returns the bytes of metadata, or nil if it has another format.
func decodeBase64(text string) []byte {
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil || len(b) < 9 || b[0] < 1 || b[0] > offsetMetadataVersion {
		return nil
	}
	return b
}

// DecodeOffsetMetadata parses metadata written by Weir or Kafka Streams. For any other input it returns a time of -1 and no
// marks.
func DecodeOffsetMetadata(text string) OffsetMetadata {
	m := OffsetMetadata{Time: -1, Marks: map[string]int64{}}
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
		if b = b[4:]; n == progressTag && len(b) >= 2 {
			m.Progress = watermark.DecodeProgress(b[2:min(len(b), 2+int(binary.BigEndian.Uint16(b)))])
		}
		if int64(len(b)) < n+8 {
			return m
		}
		m.Marks[string(b[:n])] = int64(binary.BigEndian.Uint64(b[n:]))
		b = b[n+8:]
	}
	return m
}
