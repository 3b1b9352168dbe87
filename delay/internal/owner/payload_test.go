package owner

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// kgoRecord has nil, empty and repeated fields, which Kafka distinguishes.
var kgoRecord = kgo.Record{Key: []byte{}, Headers: []kgo.RecordHeader{{Key: "a", Value: []byte("1")}, {Key: "", Value: nil}, {Key: "a", Value: []byte{}}}}

func TestPayload(t *testing.T) {
	for _, want := range []kgo.Record{{}, {Value: []byte("x")}, kgoRecord} {
		var got kgo.Record
		b := pack(nil, &want)
		if err := unpack(b, &got); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%+v became %+v, %v", want, got, err)
		}
		for cut := range b {
			if unpack(b[:cut], &kgo.Record{}) == nil {
				t.Errorf("a payload truncated to %d of %d bytes was accepted", cut, len(b))
			}
		}
	}
}
