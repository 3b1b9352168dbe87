package consumer

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

// A retry preserves delay headers that the record already had, from an earlier delay or from its producer. They must
// not affect how the retry is routed.
func TestRetriesPreserveDelayHeaders(t *testing.T) {
	first := &Record{Topic: "in", Partition: 1, Offset: 7, Timestamp: time.UnixMilli(5), Value: []byte("v")}
	for _, name := range []string{
		"mine", delayformat.HeaderDue, delayformat.HeaderLate, delayformat.HeaderOrigin, delayformat.HeaderID, delayformat.HeaderTopic,
		delayformat.HeaderPartition, delayformat.HeaderOp, delayformat.EscapeHeader(delayformat.HeaderDue),
	} {
		first.Headers = append(first.Headers, kgo.RecordHeader{Key: name, Value: []byte("1")})
	}
	current := first
	for attempt := 1; attempt < 4; attempt++ {
		sent := retryRecord("group.retry", &flow.Item{
			Record: current, History: &flow.History{Failures: attempt, FirstFailed: time.UnixMilli(9)},
		}, time.Minute, 0)
		var h delayformat.Headers
		redelivered := &Record{Topic: "group.retry", Value: sent.Value} // as the delay service forwards it
		redelivered.Headers = slices.DeleteFunc(slices.Clone(sent.Headers), func(one kgo.RecordHeader) bool { return h.Add(one.Key, one.Value) })
		redelivered.Headers = append(redelivered.Headers, kgo.RecordHeader{Key: delayformat.HeaderDue, Value: []byte("60000")})
		if want, err := h.Read(delayformat.Tier{}, 0); err != nil || want.Topic != "group.retry" || want.ID != "" || want.Partition != -1 {
			t.Fatalf("the delay request is %+v, %v", want, err)
		}
		var history *flow.History
		if current, history = unwrap(redelivered); history == nil || history.Failures != attempt ||
			!reflect.DeepEqual(current.Headers, first.Headers) {
			t.Fatalf("after attempt %d it has the headers %v", attempt, current.Headers)
		}
	}
}
