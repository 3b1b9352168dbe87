package flow

import (
	"encoding/base64"
	"encoding/binary"
	"math"
	"slices"
	"strings"
)

// span is a half-open range of offsets. The commit metadata lists the spans that are done while an earlier offset is
// not, so that the partition's next owner skips them.
type span struct{ from, to int64 }

// metadata is the state that is committed along with an offset.
//
// The text is a prefix followed by base64-encoded pairs of varints: the number of unfinished offsets, and the number
// of finished offsets after them. Version 21819a6 understands only these spans. It ignores the whole text if it
// contains anything else, and would then handle finished records again. The other fields are therefore encoded as
// empty spans far beyond the end of the partition, which have no effect in that version: one at a distance of about
// extensionGap, and then one for every chunkBits bits.
type metadata struct {
	spans    []span
	failures []failure
	unproven int // consecutive dead letters without evidence
	halvings int // how many times the space for failures is halved
	moves    int // see [metadata.clip]; encoded as an empty span at a distance of movesGap+moves
}

const (
	// spansPrefix starts metadata that has spans.
	spansPrefix = "weir:"
	// noSpansPrefix starts metadata that has no spans. Version 21819a6 ignores it.
	noSpansPrefix = "weir2:"
	// maxSpans keeps the metadata below the brokers' default limit of 4 KiB.
	maxSpans = 300
	// maxRaw is how many bytes fit into 4 KiB as base64, with some slack.
	maxRaw = 3000

	movesGap     = 1 << 37
	extensionGap = 1 << 39
	chunkBits    = 40
	chunkSize    = 7 // maximum size of an empty span in bytes
	// maxSharedChunks leaves space for the spans of version 21819a6, which counts chunks as spans and preserves them.
	maxSharedChunks = 250
	// maxHalvings is the number of halvings after which no chunk is left.
	maxHalvings = 9
)

// ShrinkMetadata halves the space for failures in commits, for brokers that allow less than 4 KiB. It reports false if
// no space was left.
func (f *Flow) ShrinkMetadata() bool {
	if f.halvings == maxHalvings {
		return false
	}
	f.halvings++
	return true
}

// encode returns the metadata text for a commit of offset next. It may modify m.failures.
func (m metadata) encode(next int64) string {
	var raw []byte
	put := func(open, done uint64) { raw = binary.AppendUvarint(binary.AppendUvarint(raw, open), done) }
	for _, s := range m.spans {
		put(uint64(s.from-next), uint64(s.to-s.from))
		next = s.to
	}
	hasFailures := len(m.failures) > 0 || m.unproven > 0
	if m.moves > 0 && (len(m.spans) > 0 || hasFailures) {
		put(movesGap+uint64(m.moves), 0)
	}
	prefix, chunks := noSpansPrefix, (maxRaw-len(raw))/chunkSize-1
	if len(m.spans) > 0 {
		prefix, chunks = spansPrefix, min(chunks, maxSharedChunks)
	}
	if hasFailures {
		r := bitReader{rest: encodeFailures(m.unproven, m.failures, (chunks>>m.halvings)*chunkBits)}
		if len(r.rest) > 0 {
			put(extensionGap, 0)
		}
		for len(r.rest) > 0 {
			put(r.get(chunkBits)+1, 0) // 21819a6 would merge adjacent spans
		}
	}
	if len(raw) == 0 {
		return ""
	}
	return prefix + base64.RawStdEncoding.EncodeToString(raw)
}

// decode parses the metadata text of a commit of offset next. Text written by other programs yields empty metadata.
func decode(next int64, text string) (m metadata) {
	prefix, text, _ := strings.Cut(text, ":")
	raw, err := base64.RawStdEncoding.DecodeString(text)
	if prefix += ":"; prefix != spansPrefix && prefix != noSpansPrefix || err != nil {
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
		case done == 0 && open >= extensionGap/2: // the gap shrinks while 21819a6 owns the partition
			extended = true
		case done == 0 && open >= movesGap/2:
			m.moves = int(min(max(open, movesGap)-movesGap, math.MaxInt16))
		default:
			s := span{next + int64(open), next + int64(open) + int64(done)}
			m.spans, next = append(m.spans, s), s.to
		}
	}
	m.unproven, m.failures = decodeFailures(extension)
	return m
}

// clip returns m without what the commit of offset next says about records that a mirror has not copied. ends has the end of the copy for
// each move of the topic to another cluster. It modifies the slices of m.
//
// For example, the source's commit is 10 with the finished span [12, 15), and a failover ends the copy at 13. Offsets 13 and 14
// get new records, which must not be skipped. But the same commit is correct if it was made after the failover, so commits count
// the moves that they have followed. That is needed only while the offset is within the copy.
func (m metadata) clip(next int64, ends []int64) metadata {
	for _, end := range ends[min(m.moves, len(ends)):] {
		if next > end { // the mirror does not commit beyond the copy, so the commit is from a later cluster
			continue
		}
		if end == UnknownEnd {
			end = next
		}
		for i := range m.spans {
			m.spans[i].to = min(m.spans[i].to, end)
		}
		for i := range m.failures {
			m.failures[i].to = min(m.failures[i].to, end)
		}
		m.spans = slices.DeleteFunc(m.spans, func(s span) bool { return s.from >= s.to })
		m.failures = slices.DeleteFunc(m.failures, func(f failure) bool { return f.from >= f.to })
		break
	}
	return m
}

// UnknownEnd is the end of a copy that is still being mirrored.
const UnknownEnd = math.MaxInt64

// SetCopiedEnds tells a partition where its copy ends for each move of the topic, oldest first. Call it before [Flow.Restore].
func (f *Flow) SetCopiedEnds(tp TopicPartition, ends []int64) {
	if p := f.partitions[tp]; p != nil {
		p.copiedEnds = ends
	}
}

// movesAt returns [metadata.moves] for a commit of offset next.
func (p *PartitionState) movesAt(next int64) int {
	if n := len(p.copiedEnds); n > 0 && next <= p.copiedEnds[n-1] {
		return n
	}
	return 0
}

// skips reports whether a previous owner already finished a fetched offset. Offsets must be passed in order.
func (p *PartitionState) skips(offset int64) bool {
	for len(p.skipSpans) > 0 && offset >= p.skipSpans[0].to {
		p.skipSpans = p.skipSpans[1:]
	}
	if len(p.skipSpans) == 0 || offset < p.skipSpans[0].from {
		return false
	}
	p.skipSpans[0].from = offset + 1
	return true
}
