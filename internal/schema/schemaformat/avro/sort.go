package avro

import (
	"bytes"
	"slices"
)

// MapSorter orders the entries of the maps in payloads by key. It keeps its buffers between calls. The zero value is ready.
type MapSorter struct {
	payload []byte
	d       Decoder
	entries []mapEntry // a stack, with the entries of each open map
	scratch []byte
}

// mapEntry has positions in the payload. The entry begins with the length of its key.
type mapEntry struct{ start, keyStart, keyEnd, end int }

// Sort sorts, in place, each block of each map in a payload of the type n. It stops where the payload is invalid or exceeds the
// limits of a [Decoder].
func (s *MapSorter) Sort(payload []byte, n *Node) {
	s.payload, s.d = payload, NewDecoder(payload)
	s.value(n)
	s.payload, s.d = nil, Decoder{}
}

func (s *MapSorter) position() int { return len(s.payload) - len(s.d.rest) }

func (s *MapSorter) value(n *Node) {
	switch d := &s.d; n.Kind {
	case Union:
		if i, ok := d.Index(len(n.Branches)); ok {
			s.value(n.Branches[i])
		}
	case Array:
		d.Items(func() { s.value(n.Elem) })
	case Map:
		d.Enter(0)
		for size := d.Block(); size > 0; size = d.Block() {
			s.block(size, n.Elem)
		}
		d.Leave()
	case Record:
		d.Enter(len(n.Fields))
		for i := 0; i < len(n.Fields) && d.err == nil; i++ {
			s.value(n.Fields[i].Type)
		}
		d.Leave()
	default:
		d.Skip(n)
	}
}

func (s *MapSorter) block(size int, elem *Node) {
	start, outer := s.position(), len(s.entries)
	for ; size > 0 && s.d.err == nil; size-- {
		e := mapEntry{start: s.position()}
		key := s.d.Bytes()
		e.keyStart, e.keyEnd = s.position()-len(key), s.position()
		s.value(elem)
		e.end = s.position()
		s.entries = append(s.entries, e)
	}
	entries := s.entries[outer:]
	if s.entries = s.entries[:outer]; s.d.err != nil || len(entries) < 2 {
		return
	}
	slices.SortFunc(entries, func(a, b mapEntry) int {
		return bytes.Compare(s.payload[a.keyStart:a.keyEnd], s.payload[b.keyStart:b.keyEnd])
	})
	s.scratch = s.scratch[:0]
	for _, e := range entries {
		s.scratch = append(s.scratch, s.payload[e.start:e.end]...)
	}
	copy(s.payload[start:], s.scratch)
}
