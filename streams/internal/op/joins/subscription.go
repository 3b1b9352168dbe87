package joins

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
)

// instruction tells the right table how to handle a subscription. The values are those of Kafka Streams.
type instruction byte

const (
	unsubscribe           instruction = iota // send no response
	unsubscribeAndRespond                    // respond with a null row
	respondAlways                            // respond with the row, or with null if there is none
	respondIfPresent                         // respond only if the row exists
)

// Subscription is a left row's request for the right row that its foreign key refers to.
type Subscription struct {
	hash        hash128 // hash of the left row, unless it was deleted
	hasHash     bool
	instruction instruction
	key         op.Value
	partition   int32 // destination partition of the response
}

// Response carries the right row for a subscription, if the row exists.
type Response struct {
	hash      hash128
	hasHash   bool
	value     op.Value
	hasValue  bool
	partition int32 // destination partition; not serialized
}

//nolint:gochecknoglobals // constants
var (
	subscriptionType = untyped.TypeOf[Subscription]()
	responseType     = untyped.TypeOf[Response]()
)

func (s *Subscription) in(a *op.Arena) op.Value { return untyped.Set(a.New(subscriptionType), *s) }

func (r *Response) in(a *op.Arena) op.Value { return untyped.Set(a.New(responseType), *r) }

// Assign implements untyped.Composite.
func (s *Subscription) Assign(src op.Value) {
	other := untyped.Get[Subscription](src)
	other.key = untyped.Assign(s.key, other.key)
	*s = other
}

var errSubscription = errors.New("invalid foreign-key join message")

const (
	subscriptionVersion = 1
	responseVersion     = 0
	noHash              = 0x80
	hashLen             = 16
	partitionLen        = 4
)

func appendHash(dst []byte, version byte, h hash128, has bool, between ...byte) []byte {
	if !has {
		return append(append(dst, version|noHash), between...)
	}
	dst = append(append(dst, version), between...)
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(dst, h[0]), h[1])
}

// readHash decodes what appendHash wrote and returns the remaining bytes.
func readHash(b []byte, version byte, between int) (h hash128, has bool, rest []byte, err error) {
	if len(b) < 1+between || b[0]&^noHash != version {
		return h, false, nil, fmt.Errorf("%w: %d bytes, version %x", errSubscription, len(b), b[:min(1, len(b))])
	}
	rest = b[1+between:]
	if b[0]&noHash != 0 {
		return h, false, rest, nil
	}
	if len(rest) < hashLen {
		return h, false, nil, fmt.Errorf("%w: the hash is truncated", errSubscription)
	}
	h = hash128{binary.BigEndian.Uint64(rest), binary.BigEndian.Uint64(rest[8:])}
	return h, true, rest[hashLen:], nil
}

// SubscriptionSerde returns the serde for subscriptions, in the format of Kafka Streams: version (with bit 0x80 set if
// there is no hash), instruction, hash, key, partition.
func SubscriptionSerde(key *untyped.Serde) *untyped.Serde {
	return &untyped.Serde{Type: subscriptionType, Coder: subscriptionSerde{apart(key, "pk")}}
}

type subscriptionSerde struct{ key *untyped.Serde }

// Append implements untyped.Coder.
func (s subscriptionSerde) Append(dst []byte, topic string, value op.Value) ([]byte, error) {
	v := untyped.Get[Subscription](value)
	out, err := s.key.Append(appendHash(dst, subscriptionVersion, v.hash, v.hasHash, byte(v.instruction)), topic, v.key)
	if err != nil {
		return dst, err
	}
	return binary.BigEndian.AppendUint32(out, uint32(v.partition)), nil
}

// Decode implements untyped.Coder.
func (s subscriptionSerde) Decode(a *op.Arena, topic string, b []byte, _ func(string) []byte) (_ op.Value, err error) {
	var v Subscription
	var rest []byte
	if v.hash, v.hasHash, rest, err = readHash(b, subscriptionVersion, 1); err != nil {
		return v.in(a), err
	}
	v.instruction = instruction(b[1])
	if v.instruction > respondIfPresent || len(rest) < partitionLen {
		return op.Value{}, fmt.Errorf("%w: instruction %d, %d bytes of key and partition", errSubscription, b[1], len(rest))
	}
	n := len(rest) - partitionLen
	v.partition = int32(binary.BigEndian.Uint32(rest[n:]))
	v.key, err = s.key.Decode(a, topic, rest[:n], nil)
	return v.in(a), err
}

// ResponseSerde returns the serde for responses, in the format of Kafka Streams: version (with bit 0x80 set if there
// is no hash), hash, value. An empty value means null.
func ResponseSerde(value *untyped.Serde) *untyped.Serde {
	return &untyped.Serde{Type: responseType, Coder: responseSerde{value}}
}

type responseSerde struct{ value *untyped.Serde }

// Append implements untyped.Coder.
func (s responseSerde) Append(dst []byte, topic string, value op.Value) ([]byte, error) {
	v := untyped.Get[Response](value)
	out := appendHash(dst, responseVersion, v.hash, v.hasHash)
	if !v.hasValue {
		return out, nil
	}
	out, err := s.value.Append(out, topic, v.value)
	if err != nil {
		return dst, err
	}
	return out, nil
}

// Decode implements untyped.Coder.
func (s responseSerde) Decode(a *op.Arena, topic string, b []byte, _ func(string) []byte) (_ op.Value, err error) {
	var v Response
	var rest []byte
	if v.hash, v.hasHash, rest, err = readHash(b, responseVersion, 0); err != nil || len(rest) == 0 {
		return v.in(a), err
	}
	v.hasValue = true
	v.value, err = s.value.Decode(a, topic, rest, nil)
	return v.in(a), err
}
