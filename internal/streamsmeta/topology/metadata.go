package topology

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"io"
)

// An application that is not authorized to use a topology topic appends its snapshot to the metadata of its committed
// offsets. That metadata is the base64 encoding of a version, a timestamp and, optionally, a count followed by that many
// marks (named values). The trailer starts like a mark that is longer than the metadata, so readers that ignore the
// count stop there.
const (
	trailerStart = "\xff\xff\xff\xff"
	trailerEnd   = "WTOP" // after the length of the compressed snapshot
	headerSize   = 9      // size of the version and timestamp
	maxMetadata  = 4096   // the default of offset.metadata.max.bytes
	maxSnapshot  = 4 << 20
)

// Trailer returns the snapshot in the form that [Attach] takes.
func (s Snapshot) Trailer() []byte {
	var text, packed bytes.Buffer
	w, err := flate.NewWriter(&packed, flate.BestCompression)
	if err != nil || json.Compact(&text, s.Encode()) != nil {
		panic("bug: cannot compress a snapshot")
	}
	_, _ = w.Write(text.Bytes()) // a buffer does not fail
	_ = w.Close()
	out := append([]byte(trailerStart), packed.Bytes()...)
	return append(binary.BigEndian.AppendUint32(out, uint32(packed.Len())), trailerEnd...)
}

// Attach appends a trailer to the metadata of an offset. If brokers would reject the result, it returns the metadata
// unchanged and false.
func Attach(metadata string, trailer []byte) (string, bool) {
	b, err := base64.StdEncoding.DecodeString(metadata)
	if err != nil || len(b) < headerSize {
		return metadata, false
	}
	if len(b) == headerSize {
		b = binary.BigEndian.AppendUint32(b, 0)
	}
	if base64.StdEncoding.EncodedLen(len(b)+len(trailer)) > maxMetadata {
		return metadata, false
	}
	return base64.StdEncoding.EncodeToString(append(b, trailer...)), true
}

// Attached returns the latest snapshot in the metadata of offsets, if there is one.
// Most offsets carry the same snapshot, which is decoded only once.
func Attached(metadata ...string) (latest Snapshot, found bool) {
	seen := map[string]bool{}
	for _, m := range metadata {
		packed := compressedSnapshot(m)
		if len(packed) == 0 || seen[string(packed)] {
			continue
		}
		seen[string(packed)] = true
		text, err := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(packed)), maxSnapshot))
		if err != nil {
			continue
		}
		if s, err := Decode(text); err == nil && (!found || s.Revision > latest.Revision) {
			latest, found = s, true
		}
	}
	return latest, found
}

// compressedSnapshot returns the compressed snapshot in the metadata of an offset, or nil.
func compressedSnapshot(metadata string) []byte {
	b, err := base64.StdEncoding.DecodeString(metadata)
	b, ok := bytes.CutSuffix(b, []byte(trailerEnd))
	if err != nil || !ok || len(b) < 4 {
		return nil
	}
	end := len(b) - 4
	size := int64(binary.BigEndian.Uint32(b[end:]))
	if size > int64(end) {
		return nil
	}
	return b[end-int(size) : end]
}
