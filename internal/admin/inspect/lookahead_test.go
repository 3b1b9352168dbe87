package inspect_test

import (
	"crypto/rand"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/admin/inspect"
	"github.com/weirstream/weir/internal/kafka"
)

func TestGroupThatIsDoneHasNoLag(t *testing.T) {
	t.Parallel()
	brokers, adm, _ := start(t)
	producer := newClient(t, brokers, kgo.TransactionalID("id"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	at := time.Now().Add(-time.Minute)
	write := func() {
		must(t, producer.BeginTransaction())
		large := []byte(strings.Repeat(rand.Text(), 1000)) // larger than the first fetch
		must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: large, Timestamp: at},
			&kgo.Record{Topic: "t", Partition: 1, Value: large, Timestamp: at}).FirstErr())
	}
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 3, -1)
	offsets.AddOffset("t", 1, 0, -1)
	must(t, kafka.ResetOffsets(t.Context(), adm, "g", offsets))
	check := func(when string, lag, nextMs int64) {
		t.Helper()
		groups, err := inspect.DescribeGroups(t.Context(), producer, "g")
		must(t, err)
		for _, p := range groups[0].Lag {
			if p.Lag != lag || p.NextMs != nextMs || groups[0].TotalLag != 2*lag {
				t.Errorf("%s: got %+v, want a lag of %d and a record of %d", when, p, lag, nextMs)
			}
		}
	}
	end := func(how kgo.TransactionEndTry) {
		must(t, producer.EndTransaction(t.Context(), how))
		for { // until the markers are written
			described, err := inspect.DescribeTransactions(t.Context(), adm, "id")
			if must(t, err); strings.HasPrefix(described[0].State, "Complete") {
				return
			}
		}
	}
	write()
	check("in an open transaction", 1, 0)
	end(kgo.TryAbort)
	check("after an abort", 0, 0)
	write()
	end(true)
	check("after a commit", 4, at.UnixMilli())
	offsets.AddOffset("t", 0, 6, -1)
	offsets.AddOffset("t", 1, 3, -1)
	must(t, kafka.ResetOffsets(t.Context(), adm, "g", offsets))
	check("before the marker", 0, 0)
}
