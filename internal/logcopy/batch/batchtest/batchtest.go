// Package batchtest encodes record batches for tests that model a log.
package batchtest

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Record is a record of a Batch.
type Record struct {
	Offset     int64
	Key, Value string // an empty value is a tombstone
}

// Batch is a batch, whose records compaction may have thinned out.
type Batch struct {
	Base, End  int64
	Epoch      int32
	Producer   int64 // -1 outside a transaction
	Time       int64
	Records    []Record
	Marker     bool
	HasHorizon bool
}

// Encode returns the batch in format v2.
func (e *Batch) Encode() []byte {
	b := kmsg.RecordBatch{
		FirstOffset: e.Base, PartitionLeaderEpoch: e.Epoch, Magic: 2, LastOffsetDelta: int32(e.End - e.Base - 1), FirstTimestamp: e.Time,
		MaxTimestamp: e.Time, ProducerID: e.Producer, NumRecords: int32(len(e.Records)),
	}
	for _, r := range e.Records {
		k := kmsg.Record{OffsetDelta: int32(r.Offset - e.Base), Key: []byte(r.Key)}
		if r.Value != "" {
			k.Value = []byte(r.Value)
		}
		k.Length = int32(len(k.AppendTo(nil)) - 1)
		b.Records = k.AppendTo(b.Records)
	}
	for flag, set := range map[int16]bool{1 << 4: e.Producer >= 0, 1 << 5: e.Marker, 1 << 6: e.HasHorizon} {
		if set {
			b.Attributes |= flag
		}
	}
	b.Length = int32(49 + len(b.Records))
	out := b.AppendTo(nil)
	binary.BigEndian.PutUint32(out[17:], crc32.Checksum(out[21:], crc32.MakeTable(crc32.Castagnoli)))
	return out
}
