package query

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/logcopy/committed"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/tools/query"
	"github.com/weirstream/weir/internal/tools/query/cell"
	"github.com/weirstream/weir/internal/tools/query/table"

	"github.com/weirstream/weir/conformance/rig"
)

// These tests change a topic after a query has fixed its ends, so they take the steps of a query one by one.

func TestLosses(t *testing.T) { testLosses(t, startSite(t, true)) }

// scan returns the values of a table. It calls change after the ends are fixed and a number of rows are read.
func (s *site) scan(t *testing.T, name string, after int, change func()) (values []string, err error) {
	o := query.Options{Client: s.client, Reader: &readable.Reader{}, Limits: query.Limits{Memory: 64 << 20, Disk: 1 << 30}}
	err = query.Within(t.Context(), o, func(string) bool { return false }, func(ctx context.Context, catalog *table.Catalog) error {
		opened, err := catalog.Open(ctx, name)
		must(t, err)
		must(t, catalog.FixEnds(ctx, []*table.Table{opened}, table.Ends{}))
		used, cells := make([]bool, table.FirstField), make([]cell.Cell, table.FirstField)
		if used[table.Value] = true; after == 0 {
			change()
		}
		scanner := opened.NewScanner(used, false)
		defer scanner.Close()
		rows := scanner.Scan(ctx, table.Everything())
		defer rows.Close()
		for {
			if _, err := rows.Next(cells); err != nil {
				return err
			}
			if values = append(values, cells[table.Value].String()); len(values) == after {
				change()
			}
		}
	})
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return values, err
}

// put writes records given as KEY=VALUE, each in its own batch.
func (s *site) put(t *testing.T, topic string, pairs ...string) {
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		must(t, s.client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte(key), Value: []byte(value)}).FirstErr())
	}
}

// compact waits until compaction has removed the record at an offset, and then stops it.
func (s *site) compact(t *testing.T, topic string, offset int64) {
	s.configure(t, topic, "min.compaction.lag.ms", "0")
	s.configure(t, topic, "segment.ms", "1")
	rig.Wait(t, "compaction", func() bool {
		s.put(t, topic, "filler=-")
		log, err := rig.ReadLog(t.Context(), s.client, topic, 0, false)
		for _, r := range log.Records {
			if r.Offset == offset {
				return false
			}
		}
		return err == nil // Kafka drops the connection if its cleaner replaces a segment that is being sent
	})
	s.configure(t, topic, "segment.ms", "604800000")
	rig.Wait(t, "the config", func() bool {
		configs, err := kadm.NewClient(s.client).DescribeTopicConfigs(t.Context(), topic)
		return err == nil && strings.Contains(string(marshal(configs)), `"segment.ms","Value":"604800000"`)
	})
}

func testLosses(t *testing.T, s *site) {
	create := func(t *testing.T, policy string) string {
		name := strings.ReplaceAll(t.Name(), "/", ".")
		rig.CreateTopic(t, s.client, name, 1, map[string]string{"cleanup.policy": policy, "min.cleanable.dirty.ratio": "0", "min.compaction.lag.ms": "86400000"})
		s.put(t, name, "a=a1", "b=b1", "a=a2")
		return name
	}
	t.Run("retention", func(t *testing.T) {
		name := create(t, "delete")
		_, err := s.scan(t, name, 0, func() {
			_, err := kafka.Check(kadm.NewClient(s.client).DeleteRecords(t.Context(), kadm.Offsets{name: {0: {Topic: name, At: 1}}}))
			must(t, err)
		})
		if !errors.Is(err, committed.ErrDeleted) {
			t.Error(err)
		}
	})
	t.Run("retention-before-a-lookup", func(t *testing.T) {
		name := create(t, "delete")
		_, err := kafka.Check(kadm.NewClient(s.client).DeleteRecords(t.Context(), kadm.Offsets{name: {0: {Topic: name, At: 1}}}))
		must(t, err)
		reader := committed.Reader{Client: s.client, Log: committed.Log{Partition: logcopy.Partition{Topic: name}, End: 3}}
		if from, err := reader.Seek(t.Context(), 0, 1); from != 0 || err != nil {
			t.Errorf("the deleted record is skipped: %d, %v", from, err)
		}
	})
	t.Run("later-writes", func(t *testing.T) {
		name := create(t, "compact")
		s.compact(t, name, 0)
		s.put(t, name, "filler=-")
		values, err := s.scan(t, "latest."+name, 0, func() {
			for i := range 8 { // more than a fetch
				s.put(t, name, fmt.Sprint("b=", i, noise(600_000)))
			}
		})
		if fmt.Sprint(values) != "[b1 a2 -]" || err != nil {
			t.Errorf("got %.99s, %v", values, err)
		}
	})
	t.Run("replaced-after-the-end", func(t *testing.T) {
		name := create(t, "compact")
		_, err := s.scan(t, "latest."+name, 0, func() {
			s.put(t, name, "b=b2")
			s.compact(t, name, 1)
		})
		if !errors.Is(err, committed.ErrCompacted) {
			t.Error(err)
		}
	})
	t.Run("compacted-while-read", func(t *testing.T) {
		name := create(t, "compact")
		for range 30 {
			s.put(t, name, "a="+noise(500_000))
		}
		s.configure(t, name, "segment.ms", "1")
		s.put(t, name, "filler=-", "filler=-")
		_, err := s.scan(t, name, 1, func() {
			s.configure(t, name, "min.compaction.lag.ms", "0")
			rig.Wait(t, "compaction", func() bool {
				log, err := rig.ReadLog(t.Context(), s.client, name, 0, false)
				return err == nil && len(log.Records) < 9
			})
		})
		if !errors.Is(err, committed.ErrCompacted) {
			t.Error(err)
		}
	})
	t.Run("committed-after-the-end", func(t *testing.T) {
		name := create(t, "delete")
		writer := rig.NewClient(t, []string{s.addr}, kgo.TransactionalID(name), kgo.TransactionTimeout(time.Minute))
		must(t, writer.BeginTransaction())
		must(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: name, Value: []byte("open")}).FirstErr())
		s.put(t, name, "c=behind")
		values, err := s.scan(t, name, 0, func() {
			must(t, writer.EndTransaction(t.Context(), kgo.TryCommit))
			(&topic{name: name}).settle(t, s, 0)
		})
		if fmt.Sprint(values) != "[a1 b1 a2 behind]" || err != nil {
			t.Errorf("got %s, %v", values, err)
		}
	})
}

// noise returns text that compresses badly.
func noise(size int) string {
	var text strings.Builder
	for text.Len() < size {
		text.WriteString(rand.Text())
	}
	return text.String()
}
