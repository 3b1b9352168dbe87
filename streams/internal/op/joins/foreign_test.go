package joins

import (
	"encoding/hex"
	"errors"
	"reflect"
	"testing"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// The vectors of this file were written by Kafka Streams 4.3.1.

func TestMurmur3MatchesKafkaStreams(t *testing.T) {
	for text, want := range map[string][2]int64{
		"":                               {-7122613646888064702, -8341524471658347240},
		"hello":                          {3512725192710940516, 6227047293690958278},
		"The quick brown fox jumps over": {-6445373246293940166, -2179140979403463130},
	} {
		if h := murmur3([]byte(text)); int64(h[0]) != want[0] || int64(h[1]) != want[1] {
			t.Errorf("%q: %d %d, want %v", text, int64(h[0]), int64(h[1]), want)
		}
	}
}

// checkRoundTrip checks that v encodes to the hex string want and decodes back.
func checkRoundTrip[T any](t *testing.T, s *untyped.Serde, v T, want string) {
	t.Helper()
	b, err := s.Append(nil, "t", boxed(v))
	if err != nil || hex.EncodeToString(b) != want {
		t.Errorf("%v: %x, want %s (%v)", v, b, want, err)
	}
	if back, err := s.Decode(new(op.Arena), "t", b, nil); err != nil || !reflect.DeepEqual(untyped.Get[T](back), v) {
		t.Errorf("%s: %v, want %v (%v)", want, back, v, err)
	}
}

func TestMessageFormatMatchesKafkaStreams(t *testing.T) {
	checkRoundTrip(t, SubscriptionSerde(textSerde()),
		Subscription{hash: hash128{1, 2}, hasHash: true, instruction: respondAlways, key: boxed("p"), partition: 3},
		"0102000000000000000100000000000000027000000003")
	checkRoundTrip(t, SubscriptionSerde(textSerde()),
		Subscription{instruction: unsubscribeAndRespond, key: boxed("p"), partition: 3}, "81017000000003")
	checkRoundTrip(t, ResponseSerde(textSerde()),
		Response{hash: hash128{1, 2}, hasHash: true, value: boxed("val"), hasValue: true},
		"000000000000000001000000000000000276616c")
	checkRoundTrip(t, ResponseSerde(textSerde()), Response{}, "80")
}

func TestMalformedMessagesAreRejected(t *testing.T) {
	for _, text := range []string{"", "01", "0104", "0202", "0102000000", "81010000"} {
		b, _ := hex.DecodeString(text)
		if _, err := SubscriptionSerde(textSerde()).Decode(new(op.Arena), "t", b, nil); !errors.Is(err, errSubscription) {
			t.Errorf("subscription %s: %v", text, err)
		}
	}
	for _, text := range []string{"", "01", "0000"} {
		b, _ := hex.DecodeString(text)
		if _, err := ResponseSerde(textSerde()).Decode(new(op.Arena), "t", b, nil); !errors.Is(err, errSubscription) {
			t.Errorf("response %s: %v", text, err)
		}
	}
}
