//go:build integration

package simulation

import (
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// damageSegment flips a bit in an older segment of a leader, or removes the segment. Then a consumer or a new replica hits the
// damage, and the broker has to repair it.
func (o operator) damageSegment() {
	order, partition := o.rng.Perm(3), o.rng.Int32N(3)
	byReader, lose, restart := o.coin(), o.rng.IntN(3) == 0, o.coin()
	replicas := order
	if !byReader {
		replicas = order[:2]
	}
	m, dir := o.nodes[order[0]], fmt.Sprintf("/data/%s-%d", source, partition)
	var bases []int64
	if !o.load.assign(partition, replicas...) || !o.load.await("stuck", func() error {
		if bases = segmentBases(m.disk, dir); len(bases) < 4 {
			return fmt.Errorf("%s has only the segments %v", dir, bases)
		}
		return nil
	}) {
		return
	}
	k := 1 + int(o.rng.Uint32())%(len(bases)-3)
	if lose || restart {
		o.stop(order[0])
	}
	m.damaged = append(m.damaged, path.Base(dir))
	if err := o.damage(m, dir, bases[k], lose, o.load.groupAt[partition].Load() < bases[k+1]); err != nil {
		o.t.Error(err)
	}
	o.heal()
	c := o.load.client()
	defer c.Close()
	o.load.await("damage-stays", func() error {
		err := verifyLog(m.disk, dir, bases[k+1])
		if err == nil {
			return nil
		}
		// Both may fail when they hit the damage.
		if byReader && o.load.electLeader(c, source, partition, brokerIDs(order...)) == nil {
			_, _ = o.load.fetchReplica(c, int32(order[0]+1), source, partition)
		} else if !byReader && o.load.electLeader(c, source, partition, brokerIDs(replicas...)) == nil {
			_ = o.load.reassign(c, source, partition, brokerIDs(order...))
			time.Sleep(5 * time.Second)
		}
		return fmt.Errorf("broker %d, found by a reader: %t: %w", order[0]+1, byReader, err)
	})
}

// damage removes a segment, with or without its indexes, or flips a bit in it. unread means that the group has yet to read it.
func (o operator) damage(m *machine, dir string, base int64, lose, unread bool) error {
	file := path.Join(dir, segment.Name(base, segment.LogSuffix))
	indexes, at, bit := o.coin(), int(o.rng.Uint32()), o.rng.IntN(8)
	if lose {
		o.logEvent("%s loses %s, with its indexes: %t", m.host(), file, indexes)
		for _, suffix := range []string{segment.IndexSuffix, segment.TimeSuffix, segment.TxnSuffix} {
			if indexes {
				_ = m.disk.Remove(path.Join(dir, segment.Name(base, suffix))) // not every segment has each
			}
		}
		return errors.Join(m.disk.Remove(file), m.disk.SyncDir(dir))
	}
	data, err := env.ReadFile(m.disk, file)
	if err != nil {
		return err
	}
	at %= len(data)
	inBatch := at
	for rest := data; inBatch >= record.Batch(rest).Length(); rest = rest[record.Batch(rest).Length():] {
		inBatch -= record.Batch(rest).Length()
	}
	if inBatch >= 12 && inBatch < 16 { // the leader epoch: no checksum covers it, and no other field contradicts it
		at, inBatch = at+5, inBatch+5
	}
	if inBatch < 8 && unread { // the base offset: fetches send files without parsing them, and a consumer cannot detect the error
		at, inBatch = at+17, inBatch+17
	}
	o.logEvent("%s has bit %d flipped at position %d of %s, byte %d of a batch", m.host(), bit, at, file, inBatch)
	f, err := m.disk.OpenFile(file, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt([]byte{data[at] ^ 1<<bit}, int64(at))
	return errors.Join(err, f.Sync(), f.Close())
}

// fileNames lists a directory; one that does not exist is empty.
func fileNames(disk *env.MemFS, dir string) (names []string) {
	entries, _ := disk.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

func segmentBases(disk *env.MemFS, dir string) (bases []int64) {
	for _, name := range fileNames(disk, dir) {
		if base, suffix, ok := segment.ParseName(name); ok && suffix == segment.LogSuffix {
			bases = append(bases, base)
		}
	}
	return bases
}

// verifyLog returns an error unless the files of a log have every offset below end in an intact batch.
func verifyLog(disk *env.MemFS, dir string, end int64) error {
	var next int64
	for _, base := range segmentBases(disk, dir) {
		data, err := env.ReadFile(disk, path.Join(dir, segment.Name(base, segment.LogSuffix)))
		for err == nil && len(data) > 0 && next < end {
			var b record.Batch
			if b, data, err = record.Split(data); err != nil {
				break
			}
			if b.BaseOffset() != next {
				return fmt.Errorf("%s has offset %d instead of %d", dir, b.BaseOffset(), next)
			}
			err, next = b.Intact(), b.NextOffset()
		}
		if err != nil {
			return fmt.Errorf("segment %d of %s: %w", base, dir, err)
		}
	}
	if next < end {
		return fmt.Errorf("%s ends at offset %d", dir, next)
	}
	return nil
}

// checkStrays looks for data that a broker has quarantined instead of deleting it. Quarantine is the last defense against data
// loss, and should be needed only for segments that the operator damaged or a power cut tore, and for their directory once the
// partition has moved. In two more cases a broker cannot tell that nothing was lost, and saves what it truncates: under a leader
// that had a power cut, and under a leader that replicated a compacted log from which whole leader epochs are missing.
func (w *world) checkStrays(i int) {
	w.t.Helper()
	m := w.nodes[i]
	for _, dir := range fileNames(m.disk, "/data") {
		if slices.ContainsFunc(m.damaged, func(damaged string) bool { return strings.HasPrefix(dir, damaged) }) {
			continue
		}
		files := fileNames(m.disk, "/data/"+dir)
		saved := slices.DeleteFunc(files, func(name string) bool { return !layout.IsStray(name) })
		compacted := slices.ContainsFunc([]string{compactedTopic, tableTopic, sizedTopic, "__"}, func(name string) bool { return strings.HasPrefix(dir, name) })
		if len(saved) > 0 && !w.crashed && !compacted || len(saved) == 0 && layout.IsStray(dir) {
			w.t.Errorf("set-aside: broker %d has %s %v", i+1, dir, saved)
		}
	}
}

// checkDirectories finds directories of partitions that were deleted, or have moved to other brokers.
func (l *load) checkDirectories() {
	l.t.Helper()
	c := l.client()
	defer c.Close()
	for i := range l.w.nodes {
		l.w.checkStrays(i)
	}
	l.await("leftover-directory", func() (err error) {
		for i, m := range l.w.nodes {
			for _, dir := range fileNames(m.disk, "/data") {
				tp, isLog := layout.ParseTopicPartition(dir)
				if strings.HasSuffix(dir, layout.DeleteSuffix) {
					err = errors.Join(err, fmt.Errorf("broker %d has %s", i+1, dir))
				} else if isLog && tp.Topic != "__cluster_metadata" {
					if p, _ := l.partition(c, i, tp.Topic, tp.Partition); !slices.Contains(p.Replicas, int32(i+1)) {
						err = errors.Join(err, fmt.Errorf("broker %d has %s, whose replicas are %v", i+1, dir, p.Replicas))
					}
				}
			}
		}
		return err
	})
}

// checkTxnIndexes checks the files of a stopped broker: each transaction index entry must refer to an abort marker in its segment.
// Consumers would reveal a stale entry only after another restart, and only if a committed transaction follows it closely.
func (w *world) checkTxnIndexes(i int) {
	disk := w.nodes[i].disk
	for _, name := range fileNames(disk, "/data") {
		if _, isLog := layout.ParseTopicPartition(name); !isLog {
			continue
		}
		for _, base := range segmentBases(disk, "/data/"+name) {
			prefix := path.Join("/data", name, segment.Name(base, ""))
			index, _ := env.ReadFile(disk, prefix+segment.TxnSuffix) // most segments have none
			log, _ := env.ReadFile(disk, prefix+segment.LogSuffix)
			aborts := abortMarkers(log)
			for entry := range slices.Chunk(index, layout.TxnWidth) {
				txn, _ := layout.ParseTxn(entry)
				if producer, found := aborts[txn.Last]; !found || producer != txn.ProducerID {
					w.t.Errorf("stale-index: %s%s of broker %d has %+v, and the log has no such marker", prefix, segment.TxnSuffix, i+1, txn)
				}
			}
		}
	}
}

// abortMarkers returns the producers of the abort markers in a segment, by offset.
func abortMarkers(log []byte) map[int64]int64 {
	aborts := map[int64]int64{}
	for {
		b, rest, err := record.Split(log)
		if err != nil {
			return aborts
		}
		if c, err := b.Control(); b.IsControl() && err == nil && c.Type == record.Abort {
			aborts[b.BaseOffset()] = b.ProducerID()
		}
		log = rest
	}
}
