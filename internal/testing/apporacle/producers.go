package apporacle

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams/serde"
)

// producers writes the input of the model's programs, and keeps the committed records.
type producers struct {
	*run

	has    map[string]bool // the conditions of the seed
	topics []string
	encode func(topic string, key int) []byte
	crc32  map[string]int // by topic, how many of two records librdkafka's partitioner places
	step   int64          // timestamps are multiples of it

	committed []written
	count     int
	sent      int64 // the timestamp of the last record whose value has its event time

	transactional *kgo.Client
	open, aborts  bool // a transaction is open, and will be aborted
	batch         []*kgo.Record
	sender        *kgo.Client // of the batch
}

// account is a key that is a struct.
type account struct{ ID int }

// chooseKeys sets the encoding of the keys, and returns the function that declares the app for their type.
func (p *producers) chooseKeys() (name string, declare func(*program, [][]operator, bool)) {
	switch kind := p.rng.IntN(4); {
	case p.has[serdes]:
		isText := map[string]bool{}
		k := keyType[int64]{func(n int) int64 { return int64(n) }, func(key int64) int { return int(key) }, forTopics(serde.Int64())}
		for _, topic := range p.topics {
			if isText[topic] = kind == 0 || p.rng.IntN(2) == 0; isText[topic] {
				k.serdes[topic] = serde.JSON[int64]()
			}
		}
		p.encode = func(topic string, key int) []byte {
			if isText[topic] {
				return []byte(strconv.Itoa(key))
			}
			return binary.BigEndian.AppendUint64(nil, uint64(key))
		}
		return fmt.Sprint("int64, as JSON in ", isText), k.declare
	case kind == 0:
		p.encode = func(_ string, key int) []byte { return fmt.Appendf(nil, `{"ID":%d}`, key) }
		return "struct", keyType[account]{func(n int) account { return account{n} }, func(a account) int { return a.ID }, forTopics(serde.JSON[account]())}.declare
	default:
		p.encode = encodeText
		return "string", textKeys().declare
	}
}

func encodeText(_ string, key int) []byte { return []byte(strconv.Itoa(key)) }

func textKeys() keyType[string] {
	return keyType[string]{strconv.Itoa, func(key string) int { return int(key[0]-'0')*10 + int(key[1]-'0') }, forTopics(serde.String())}
}

func forTopics[K any](s serde.Serde[K]) map[string]serde.Serde[K] {
	return map[string]serde.Serde[K]{mainTopic: s, mergedTopic: s, partnerTopic: s, tableTopic: s, foldedTopic: s}
}

// With laterHalves in [producers.crc32], a topic gets librdkafka's partitioner after the first records of a seed.
const laterHalves, earlierRecords = 3, 80

func (p *producers) newRecord(topic string, key int, at int64) written {
	p.count++
	w := written{topic: topic, fact: fact{key: key, at: at, item: item{ID: fmt.Sprint(topic[:1], p.count), N: p.data.IntN(1000)}}}
	bytes, partition := p.encode(topic, key), 0
	if share := p.crc32[topic]; p.data.IntN(2) < share && (share != laterHalves || p.count > earlierRecords) {
		partition = int(crc32.ChecksumIEEE(bytes)) % int(p.partitions)
	} else {
		partition = kgo.StickyKeyPartitioner(nil).ForTopic(topic).Partition(&kgo.Record{Key: bytes}, int(p.partitions))
	}
	w.partition = int32(partition)
	return w
}

// maxSendDelay is how much later than the time in its value a record is sent, in milliseconds.
const maxSendDelay = 8000

// put writes a record. A live one is acknowledged when put returns.
func (p *producers) put(w written, inTransaction bool) {
	record := &kgo.Record{Topic: p.topic(w.topic), Partition: w.partition, Key: p.encode(w.topic, w.key), Timestamp: time.UnixMilli(w.at)}
	if p.has[upstreamApp] && w.topic == mainTopic {
		record.Topic = p.topic(rawTopic)
	}
	if p.has[valueTimes] && w.topic != tableTopic {
		w.At, p.sent = w.at, max(p.sent, w.at+p.data.Int64N(maxSendDelay))
		record.Timestamp = time.UnixMilli(p.sent)
	}
	if !w.deletes {
		record.Value, _ = json.Marshal(w.item) //nolint:errchkjson // it has only numbers and strings
	}
	sender := p.client
	if inTransaction {
		sender = p.transactional
	}
	if inTransaction && p.aborts {
		record.Timestamp = record.Timestamp.Add(time.Duration(p.data.IntN(2)) * time.Minute) // it must not move time
	} else {
		p.committed = append(p.committed, w)
	}
	if sender != p.sender {
		p.flush()
	}
	if p.batch, p.sender = append(p.batch, record), sender; p.live {
		p.flush()
	}
}

func (p *producers) flush() {
	if len(p.batch) > 0 {
		p.must(kafka.Produce(p.t.Context(), p.sender, p.batch...))
	}
	p.batch = nil
}

func (p *producers) endTransaction() {
	if p.flush(); p.open {
		p.must(p.transactional.EndTransaction(p.t.Context(), kgo.TransactionEndTry(!p.aborts)))
		p.world.Count(fmt.Sprint("transactions, aborted: ", p.aborts), 1)
	}
	p.open = false
}

// joinsTransaction begins or ends a transaction now and then, and reports whether the next record belongs to one.
func (p *producers) joinsTransaction(topic string) bool {
	switch {
	case !p.has[transactions] || topic == tableTopic && p.has[compaction]: // a marker's timestamp would decide when segments roll
		return false
	case p.open && p.data.IntN(10) == 0:
		p.endTransaction()
	case !p.open && p.data.IntN(15) == 0:
		p.must(p.transactional.BeginTransaction())
		p.open, p.aborts = true, p.data.IntN(3) == 0
	}
	return p.open && p.data.IntN(2) == 0
}

