package consumer

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/internal/delayformat"
)

// TestRetriesOfRecordsThatHaveWaited keep the headers that a record has from the delay queue, or that its producer gave it by
// mistake: they say nothing of the way that a retry takes.
func TestRetriesOfRecordsThatHaveWaited(t *testing.T) {
	first := &Record{Topic: "in", Partition: 1, Offset: 7, Timestamp: time.UnixMilli(5), Value: []byte("v")}
	for _, name := range []string{"mine", delayformat.HeaderDue, delayformat.HeaderLate, delayformat.HeaderOrigin, delayformat.HeaderID, delayformat.HeaderTopic, delayformat.HeaderPartition, delayformat.HeaderOp, delayformat.EscapeHeader(delayformat.HeaderDue)} {
		first.Headers = append(first.Headers, kgo.RecordHeader{Key: name, Value: []byte("1")})
	}
	now := first
	for try := 1; try < 4; try++ {
		sent := retryOf("group.retry", &flow.Item{Record: now, Past: &flow.Past{Failures: try, FirstFailed: time.UnixMilli(9)}}, time.Minute, 0)
		var h delayformat.Headers
		back := &Record{Topic: "group.retry", Value: sent.Value} // as the delay service sends it on
		back.Headers = slices.DeleteFunc(slices.Clone(sent.Headers), func(one kgo.RecordHeader) bool { return h.Add(one.Key, one.Value) })
		back.Headers = append(back.Headers, kgo.RecordHeader{Key: delayformat.HeaderDue, Value: []byte("60000")})
		if want, err := h.Read(delayformat.Tier{}, 0); err != nil || want.Topic != "group.retry" || want.ID != "" || want.Partition != -1 {
			t.Fatalf("the delay service is asked for %+v, %v", want, err)
		}
		var past *flow.Past
		if now, past = unwrap(back); past == nil || past.Failures != try || !reflect.DeepEqual(now.Headers, first.Headers) {
			t.Fatalf("after try %d it has the headers %v", try, now.Headers)
		}
	}
}
