package committed

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/logcopy/batch"
)

// The parts of a batch's header that only its records need.
const (
	attributesAt     = 21
	firstTimestampAt = 27
	producerEpochAt  = 51
	codecMask        = 0x07
	logAppendTime    = 0x08
)

// Decoder decodes all records into the same variable. The client's own would allocate each.
type Decoder struct {
	decompressor kgo.Decompressor
	record       kgo.Record
}

// Each calls visit for the records of a checked batch with offsets in [from, to). Outside of a transaction, their producer is -1.
func (d *Decoder) Each(p logcopy.Partition, b batch.Batch, from, to int64, visit func(*kgo.Record) error) (err error) {
	attributes, records := binary.BigEndian.Uint16(b[attributesAt:]), []byte(b[batch.HeaderSize:])
	if codec := kgo.CompressionCodecType(attributes & codecMask); codec != kgo.CodecNone && b.Count() > 0 {
		if d.decompressor == nil {
			d.decompressor = kgo.DefaultDecompressor()
		}
		if records, err = d.decompressor.Decompress(records, codec); err != nil {
			return fmt.Errorf("decompress %s-%d at offset %d: %w", p.Topic, p.Index, b.Base(), err)
		}
	}
	r, all := &d.record, kbin.Reader{Src: records}
	r.Topic, r.Partition, r.ProducerID, r.ProducerEpoch = p.Topic, p.Index, -1, -1
	if b.IsTransactional() {
		r.ProducerID, r.ProducerEpoch = b.ProducerID(), int16(binary.BigEndian.Uint16(b[producerEpochAt:]))
	}
	for range b.Count() {
		in := kbin.Reader{Src: all.VarintBytes()}
		in.Int8() // the attributes are not used
		ms := int64(binary.BigEndian.Uint64(b[firstTimestampAt:])) + in.Varlong()
		if attributes&logAppendTime != 0 {
			ms = b.MaxTimestamp()
		}
		r.Timestamp, r.Offset, r.Key, r.Value = time.UnixMilli(ms), b.Base()+int64(in.Varint()), in.VarintBytes(), in.VarintBytes()
		if d.readHeaders(&in); !in.Ok() {
			return fmt.Errorf("read %s-%d at offset %d: %w", p.Topic, p.Index, b.Base(), batch.ErrCorrupt)
		}
		if from <= r.Offset && r.Offset < to {
			if err := visit(r); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *Decoder) readHeaders(in *kbin.Reader) {
	earlier := d.record.Headers
	d.record.Headers = earlier[:0]
	for i := range int(in.VarintArrayLen()) {
		var h kgo.RecordHeader
		if key := in.VarintBytes(); i < len(earlier) && earlier[i].Key == string(key) {
			h.Key = earlier[i].Key
		} else {
			h.Key = string(key)
		}
		h.Value = in.VarintBytes()
		d.record.Headers = append(d.record.Headers, h)
	}
}
