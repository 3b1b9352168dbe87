package movein

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

// input writes the input of all applications, and computes the results that they must have.
type input struct {
	t         *testing.T
	rng       *rand.Rand
	accessLog string
	clock     time.Time // of the access log

	orders map[string]int // how often each id is committed: once
	words  map[string]int
	visits map[pageWindow][]string // the visitor of each view
}

type pageWindow struct{ Window, Page string }

func newInput(t *testing.T) *input {
	return &input{
		t: t, rng: rand.New(rand.NewPCG(1, 2)), accessLog: rig.WriteFile(t, "access.log", nil), clock: time.Now().UTC().Add(-time.Hour),
		orders: map[string]int{}, words: map[string]int{}, visits: map[pageWindow][]string{},
	}
}

const perTransaction = 500

// write adds lines to the access log, and four transactions to the topics. It aborts every second one, so the logs end with a gap.
func (in *input) write(c *rig.Cluster) {
	t := in.t
	t.Helper()
	producer := c.Client(t, kgo.TransactionalID("shop"))
	defer producer.Close()
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit, kgo.TryAbort} {
		var records []*kgo.Record
		for range perTransaction {
			id, first, second := strconv.Itoa(len(in.orders)), fmt.Sprint("a", in.rng.IntN(50)), fmt.Sprint("b", in.rng.IntN(500))
			if end == kgo.TryCommit {
				in.orders[id]++
				in.words[first]++
				in.words[second]++
			} else {
				id = strconv.Itoa(-1 - len(records))
			}
			row := `{"schema":{"type":"struct","fields":[{"field":"id","type":"int64"}]},"payload":{"id":` + id + `}}`
			records = append(records, &kgo.Record{Topic: "orders", Key: []byte(id), Value: []byte(row)},
				&kgo.Record{Topic: "lines", Key: []byte(id), Value: []byte(first + " " + second)})
		}
		check(t, producer.BeginTransaction())
		check(t, producer.ProduceSync(t.Context(), records...).FirstErr())
		check(t, producer.EndTransaction(t.Context(), end))
	}
	in.appendViews()
}

func (in *input) appendViews() {
	var text []byte
	for range 2 * perTransaction {
		in.clock = in.clock.Add(100 * time.Millisecond)
		visitor, page := fmt.Sprint("10.0.0.", in.rng.IntN(200)), fmt.Sprint("/page", in.rng.IntN(20))
		text = fmt.Appendf(text, "%s - - [%s] \"GET %s HTTP/1.1\" 200 1\n", visitor, in.clock.Format("02/Jan/2006:15:04:05 -0700"), page)
		for _, page := range []string{page, "*"} {
			key := pageWindow{in.clock.Truncate(time.Minute).Format(time.RFC3339), page}
			in.visits[key] = append(in.visits[key], visitor)
		}
	}
	f, err := os.OpenFile(in.accessLog, os.O_WRONLY|os.O_APPEND, 0)
	check(in.t, err)
	_, err = f.Write(text)
	check(in.t, err)
	check(in.t, f.Close())
}
