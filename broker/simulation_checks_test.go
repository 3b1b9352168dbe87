package broker_test

import (
	"context"
	"os"
	"runtime/pprof"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/history"
)

// calm is how long a cluster may take, once all faults are over, for what was begun.
const calm = time.Minute

// finish ends the clients, once they have done what they were at, and holds the cluster to everything that was promised. It stops
// at the first check that fails, because the later ones would mostly wait for their timeouts.
func (l *load) finish() {
	l.t.Helper()
	defer l.others.all.Wait()
	defer l.senders.all.Wait()
	defer l.giveUp()
	for _, check := range []func(){
		l.endRetention,
		func() { l.end(&l.senders, "who send") },
		func() { l.awaitInSync() },
		l.checkShortLived,
		l.checkHistory,
		l.checkWorn,
		l.compareReplicas,
		l.checkDirectories,
	} {
		if l.t.Failed() {
			return
		}
		check()
	}
}

// checkHistory compares the source and its copy with what clients were told.
func (l *load) checkHistory() {
	l.t.Helper()
	log := l.readAll(l.ctx, source)
	if log != nil {
		l.report(l.history.Check(log))
	}
	if l.t.Failed() {
		return
	}
	l.awaitGroup(l.ctx, log)
	l.end(&l.others, "who read")
	l.report(history.Copied(log, l.readAll(l.ctx, copied, "__consumer_offsets")))
	if l.history.Acknowledged() == 0 {
		l.t.Error("nothing was acknowledged")
	}
	l.t.Logf("%d records were acknowledged, %d are there", l.history.Acknowledged(), len(log))
}

func (l *load) report(anomalies []string) {
	l.t.Helper()
	for _, a := range anomalies {
		l.t.Error(a)
	}
}

// end tells clients to stop, and waits for them.
func (l *load) end(c *crew, who string) {
	l.t.Helper()
	c.stop()
	over := make(chan struct{})
	go func() { c.all.Wait(); close(over) }()
	select {
	case <-over:
	case <-time.After(calm):
		l.t.Errorf("stuck: clients %s do not end", who)
		_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 1) // it shows what they wait for, and the seed may not fail again
		l.giveUp()
		<-over
	}
}

// awaitGroup waits until the group has copied everything.
func (l *load) awaitGroup(ctx context.Context, log map[history.Place]history.Value) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, calm)
	defer cancel()
	c := l.client()
	defer c.Close()
	ends := map[int32]int64{}
	for at := range log {
		ends[at.Partition] = max(ends[at.Partition], at.Offset+1)
	}
	for {
		behind := len(ends)
		for _, at := range l.offsets(ctx, c) {
			if at.Offset >= ends[at.Partition] && ends[at.Partition] > 0 {
				behind--
			}
		}
		switch {
		case behind == 0:
			return
		case ctx.Err() != nil:
			l.t.Errorf("stuck: the group does not go on: %d partitions are not copied", behind)
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// readAll reads what is committed of a topic from its start to its end. No transaction may hold that up for ever, nor one on the
// other topics.
func (l *load) readAll(ctx context.Context, topic string, others ...string) map[history.Place]history.Value {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, calm)
	defer cancel()
	c := l.reader(topic, kgo.KeepControlRecords()) // a partition may end with a marker
	defer c.Close()
	ends := stableEnds(ctx, c, append(others, topic))
	if ends == nil {
		l.t.Errorf("open-transaction: the last stable offset of %s does not reach the high watermark", topic)
		return nil
	}
	log := map[history.Place]history.Value{}
	for left := ends[topic]; len(left) > 0; {
		fetches := c.PollFetches(ctx)
		if ctx.Err() != nil {
			l.t.Errorf("unreadable: %d partitions of %s cannot be read to their end: %v", len(left), topic, fetches.Errors())
			return log
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				log[placeOf(r)] = l.valueOf(r)
			}
			if r.Offset+1 >= left[r.Partition].Offset {
				delete(left, r.Partition)
			}
		})
	}
	return log
}

// stableEnds returns where topics end once no transaction is open, or nil when ctx ends before. Empty partitions are left out.
func stableEnds(ctx context.Context, c *kgo.Client, topics []string) kadm.ListedOffsets {
	admin := kadm.NewClient(c)
	for ctx.Err() == nil {
		stable, err := admin.ListCommittedOffsets(ctx, topics...)
		ends, err2 := admin.ListEndOffsets(ctx, topics...)
		same := err == nil && err2 == nil && stable.Error() == nil && ends.Error() == nil
		ends.Each(func(end kadm.ListedOffset) {
			s, _ := stable.Lookup(end.Topic, end.Partition)
			same = same && s.Offset == end.Offset
		})
		if same {
			ends.Each(func(end kadm.ListedOffset) {
				if end.Offset == 0 {
					delete(ends[end.Topic], end.Partition)
				}
			})
			return ends
		}
		time.Sleep(200 * time.Millisecond)
	}
	return nil
}
