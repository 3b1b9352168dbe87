package aggregate

import (
	"encoding/hex"
	"errors"
	"reflect"
	"testing"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/serde"
)

// TestSwapFormatMatchesKafkaStreams compares with the bytes that Kafka Streams 4.3.1 writes.
func TestSwapFormatMatchesKafkaStreams(t *testing.T) {
	s := SwapSerde(untyped.SerdeOf(serde.String()))
	values := new(op.Arena)
	for want, v := range map[string]Swap{
		"6e01":     {New: text("n"), HasNew: true},
		"6f00":     {Old: text("o"), HasOld: true},
		"026e6f02": {New: text("n"), HasNew: true, Old: text("o"), HasOld: true},
	} {
		b, err := s.Append(nil, "t", v.In(values))
		if err != nil || hex.EncodeToString(b) != want {
			t.Errorf("%v: %x, want %s (%v)", v, b, want, err)
		}
		if back, err := s.Decode(values, "t", b, nil); err != nil || !reflect.DeepEqual(SwapOf(back), v) {
			t.Errorf("%s: %v, want %v (%v)", want, back, v, err)
		}
	}
}

func TestMalformedSwapsAreRejected(t *testing.T) {
	for _, text := range []string{"", "6e03", "0102", "ff02", "056e02"} {
		b, _ := hex.DecodeString(text)
		if _, err := SwapSerde(untyped.SerdeOf(serde.String())).Decode(new(op.Arena), "t", b, nil); !errors.Is(err, errSwap) {
			t.Errorf("swap %s: %v", text, err)
		}
	}
	if _, err := SwapSerde(untyped.SerdeOf(serde.String())).Append(nil, "t", op.Value{}); !errors.Is(err, errSwap) {
		t.Error(err)
	}
}

func text(s string) op.Value { return untyped.Set(untyped.TypeOf[string]().New(), s) }
