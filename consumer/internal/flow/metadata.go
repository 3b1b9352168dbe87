package flow

import (
	"encoding/base64"
	"encoding/binary"
	"strings"
)

// span is offsets that are done while an earlier one is not. They stand in the metadata of the committed offset, so
// whoever reads the partition next passes over them.
type span struct{ from, to int64 }

// metadata is what a commit says beside its offset.
//
// The text is a mark and, in base64, pairs of varints: how many offsets are still to do, and how many after them are done.
// Version 21819a6 knows only these spans, and ignores all of a text that has anything else, so it would handle finished
// records again. The rest is therefore written as empty spans far beyond the end of the partition, which have no effect
// there: one of about extensionGap, and then one for every chunkBits bits.
type metadata struct {
	spans    []span
	failures []failure
	unproven int // dead letters in a row without evidence
	halved   int // how often the room for failures is halved
}

const (
	// mark begins metadata that has spans.
	mark = "weir:"
	// newMark begins metadata that has none. Version 21819a6 ignores it.
	newMark = "weir2:"
	// mostSpans keeps the metadata below the 4 KiB that brokers allow.
	mostSpans = 300
	// maxRaw is how many bytes fit into 4 KiB as base64, with some slack.
	maxRaw = 3000

	extensionGap = 1 << 39
	chunkBits    = 40
	chunkSize    = 7 // bytes of an empty span, at most
	// maxSharedChunks leaves version 21819a6, which counts chunks as spans and keeps them, room for spans of its own.
	maxSharedChunks = 250
	// maxHalved leaves no chunk.
	maxHalved = 9
)

// ShrinkMetadata halves the room for failures in commits, for brokers that allow less than 4 KiB. It reports false if there
// was none left.
func (f *Flow) ShrinkMetadata() bool {
	if f.halved == maxHalved {
		return false
	}
	f.halved++
	return true
}

// encode returns the text for a commit of the offset next. It may change m.failures.
func (m metadata) encode(next int64) string {
	var raw []byte
	put := func(open, done uint64) { raw = binary.AppendUvarint(binary.AppendUvarint(raw, open), done) }
	for _, s := range m.spans {
		put(uint64(s.from-next), uint64(s.to-s.from))
		next = s.to
	}
	prefix, chunks := newMark, (maxRaw-len(raw))/chunkSize-1
	if len(m.spans) > 0 {
		prefix, chunks = mark, min(chunks, maxSharedChunks)
	}
	if len(m.failures) > 0 || m.unproven > 0 {
		r := bitReader{rest: encodeFailures(m.unproven, m.failures, (chunks>>m.halved)*chunkBits)}
		if len(r.rest) > 0 {
			put(extensionGap, 0)
		}
		for len(r.rest) > 0 {
			put(r.get(chunkBits)+1, 0) // 21819a6 would merge spans that touch
		}
	}
	if len(raw) == 0 {
		return ""
	}
	return prefix + base64.RawStdEncoding.EncodeToString(raw)
}

// decode reads the text of a commit of the offset next. The metadata of other programs is empty.
func decode(next int64, text string) (m metadata) {
	prefix, text, _ := strings.Cut(text, ":")
	raw, err := base64.RawStdEncoding.DecodeString(text)
	if prefix += ":"; prefix != mark && prefix != newMark || err != nil {
		return metadata{}
	}
	var extension bitString
	for extended := false; len(raw) > 0; {
		open, n := binary.Uvarint(raw)
		done, k := binary.Uvarint(raw[max(n, 0):])
		if n <= 0 || k <= 0 || max(open, done) > 1<<40 {
			return metadata{}
		}
		raw = raw[n+k:]
		switch {
		case extended:
			extension.put(open-1, chunkBits)
		case done == 0 && open >= extensionGap/2: // the gap shrinks while 21819a6 has the partition
			extended = true
		default:
			s := span{next + int64(open), next + int64(open) + int64(done)}
			m.spans, next = append(m.spans, s), s.to
		}
	}
	m.unproven, m.failures = decodeFailures(extension)
	return m
}

// skips reports whether an offset that is read was done before the partition came.
func (p *Part) skips(offset int64) bool {
	for len(p.before) > 0 && offset >= p.before[0].to {
		p.before = p.before[1:]
	}
	if len(p.before) == 0 || offset < p.before[0].from {
		return false
	}
	p.before[0].from = offset + 1
	return true
}
