package task

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka"
)

// If a topic cannot be added to the transaction, the client fails the records of all topics with that error.
func TestMissingACLIsBlamedOnOffsetsOnlyIfNoRecordHasFailed(t *testing.T) {
	const records, offsets = 2, 100 // so many offsets that a map is unlikely to begin with a record
	rejected := kafka.RejectedError{}
	for i := range offsets {
		rejected[records+i] = fmt.Errorf("topic offsets: %w", kerr.TopicAuthorizationFailed)
	}
	if _, err := rejections(rejected, 0, records); !errors.Is(err, kerr.TopicAuthorizationFailed) || !strings.HasPrefix(err.Error(), "store the offsets") {
		t.Errorf("only offsets have failed: got %v", err)
	}
	rejected[1] = fmt.Errorf("topic rows: %w", kerr.TopicAuthorizationFailed)
	if _, err := rejections(rejected, 0, records); err == nil || !strings.HasPrefix(err.Error(), "topic rows") || !strings.Contains(err.Error(), "ACL Write") {
		t.Errorf("a record has failed too: got %v", err)
	}
}

func TestSourceRecordWithATimestampOutOfRangeFails(t *testing.T) {
	var s Source
	r := &kgo.Record{Topic: "t", Timestamp: time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)}
	if failed := s.check(t.Context(), r, 1000, time.Now()); failed == nil || !errors.Is(failed.err, kerr.InvalidTimestamp) {
		t.Errorf("got %+v", failed)
	}
	if failed := s.check(t.Context(), &kgo.Record{Topic: "t"}, 1000, time.Now()); failed != nil {
		t.Errorf("a record without a timestamp: %+v", failed)
	}
}

func TestBatchStaysIntactWhileTheNextIsEncoded(t *testing.T) {
	producer, err := kafka.OpenTxnProducer(t.Context(), kafka.Cluster{Brokers: newDLQCluster(t).ListenAddrs()}, "source", time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	s := &Source{Pipeline: jsonPipeline(t), Policy: Policy{Counts: &Counts{}}, producer: producer, knownTopics: map[string]bool{"out": true}}
	show := func(r *kgo.Record) string { return fmt.Sprintf("%s %s %s", r.Key, r.Value, r.Headers) }
	encode := func(n int, behind bool) *kgo.Record {
		v := plugin.Value{Data: strconv.Itoa(n)}
		r := &plugin.Record{Topic: "out", Key: v, Value: v, Headers: []plugin.Header{{Name: "h", Value: v}}}
		return s.encodeBatch(t.Context(), plugin.Batch{Records: []*plugin.Record{r}, Behind: behind}, nil).Records[0]
	}
	last := encode(0, true)
	for n := 1; n < 10; n++ {
		want := show(last)
		next := encode(n, n != 6)
		if got := show(last); got != want {
			t.Errorf("batch %d has changed from %s to %s", n-1, want, got)
		}
		last = next
	}
	isSimilar := s.similarTo(last, kerr.InvalidRecord)
	for n := range 4 {
		if r := encode(n, true); isSimilar(r) {
			t.Errorf("%s counts as the rejected record", show(r))
		}
	}
	if !isSimilar(encode(9, true)) {
		t.Error("the rejected record is not recognized")
	}
}
