//go:build integration

package deploytest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/streams"
)

// putTimed writes records of the form key=N@M, whose value has the time N and whose timestamp is M, as in [cluster.putHistory]. Without M, the
// timestamp is in 1970.
func (c *cluster) putTimed(topic, records string) {
	c.t.Helper()
	for word := range strings.FieldsSeq(records) {
		record, timestamp, given := strings.Cut(word, "@")
		if given {
			c.putAt(timeOf(timestamp).Add(-time.Millisecond), topic, record)
		} else {
			c.putAt(time.UnixMilli(1), topic, record)
		}
	}
}

func keepWindowsOpen(config *streams.Config) { config.KeepWindowsOpen = true }

// closingHours emits the count of each key for windows of an hour from the start of the history.
func closingHours(repartitions bool) func(*streams.Builder) {
	return func(b *streams.Builder) {
		in := streams.From(b, "in", text, text, streams.TimestampFromValue(timeOf))
		if repartitions {
			in = in.Repartition()
		}
		hours := streams.Tumbling(time.Hour).Offset(time.Duration(historyStart.UnixMilli()) * time.Millisecond)
		counts := streams.GroupByKey(in).WindowedBy(hours).EmitStrategy(streams.OnWindowClose).Count().ToStream()
		streams.Map(counts, func(w streams.Windowed[string], n int64) (string, string) {
			return fmt.Sprint(w.Key, (w.Start-historyStart.UnixMilli())/time.Hour.Milliseconds()), fmt.Sprint(n)
		}).To("out", text, text)
	}
}

func TestTimeFromAValueIsCappedByItsTimestamp(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ records, want string }{
		"one fast clock":           {"a=1@1 f=130@1 a=2@2 f=131@2 a=3@3 a=190@190", "a0=3 f2=2"},
		"the first record is fast": {"f=130@1 a=2@2 a=3@3 a=190@190", "a0=2 f2=1"},
		"the others are delayed":   {"a=1@70 f=130@71 a=3@72 a=190@200", "a0=2 f2=1"},
		"all are ahead":            {"a=10@1 a=70@2 late=11@3 a=130@4", "a0=1 a1=1"},
		"one timestamp for all":    {"a=1@1 a=70@1 a=130@1", "a0=1 a1=1"},
		"no timestamps":            {"a=1 a=70 late=2 a=130", "a0=1 a1=1"},
	} {
		for _, repartitions := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ", repartitions), func(t *testing.T) {
				t.Parallel()
				c := newCluster(t)
				c.putTimed("in", tc.records)
				c.run(closingHours(repartitions), keepWindowsOpen)
				c.wantOutput(tc.want)
			})
		}
	}
}

// Neither may a fast row hold back the later ones, nor a fast record let the records after it meet rows from their future.
func TestTimeFromAValueIsCappedInTheOrder(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.create("events")
	c.putTimed("in", "a=1@1 f=200@2 a=10@10 a=30@30")
	c.putTimed("events", "a=5@5 a=15@15 a=100@16 a=20@20 a=40@40")
	c.run(func(b *streams.Builder) {
		rows := streams.TableFrom(b, "in", text, text, streams.TimestampFromValue(timeOf))
		events := streams.From(b, "events", text, text, streams.TimestampFromValue(timeOf)).Repartition()
		streams.JoinTable(events, rows, func(_, event, row string) string { return event + ":" + row }).To("out", text, text)
	})
	c.wantOutput("a=5:1 a=15:10 a=100:10 a=20:10 a=40:30")
}

func TestTimeFromAValueIsCappedForATTL(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.putTimed("in", "a=1@1 f=200@2 b=3@3")
	c.run(func(b *streams.Builder) {
		streams.TableFrom(b, "in", text, text, streams.TimestampFromValue(timeOf), streams.Store("rows"), streams.NoCache(), streams.TTL(time.Hour)).
			ToStream().To("out", text, text)
	}, keepWindowsOpen)
	c.wantOutput("a=1 f=200 b=3")
}
