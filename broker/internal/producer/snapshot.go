package producer

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/weirstream/weir/broker/internal/record"
)

// ErrCorrupt means that the data is not a valid producer snapshot of a known version.
var ErrCorrupt = errors.New("producer snapshot is corrupt")

// The format is Kafka's .snapshot file, version 1, big endian: version int16, CRC32C uint32 of the rest, entry count
// int32, and then for each entry: producer ID int64, epoch int16, last sequence int32, last offset int64, offset delta
// int32, timestamp int64, coordinator epoch int32, first offset of the open transaction int64. Absent values are -1.
//
// Kafka writes one entry for each producer. Weir writes one for each remembered batch, oldest first, because a client may
// retry any of them after a restart. A reader that keeps only a producer's last entry, as Kafka does, loses nothing.
const (
	snapshotVersion = 1
	snapshotHeader  = 2 + 4 + 4
	snapshotCRC     = 2 // position of the CRC, which covers everything after it
	snapshotEntry   = 8 + 2 + 4 + 8 + 4 + 8 + 4 + 8
)

// Snapshot encodes the state, ordered by producer ID. Completed transactions are not included.
func (s *State) Snapshot() []byte {
	be := binary.BigEndian
	out := make([]byte, snapshotHeader, snapshotHeader+len(s.producers)*snapshotEntry)
	be.PutUint16(out, snapshotVersion)
	for _, id := range s.ids() {
		e := s.producers[id]
		last := batch{lastSequence: record.NoSequence, lastOffset: none}
		if e.n > 0 {
			last = e.batches[e.n-1]
			for _, b := range e.batches[:e.n-1] {
				out = e.append(out, id, b, none)
			}
		}
		last.timestamp = e.timestamp
		out = e.append(out, id, last, e.txnFirst)
	}
	be.PutUint32(out[snapshotCRC+4:], uint32((len(out)-snapshotHeader)/snapshotEntry))
	be.PutUint32(out[snapshotCRC:], checksum(out))
	return out
}

func (e *entry) append(out []byte, id int64, b batch, txnFirst int64) []byte {
	be := binary.BigEndian
	out = be.AppendUint64(out, uint64(id))
	out = be.AppendUint16(out, uint16(e.epoch))
	out = be.AppendUint32(out, uint32(b.lastSequence))
	out = be.AppendUint64(out, uint64(b.lastOffset))
	out = be.AppendUint32(out, uint32(b.delta))
	out = be.AppendUint64(out, uint64(b.timestamp))
	out = be.AppendUint32(out, uint32(e.coordinatorEpoch))
	return be.AppendUint64(out, uint64(txnFirst))
}

// Load replaces the state with a snapshot. On error, which wraps ErrCorrupt, the state is empty.
func (s *State) Load(snapshot []byte) error {
	s.Reset()
	if err := checkSnapshot(snapshot); err != nil {
		return err
	}
	for p := snapshot[snapshotHeader:]; len(p) > 0; p = p[snapshotEntry:] {
		if id, ok := s.loadEntry(p[:snapshotEntry]); !ok {
			s.Reset()
			return fmt.Errorf("%w: producer %d", ErrCorrupt, id)
		}
	}
	for id, e := range s.producers {
		if e.txnFirst != none {
			s.begin(txn{producerID: id, first: e.txnFirst})
		}
	}
	return nil
}

// loadEntry loads one entry. A further entry for the same producer must be consistent with the previous one.
func (s *State) loadEntry(p []byte) (id int64, ok bool) {
	be := binary.BigEndian
	id = int64(be.Uint64(p))
	b := batch{
		lastSequence: int32(be.Uint32(p[10:])),
		lastOffset:   int64(be.Uint64(p[14:])),
		delta:        int32(be.Uint32(p[22:])),
		timestamp:    int64(be.Uint64(p[26:])),
	}
	epoch, txnFirst := int16(be.Uint16(p[8:])), int64(be.Uint64(p[38:]))
	e, exists := s.producers[id]
	switch {
	case id < 0 || txnFirst < none || b.delta < 0:
		return id, false
	case !exists:
		e = s.entry(id)
		e.epoch = epoch
	case e.epoch != epoch || e.txnFirst != none || e.n == 0 || e.n == Window || b.lastOffset < 0:
		return id, false
	}
	e.coordinatorEpoch, e.txnFirst, e.timestamp, e.newest = int32(be.Uint32(p[34:])), txnFirst, b.timestamp, b.lastOffset
	if b.lastOffset >= 0 {
		e.add(b)
	}
	return id, true
}

func checkSnapshot(b []byte) error {
	be := binary.BigEndian
	switch {
	case len(b) < snapshotHeader:
		return fmt.Errorf("%w: %d bytes", ErrCorrupt, len(b))
	case be.Uint16(b) != snapshotVersion:
		return fmt.Errorf("%w: version %d", ErrCorrupt, be.Uint16(b))
	case be.Uint32(b[snapshotCRC:]) != checksum(b):
		return fmt.Errorf("%w: crc", ErrCorrupt)
	case uint64(be.Uint32(b[snapshotCRC+4:]))*snapshotEntry != uint64(len(b)-snapshotHeader):
		return fmt.Errorf("%w: %d producers in %d bytes", ErrCorrupt, be.Uint32(b[snapshotCRC+4:]), len(b))
	}
	return nil
}

// Reset clears the state, for a log that is empty or about to be replayed.
func (s *State) Reset() {
	clear(s.producers)
	s.evictAt = maxProducers
	s.open, s.completed, s.aborted = nil, nil, nil
}

func checksum(snapshot []byte) uint32 {
	return crc32.Checksum(snapshot[snapshotCRC+4:], crc32.MakeTable(crc32.Castagnoli))
}
