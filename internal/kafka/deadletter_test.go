package kafka

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
	"github.com/weirstream/weir/internal/testing/testkit"
)

func TestDeadLettersFitLimitAndNameTruncatedParts(t *testing.T) {
	t.Parallel()
	random, data := rand.New(rand.NewPCG(1, 2)), bytes.Repeat([]byte("x"), 1<<17)
	some := func() []byte { return data[:random.IntN(1<<random.IntN(18))] }
	for range testkit.Size(500, 3000) {
		r := &kgo.Record{Key: some(), Value: some(), Headers: []kgo.RecordHeader{{Key: "own", Value: some()}}}
		l := dlqheaders.DeadLetter{
			Origin: dlqheaders.Origin{Topic: "orders"}, Component: "copy", Error: dlqheaders.Error{Message: string(some())},
		}
		whole, limit := l, 512+len(some())
		out := DeadLetterWithin(&l, "letters", r, dlqheaders.Connect, limit)
		read, _, _ := dlqheaders.Read(Headers(out))
		var errs []error
		for part, intact := range map[dlqheaders.Parts]bool{
			dlqheaders.Key: len(out.Key) == len(r.Key), dlqheaders.Value: len(out.Value) == len(r.Value),
			dlqheaders.Headers: out.Headers[0].Key == "own",
		} {
			if intact == strings.Contains(string(read.Truncated), string(part)) {
				errs = append(errs, errors.New("Truncated is wrong about the "+string(part)))
			}
		}
		if Size(out) > limit || read.Origin.Topic != "orders" {
			errs = append(errs, errors.New("it is too large, or has no origin"))
		}
		if read.Truncated != "" && Size(DeadLetter(&whole, "letters", r, dlqheaders.Connect)) <= limit {
			errs = append(errs, errors.New("it would have fit"))
		}
		if err := errors.Join(errs...); err != nil {
			t.Fatalf("key %d, value %d, header %d, limit %d, size %d: %v", len(r.Key), len(r.Value), len(r.Headers[0].Value), limit, Size(out), err)
		}
	}
}