// anyRecord returns a record without a timestamp. It often has the key of the one before, as an order follows its customer.
func (p *producers) anyRecord(before written) written {
	topic, key := mainTopic, firstKey+p.data.IntN(keyCount)
	if p.data.IntN(3) > 0 {
		topic = p.topics[p.data.IntN(len(p.topics))]
	}
	if p.has[skew] && p.data.IntN(10) < 7 {
		key = firstKey
	} else if before.key != 0 && topic != before.topic && p.data.IntN(2) == 0 {
		key = before.key
	}
	w := p.newRecord(topic, key, 0)
	w.deletes = topic == tableTopic && p.data.IntN(8) == 0
	return w
}

// anyLateness returns how far a record is out of order: mostly within a window, and at times beyond each grace period.
func (p *producers) anyLateness() int64 {
	limit := []int64{shortGrace, windowLength, windowLength, 2 * finalGrace, 2 * updatesGrace}[p.data.IntN(5)]
	return (1 + p.data.Int64N(limit/p.step)) * p.step
}

// writeBacklog writes old records. Its last transaction may stay open.
func (p *producers) writeBacklog(n int) {
	p.clock -= p.clock % windowLength
	for key := firstKey; p.has[compaction] && key < firstKey+keyCount; key++ { // so every version that is left has replaced an older one
		p.put(p.newRecord(tableTopic, key, p.clock-3*updatesGrace), false)
	}
	var w written
	for range n {
		if !p.has[ties] || p.data.IntN(3) == 0 {
			p.clock += (1 + p.data.Int64N(100/p.step)) * p.step
		}
		w = p.anyRecord(w)
		if w.at = p.clock; p.has[skew] { // and some partitions are written later than others
			w.at -= int64(w.partition) * windowLength
		}
		if p.has[disorder] && p.data.IntN(6) == 0 {
			w.at -= p.anyLateness()
		}
		p.put(w, p.joinsTransaction(w.topic))
	}
	p.flush()
}

// writeLive writes records so that none is overtaken: each is acknowledged before the next is sent, and has a higher position.
func (p *producers) writeLive(n int) {
	p.live = true
	var last written // the committed record with the highest position
	for range n {
		if p.data.IntN(4) == 0 {
			p.sleep(p.upTo(300 * time.Millisecond))
		}
		w := p.anyRecord(last)
		if p.has[disorder] && last.key != 0 && p.data.IntN(6) == 0 { // it has the order time of the one before it in its partition
			w = p.newRecord(last.topic, last.key, last.at-p.anyLateness())
			w.partition = last.partition
			p.put(w, false)
			continue
		}
		inTransaction := p.joinsTransaction(w.topic)
		w.at = p.awaitTime(p.clock + 1)
		if p.has[ties] && last.key != 0 && compareSources(last, w) <= 0 && p.data.IntN(4) > 0 {
			w.at = last.at
		}
		if p.put(w, inTransaction); !inTransaction || !p.aborts {
			last, p.clock = w, w.at
		}
	}
}

// awaitTime returns the wall clock's time as a timestamp, once that is at least earliest.
func (p *producers) awaitTime(earliest int64) int64 {
	p.sleep(time.Until(time.UnixMilli((earliest + p.step - 1) / p.step * p.step)))
	return time.Now().UnixMilli() / p.step * p.step
}

// writeEnd moves time on in every partition, with keys that no other record of the input has.
func (p *producers) writeEnd(at int64) { p.writeEndOf(p.topics, at) }

func (p *producers) writeEndOf(topics []string, at int64) {
	var ends []written
	for _, topic := range topics {
		for key := 50; key < 100; key++ {
			if w := p.newRecord(topic, key, at); !slices.ContainsFunc(ends, func(e written) bool { return compareSources(e, w) == 0 }) {
				ends = append(ends, w)
			}
		}
	}
	if slices.SortFunc(ends, compareSources); len(ends) != len(topics)*int(p.partitions) {
		p.fail("the last keys miss a partition")
	}
	for _, w := range ends {
		if w.partition == 0 || !p.has[quietPartition] {
			p.put(w, false)
		}
	}
	p.flush()
}

// awaitCompaction waits until the table has only the last version of each key, and removes the others from the committed records.
func (p *producers) awaitCompaction() {
	all := slices.Clone(p.committed)
	p.committed = nil
	for i, w := range all {
		replaces := func(later written) bool { return later.key == w.key && compareSources(later, w) == 0 }
		if w.topic != tableTopic || !slices.ContainsFunc(all[i+1:], replaces) {
			p.committed = append(p.committed, w)
		}
	}
	ctx, topic := p.t.Context(), p.topic(tableTopic)
	ends, err := kafka.Check(p.admin.ListEndOffsets(ctx, topic))
	p.must(err)
	want := len(newModel(p.committed, true).topics[tableTopic])
	p.await(func() string {
		pause(2 * time.Second)
		left := 0
		for n, end := range ends[topic] {
			p.must(kafka.ReadPartition(ctx, kafka.Cluster{Brokers: p.world.Brokers, Dial: p.link.Dial}, topic, n, 0, end.Offset, func(*kgo.Record) { left++ }))
		}
		if left != want {
			return fmt.Sprintf("never-compacted: %s has %d records, want %d", topic, left, want)
		}
		return ""
	})
}
