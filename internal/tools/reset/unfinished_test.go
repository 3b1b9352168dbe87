//go:build integration

package reset_test

import (
	"errors"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/streams"
)

func keyOfPartition(partition int32) (key string) {
	for key = "a"; streams.KeyPartition([]byte(key), partitions) != partition; key += "a" {
	}
	return key
}

func TestUnreadRecordsCountByTheTimesInTheirValues(t *testing.T) {
	r := newRig(t)
	byValue := func(b *builder) {
		s := streams.From(b, "sales", text, number, streams.TimestampFromValue(func(hour int64) time.Time { return r.at(int(hour)) }))
		r.write(streams.GroupByKey(s).WindowedBy(days()).Count())
	}
	r.put("sales", keyOfPartition(0), 1, 1)
	r.put("sales", keyOfPartition(1), 60, 60)
	r.run(byValue)
	r.put("sales", keyOfPartition(0), 2, 61)
	r.reset(r.from(50), 0)
}

func TestWindowThatAQuietPartitionKeepsOpenIsRecomputed(t *testing.T) {
	r := newRig(t)
	quiet, busy := keyOfPartition(0), keyOfPartition(1)
	final := func(b *builder) {
		r.write(streams.GroupByKey(streams.From(b, "sales", text, number)).WindowedBy(days()).EmitStrategy(streams.OnWindowClose).Count())
	}
	r.put("sales", quiet, 1, 30)
	r.put("sales", busy, 1, 80)
	r.run(final)
	r.reset(r.from(75), 24)
	r.put("sales", quiet, 1, 81)
	r.run(final)
	r.want(quiet + "24:1")
}

func TestLateRecordDoesNotHideWhatHasExpiredBeforeIt(t *testing.T) {
	r := newRig(t)
	for _, hour := range []int{10, 25, 23, 26, 60} {
		r.put("sales", "tea", 1, hour)
	}
	r.run(r.daily(1))
	first := must(kafka.Check(r.admin.ListOffsetsAfterMilli(t.Context(), r.at(25).UnixMilli(), "sales"))).Offsets()
	o := first["sales"][streams.KeyPartition([]byte("tea"), partitions)]
	o.At++
	first.Add(o)
	must(kafka.Check(r.admin.DeleteRecords(t.Context(), first)))
	r.reset(fromStart(), 48)
}

func TestRecomputationThatHasNotCaughtUpIsRepeated(t *testing.T) {
	r := newRig(t)
	r.sell(0, 80)
	r.run(r.daily(1))
	r.expire(23)
	r.reset(fromStart(), 24)
	failing := func(b *builder) {
		r.write(sumIn(streams.ProcessFunc(sales(b, 3), func(c streams.Context[string, int64], in streams.Record[string, int64]) error {
			if r.hour(in.Timestamp) > 24 {
				return errors.New("a bug")
			}
			return c.Forward(in)
		}), days()))
	}
	if r.try(failing) == nil {
		t.Fatal("the version has not failed")
	}
	r.reset(r.from(75), 24)
	r.run(r.daily(2))
	r.want("salt0:24 tea0:24 tea24:48 tea48:48 tea72:16")
}

func TestRecordsBeforeTheTimeStopBeforeTheRepartitionOfOneBranch(t *testing.T) {
	r := newRig(t)
	version := func(n int64) func(*builder) {
		return func(b *builder) {
			s := sales(b, n)
			streams.GroupByKey(s).Count().ToStream().To("prices", text, number)
			s.Repartition(streams.ValueSerde(number)).To("out", text, number)
		}
	}
	r.put("sales", "old", 1, 1)
	r.put("sales", "new", 1, 50)
	r.run(version(1))
	r.reset(r.from(40), 40)
	r.run(version(2))
	r.want("new:2 old:1")
}

func TestTableWhoseRowsHaveExpiredStartsOver(t *testing.T) {
	r := newRig(t)
	rows := func(b *builder) {
		streams.TableFrom(b, "sales", text, number, streams.Store("rows")).ToStream().To("out", text, number)
	}
	r.put("sales", "old", 1, 1)
	r.sell(20, 22)
	r.run(rows)
	r.expire(10)
	o := fromStart()
	r.wantRefusal(o)
	o.StartOver = true
	r.reset(o, -1)
	r.run(rows)
	r.want("salt:1 tea:1")
}

func TestEmptyTopicWhoseOwnerIsUnknownStopsNoReset(t *testing.T) {
	r := newRig(t)
	r.sell(0, 2)
	r.run(total(1))
	r.reset(fromStart(), -1)
	config := map[string]*string{"message.timestamp.type": new("CreateTime")}
	must(kafka.Check(r.admin.CreateTopics(t.Context(), partitions, 1, config, "app-closed-store-changelog")))
	if p := r.plan(fromStart()); len(p.Undecided) > 0 {
		t.Errorf("the reset asks about %v", p.Undecided)
	}
}
