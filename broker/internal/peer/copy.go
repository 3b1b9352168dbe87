package peer

import (
	"encoding/binary"

	"github.com/weirstream/weir/broker/internal/isr"
	"github.com/weirstream/weir/broker/internal/wire"
)

// A follower tells its leader with each CopyRequest what has changed since the last one on the connection, and nothing
// else. The leader answers with what has changed on its side: records that were asked for, high watermarks. So the cost
// follows the traffic, not the number of partitions. A request that comes while another one waits for records ends that
// wait.

// PartitionID names a partition among brokers.
type PartitionID struct {
	Topic [16]byte
	Index int32
}

// CopyRequest is what a follower has to say.
type CopyRequest struct {
	Node     int32
	Epoch    int64 // of the follower's life
	MaxWait  int32 // milliseconds
	MaxBytes int32
	Parts    []CopyAsk
}

// CopyAsk is how far a follower has one partition.
type CopyAsk struct {
	PartitionID
	LeaderEpoch int32
	Tail        isr.Tail
	Synced      int64
	Wants       bool // the records behind the tail; else only its progress is told
	Leave       bool // it follows no more
}

// CopyPart is what a leader tells of one partition.
type CopyPart struct {
	PartitionID
	LeaderEpoch int32
	Code        int16
	Parted      bool // the logs part at At, or before it
	// Again says, with Parted, that the follower is to copy the whole log again. Purged is the leader's purged offset, or 0. Both
	// are for followers from the level KnowsCheckpoint on.
	Again  bool
	Purged int64
	// At ends, where records follow, at the offset that they were asked for.
	At                      isr.Tail
	HighWatermark, LogStart int64
	Records                 int // bytes that follow; -1 where the follower still has to wait for its records
}

const (
	wantsBit  = 1
	leaveBit  = 2
	askSize   = 16 + 4 + 4 + 4 + 8 + 8 + 1
	partSize  = 16 + 4 + 4 + 2 + 1 + 4 + 8 + 8 + 8 + 4
	partedBit = 1
	againBit  = 2
	purgedBit = 4 // Purged follows the flags
)

// Append appends the request.
func (r *CopyRequest) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(r.Node))
	dst = binary.BigEndian.AppendUint64(dst, uint64(r.Epoch))
	dst = binary.BigEndian.AppendUint32(dst, uint32(r.MaxWait))
	dst = binary.BigEndian.AppendUint32(dst, uint32(r.MaxBytes))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(r.Parts)))
	for i := range r.Parts {
		p := &r.Parts[i]
		dst = append(dst, p.Topic[:]...)
		dst = binary.BigEndian.AppendUint32(dst, uint32(p.Index))
		dst = binary.BigEndian.AppendUint32(dst, uint32(p.LeaderEpoch))
		dst = binary.BigEndian.AppendUint32(dst, uint32(p.Tail.Epoch))
		dst = binary.BigEndian.AppendUint64(dst, uint64(p.Tail.End))
		dst = binary.BigEndian.AppendUint64(dst, uint64(p.Synced))
		flags := byte(0)
		if p.Wants {
			flags |= wantsBit
		}
		if p.Leave {
			flags |= leaveBit
		}
		dst = append(dst, flags)
	}
	return dst
}

// Read reads a request, reusing the memory of the last one.
func (r *CopyRequest) Read(b []byte) error {
	in := wire.NewReader(b, false)
	r.Node, r.Epoch, r.MaxWait, r.MaxBytes = in.Int32(), in.Int64(), in.Int32(), in.Int32()
	r.Parts = r.Parts[:0]
	for range in.ArrayLen(askSize) {
		p := CopyAsk{PartitionID: PartitionID{in.UUID(), in.Int32()}, LeaderEpoch: in.Int32()}
		p.Tail = isr.Tail{Epoch: in.Int32(), End: in.Int64()}
		p.Synced = in.Int64()
		flags := in.Int8()
		p.Wants, p.Leave = flags&wantsBit != 0, flags&leaveBit != 0
		r.Parts = append(r.Parts, p)
	}
	return in.Done()
}

// Append appends what stands before the records of the partition.
func (p *CopyPart) Append(dst []byte) []byte {
	dst = append(dst, p.Topic[:]...)
	dst = binary.BigEndian.AppendUint32(dst, uint32(p.Index))
	dst = binary.BigEndian.AppendUint32(dst, uint32(p.LeaderEpoch))
	dst = binary.BigEndian.AppendUint16(dst, uint16(p.Code))
	flags := byte(0)
	if p.Parted {
		flags |= partedBit
	}
	if p.Again {
		flags |= againBit
	}
	if p.Purged > 0 {
		dst = binary.BigEndian.AppendUint64(append(dst, flags|purgedBit), uint64(p.Purged))
	} else {
		dst = append(dst, flags)
	}
	dst = binary.BigEndian.AppendUint32(dst, uint32(p.At.Epoch))
	dst = binary.BigEndian.AppendUint64(dst, uint64(p.At.End))
	dst = binary.BigEndian.AppendUint64(dst, uint64(p.HighWatermark))
	dst = binary.BigEndian.AppendUint64(dst, uint64(p.LogStart))
	return binary.BigEndian.AppendUint32(dst, uint32(p.Records))
}

// CopyAnswer reads the parts of an answer one after the other.
type CopyAnswer struct{ in wire.Reader }

// ReadCopyAnswer begins to read an answer. The error is that of the whole request.
func ReadCopyAnswer(b []byte) (CopyAnswer, error) {
	a := CopyAnswer{wire.NewReader(b, false)}
	if code := a.in.Int16(); code != 0 {
		return a, (&Refusal{Code: code, Detail: string(a.in.Span(a.in.Remaining()))}).Err()
	}
	return a, a.in.Err()
}

// Next returns the next part with its records, which alias the answer, and false at the end.
func (a *CopyAnswer) Next() (p CopyPart, records []byte, more bool, err error) {
	if a.in.Remaining() < partSize {
		return p, nil, false, a.in.Done()
	}
	p.PartitionID, p.LeaderEpoch = PartitionID{a.in.UUID(), a.in.Int32()}, a.in.Int32()
	p.Code = a.in.Int16()
	flags := a.in.Int8()
	p.Parted, p.Again = flags&partedBit != 0, flags&againBit != 0
	if flags&purgedBit != 0 {
		p.Purged = a.in.Int64()
	}
	p.At = isr.Tail{Epoch: a.in.Int32(), End: a.in.Int64()}
	p.HighWatermark, p.LogStart = a.in.Int64(), a.in.Int64()
	if p.Records = int(a.in.Int32()); p.Records > 0 {
		records = a.in.Span(p.Records)
	}
	return p, records, true, a.in.Err()
}
