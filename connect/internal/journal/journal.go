// Package journal stores the entries of a [sourcestate.Journaler] in a topic of its own, whose retention deletes them.
//
// A commit appends its entries to the first partition, the tail. Reading those back would cost a batch and a marker for each commit,
// so whenever packBytes have gathered there, the next commit copies them into one record of the second partition, a pack. A start reads
// the packs that have not expired, and the rest of the tail.
//
// A source offset, the checkpoint, says where those two begin. It changes only with a pack, so the other workers, which all follow the
// offsets topic, have next to nothing to read. Without a checkpoint the journal is empty, which is how a reset of the offsets clears it.
package journal

import (
	"context"
	"crypto/sha256"
	"fmt"
	"hash/crc32"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// The partitions of the topic, and their number.
const (
	tail = iota
	packs
	Partitions
)

// packBytes is the size of the tail from which it is packed. It bounds the commits that a start reads one by one.
const packBytes = 32 << 10

// packInterval is the age from which a smaller tail is packed too. It must be well below the hour for which the topic keeps expired
// entries, or a start would take their deletion for a purge.
const packInterval = 10 * time.Minute

const previousHeader = "previous"

// TopicName returns the topic of a connector's journal. The digest keeps names apart that differ only in what is replaced or cut off.
func TopicName(group, connector string) string {
	legal := regexp.MustCompile(`[^A-Za-z0-9._-]`).ReplaceAllString(group+"."+connector, "-")
	return fmt.Sprintf("__connect.%.200s.%.4x", legal, sha256.Sum256([]byte(group+"\x00"+connector)))
}

// State describes a journal's topic. It is zero if that does not exist.
type State struct {
	Lineage kafka.Lineage
	Ends    []int64 // by partition
}

// Log is a journal's topic.
type Log interface {
	// Prepare makes the topic keep its records for some time, and describes it. If mayCreate is set, it creates the topic or the partition
	// that is missing.
	Prepare(ctx context.Context, retention time.Duration, mayCreate bool) (State, error)
	// Read passes on the committed records in [from, to). It may skip those that are older than since.
	Read(ctx context.Context, partition int32, from, to int64, since time.Time, visit func(*kgo.Record)) error
}

// Journal implements [sourcestate.Journal]. It is not safe for concurrent use.
type Journal struct {
	Topic    string
	Log      Log
	Position func(partition map[string]any) map[string]any // see [plugin.Task]

	id            string // of the topic
	retention     time.Duration
	hasCheckpoint bool
	firstPack     int64  // the packs before it are from before a reset
	unpacked      []byte // the committed entries that are in no pack
	tailEnd       int64  // the offset after them

	// Times in Unix milliseconds.
	packedAt  int64 // of the last pack, or 0
	packAfter int64 // a later commit packs the tail
	expired   int64 // entries up to then may be gone, perhaps under an earlier, shorter retention

	appended   *kgo.Record // the tail's record of the last Append, or nil
	appendedAt int64       // in Unix milliseconds
	isPacked   bool        // that Append has also packed unpacked
}

func checkpointPartition() map[string]any { return map[string]any{sourcestate.Key: "journal"} }

// Replay implements [sourcestate.Journal].
func (j *Journal) Replay(ctx context.Context, retention time.Duration, apply func(entries []byte)) error {
	checkpoint := j.Position(checkpointPartition())
	j.hasCheckpoint = checkpoint != nil
	state, err := j.Log.Prepare(ctx, retention, !j.hasCheckpoint)
	if err != nil {
		return err
	}
	j.id, j.retention = state.Lineage.ID.String(), retention
	ends := state.Ends
	tailStart, _ := checkpoint["tail"].(int64)
	id, _ := checkpoint["log"].(string)
	relation, _ := state.Lineage.Relate(kafka.ParseLogID(id), tail, tailStart)
	isReplaced := id != j.id && relation != kafka.Copied
	switch {
	case j.hasCheckpoint && (isReplaced || len(ends) < Partitions || ends[tail] <= tailStart): // its commit has a record there
		return j.lost()
	case len(ends) < Partitions:
		return fmt.Errorf("topic %s holds the connector's state; create it with %d partitions, or add the one that it lacks", j.Topic, Partitions)
	case !j.hasCheckpoint:
		j.firstPack, j.tailEnd = ends[packs], ends[tail]
		return nil
	}
	return j.read(ctx, checkpoint, ends, apply)
}

// read reads the packs and the tail, and fails if entries that have not expired were deleted.
//
// A purge and retention both delete the start of a partition, so it is enough to know how young the entries before its first record can
// be. Each pack has the time of the one before, and the checkpoint that of the last. The tail begins with the record of the checkpoint's own
// commit, and has none that is more than packInterval younger.
func (j *Journal) read(ctx context.Context, checkpoint map[string]any, ends []int64, apply func(entries []byte)) error {
	number := func(name string) int64 { n, _ := checkpoint[name].(int64); return n }
	now, tailUntil := time.Now().UnixMilli(), number("at")+packInterval.Milliseconds()
	j.firstPack, j.tailEnd, j.packedAt = number("packs"), ends[tail], number("packed")
	j.expired = max(number("expired"), now-min(number("retention"), j.retention.Milliseconds()))
	if number("retention") == j.retention.Milliseconds() { // otherwise the next commit records the new one
		j.packAfter = tailUntil
	}
	unread, isFirst := j.packedAt, true // the time of the last pack before those that are read
	err := j.Log.Read(ctx, packs, j.firstPack, ends[packs], time.UnixMilli(now).Add(-j.retention), func(r *kgo.Record) {
		if isFirst {
			unread, isFirst = previousOf(r), false
		}
		apply(r.Value)
	})
	if err != nil {
		return err
	}
	lacksTail := tailUntil > j.expired
	err = j.Log.Read(ctx, tail, number("tail"), j.tailEnd, time.Time{}, func(r *kgo.Record) {
		lacksTail = lacksTail && int64(crc32.ChecksumIEEE(r.Value)) != number("crc")
		j.unpacked = append(j.unpacked, r.Value...)
		apply(r.Value)
	})
	if err == nil && (lacksTail || unread > j.expired) {
		return j.lost()
	}
	return err
}

// previousOf returns the time of the pack before this one, or 0.
func previousOf(pack *kgo.Record) (at int64) {
	for _, h := range pack.Headers {
		if h.Key == previousHeader {
			at, _ = strconv.ParseInt(string(h.Value), 10, 64)
		}
	}
	return at
}

func (j *Journal) lost() error {
	return fmt.Errorf("topic %s has lost the connector's state; to go on without, stop the connector and reset its offsets, "+
		"or give it a new name (in package ingest, a new ID)", j.Topic)
}

// Append implements [sourcestate.Journal].
func (j *Journal) Append(entries []byte) []plugin.Position {
	if j.appended, j.isPacked = nil, false; len(entries) == 0 {
		return nil
	}
	j.appended, j.appendedAt = &kgo.Record{Topic: j.Topic, Partition: tail, Key: []byte("tail"), Value: entries}, time.Now().UnixMilli()
	positions, packedAt := []plugin.Position{positionOf(j.appended)}, j.packedAt
	if j.isPacked = j.hasCheckpoint && (len(j.unpacked) >= packBytes || j.appendedAt > j.packAfter); j.isPacked {
		positions = append(positions, positionOf(&kgo.Record{
			Topic: j.Topic, Partition: packs, Key: []byte("pack"), Value: slices.Clip(j.unpacked),
			Headers: []kgo.RecordHeader{{Key: previousHeader, Value: strconv.AppendInt(nil, j.packedAt, 10)}},
		}))
		packedAt = j.appendedAt
	}
	if j.isPacked || !j.hasCheckpoint {
		positions = append(positions, plugin.Position{Partition: checkpointPartition(), Offset: map[string]any{
			"log": j.id, "packs": j.firstPack, "tail": j.tailEnd, "crc": int64(crc32.ChecksumIEEE(entries)),
			"at": j.appendedAt, "packed": packedAt, "retention": j.retention.Milliseconds(), "expired": j.expired,
		}})
	}
	return positions
}

// Committed implements [sourcestate.Journal].
func (j *Journal) Committed() {
	if j.appended == nil {
		return
	}
	if j.isPacked {
		j.unpacked, j.packedAt = nil, j.appendedAt
	}
	if j.isPacked || !j.hasCheckpoint {
		j.packAfter = j.appendedAt + packInterval.Milliseconds()
	}
	j.unpacked = append(j.unpacked, j.appended.Value...)
	j.tailEnd = max(j.tailEnd, j.appended.Offset+1) // the producer has set the offset
	j.hasCheckpoint, j.appended = true, nil
}

// positionOf wraps a record in a position, so that it shares the fate of a batch's offsets: transforms and dead letters do not apply.
func positionOf(r *kgo.Record) plugin.Position {
	return plugin.Position{Offset: map[string]any{sourcestate.Key: r}}
}

// RecordOf returns the record that a position of [Journal.Append] stands for, or nil for a source offset.
func RecordOf(p plugin.Position) *kgo.Record {
	r, _ := p.Offset[sourcestate.Key].(*kgo.Record)
	return r
}
