package timeline

import "encoding/binary"

// perBucket is the number of offsets that are counted together. It is also the granularity at which a log is trimmed.
const perBucket = 4096

// count is a number of pending records and their total size.
type count struct{ n, bytes int64 }

func (c count) plus(d count) count { return count{c.n + d.n, c.bytes + d.bytes} }

// bucketID identifies one bucket of one log.
type bucketID struct {
	log    uint32
	bucket int64
}

func parseCount(key, row []byte) (log uint32, bucket int64, c count, err error) {
	if len(key) != 13 || len(row) != 16 {
		return 0, 0, c, errCorrupt
	}
	c = count{int64(binary.BigEndian.Uint64(row)), int64(binary.BigEndian.Uint64(row[8:]))}
	return binary.BigEndian.Uint32(key[1:]), int64(binary.BigEndian.Uint64(key[5:])), c, nil
}

func (c count) append(b []byte) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(b, uint64(c.n)), uint64(c.bytes))
}

// tally counts the pending records of one log, starting at the first nonempty bucket.
type tally struct {
	first   int64
	buckets []count
	all     count
}

func (t *tally) add(bucket int64, c count) {
	t.all = t.all.plus(c)
	if len(t.buckets) == 0 {
		t.first = bucket
	}
	if missing := t.first - bucket; missing > 0 {
		t.buckets = append(make([]count, missing, int(missing)+len(t.buckets)), t.buckets...)
		t.first = bucket
	}
	for int64(len(t.buckets)) <= bucket-t.first {
		t.buckets = append(t.buckets, count{})
	}
	t.buckets[bucket-t.first] = t.buckets[bucket-t.first].plus(c)
}

func (t *tally) of(bucket int64) count {
	if i := bucket - t.first; i >= 0 && i < int64(len(t.buckets)) {
		return t.buckets[i]
	}
	return count{}
}

// low returns an offset that no pending record precedes. ok is false if no record is pending.
func (t *tally) low() (offset int64, ok bool) {
	for len(t.buckets) > 0 && t.buckets[0].n == 0 {
		t.buckets = t.buckets[1:]
		t.first++
	}
	return t.first * perBucket, len(t.buckets) > 0
}
