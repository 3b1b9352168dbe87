package sinkorder

import (
	"bytes"
	"cmp"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
)

// position is when a record left its source connector. That is the order that one partition would have had. The position in the
// database's log would not do: it restarts after a failover, and says nothing about the rows of a snapshot.
type position struct {
	producer int64 // negative outside of a transaction, where a retry may get a later epoch than its successors
	epoch    int16
	sent     int64 // the record's timestamp, in milliseconds

	created, log int64  // of Debezium's envelope: its time in nanoseconds, and its place in the database's log if that is less exact
	token        string // of MongoDB's change event
	deletes      bool
}

// positionOf takes a record and its converted form, which is nil if a converter has failed.
func positionOf(from *kgo.Record, r *plugin.Record) position {
	p := position{producer: from.ProducerID, epoch: from.ProducerEpoch, sent: from.Timestamp.UnixMilli(), deletes: from.Value == nil}
	if !from.Attrs.IsTransactional() {
		p.producer = -1
	}
	if r == nil || r.Value.IsNull() {
		return p
	}
	op, _ := field(r.Value, "op").Data.(string)
	source := field(r.Value, "source")
	if len(op) != 1 || source.IsNull() {
		p.token = resumeToken(from.Value)
		return p
	}
	p.deletes = op == "d"
	if p.created = integer(r.Value, "ts_ns"); p.created == 0 {
		p.created, p.log = integer(r.Value, "ts_ms")*1e6, cmp.Or(integer(source, "lsn"), integer(source, "pos"))
	}
	return p
}

// compare returns 0 if the order is unknown.
//
// A producer's epoch comes first, since no clock affects it: a source gets a higher one at each start, and within one run its times do not
// go back. The two halves of a change of key have one position, and are one row if only the spelling has changed, so the delete is first.
func (p *position) compare(q *position) int {
	switch {
	case p.producer >= 0 && p.producer == q.producer && p.epoch != q.epoch:
		return cmp.Compare(p.epoch, q.epoch)
	case p.created != 0 && q.created != 0:
		return cmp.Or(cmp.Compare(p.created, q.created), cmp.Compare(p.log, q.log), first(p.deletes, q.deletes))
	case p.sent != q.sent:
		return cmp.Compare(p.sent, q.sent)
	case p.token != "" && q.token != "":
		return cmp.Compare(p.token, q.token)
	case p.created != 0 || q.created != 0: // a tombstone directly follows its delete event, which has been taken
		return first(p.created == 0, q.created == 0)
	}
	return 0
}

func first(p, q bool) int {
	switch {
	case p == q:
		return 0
	case p:
		return -1
	}
	return 1
}

func field(v plugin.Value, name string) plugin.Value {
	f, _ := v.Field(name)
	return f
}

func integer(v plugin.Value, name string) int64 {
	switch n := field(v, name).Data.(type) {
	case int64:
		return n
	case int32:
		return int64(n)
	}
	return 0
}

// resumeToken returns the hexadecimal token of a change event of MongoDB, or "". It is the first field in each of the event's formats, and
// follows the name _data in all of them.
func resumeToken(value []byte) string {
	const maxPrefix, minDigits = 4096, 32
	at := bytes.Index(value[:min(len(value), maxPrefix)], []byte("_data"))
	if at < 0 {
		return ""
	}
	_, rest, found := bytes.Cut(value[at:], []byte("82")) // the type of the cluster time, with which a token begins
	digits := len(rest) - len(bytes.TrimLeft(rest, "0123456789ABCDEF"))
	if !found || digits < minDigits {
		return ""
	}
	return string(rest[:digits])
}
