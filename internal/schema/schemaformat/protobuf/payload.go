package protobuf

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/weirstream/weir/internal/schema/schemaformat"
)

// MaxDataDepth limits the nesting of messages in a record, as Protobuf's Java and C++ libraries do.
const MaxDataDepth = 100

var (
	errIndexes   = errors.New("the record has no valid message indexes: write it with a Protobuf serializer for a registry")
	errNoMessage = errors.New("the schema declares no message: use the schema that imports it")
)

// AppendIndexes appends the message indexes, which tell which message of its file a record holds.
func AppendIndexes(dst []byte, m protoreflect.MessageDescriptor) []byte {
	var path []int
	for d := protoreflect.Descriptor(m); d.Parent() != nil; d = d.Parent() {
		path = append(path, d.Index())
	}
	if len(path) == 1 && path[0] == 0 {
		return append(dst, 0)
	}
	dst = binary.AppendVarint(dst, int64(len(path)))
	for _, index := range slices.Backward(path) {
		dst = binary.AppendVarint(dst, int64(index))
	}
	return dst
}

// Message reads the message indexes at the start of a payload. It returns their message and the rest of the payload.
func (s *Schema) Message(payload []byte) (protoreflect.MessageDescriptor, []byte, error) {
	return s.message(payload, true)
}

// MessageFor is Message for a reader that expects a certain message. Writers differ in whether the indexes count the
// entries of maps, so either count may name it.
func (s *Schema) MessageFor(expected protoreflect.FullName, payload []byte) (protoreflect.MessageDescriptor, []byte, error) {
	m, body, err := s.Message(payload)
	if expected != "" && (err != nil || m.FullName() != expected) {
		if other, body, err := s.message(payload, false); err == nil && other.FullName() == expected {
			return other, body, nil
		}
	}
	return m, body, err
}

func (s *Schema) message(payload []byte, countEntries bool) (protoreflect.MessageDescriptor, []byte, error) {
	list := s.file.Messages()
	count, n := binary.Varint(payload)
	switch {
	case list.Len() == 0:
		return nil, nil, errNoMessage
	case n <= 0 || count < 0 || count > schemaformat.MaxDepth:
		return nil, nil, errIndexes
	}
	m, payload := list.Get(0), payload[n:]
	for range count {
		index, n := binary.Varint(payload)
		if n <= 0 {
			return nil, nil, errIndexes
		}
		if m = messageAt(list, index, countEntries); m == nil {
			return nil, nil, fmt.Errorf("the record has the message index %d, which its schema lacks: check the producer", index)
		}
		list, payload = m.Messages(), payload[n:]
	}
	return m, payload, nil
}

func messageAt(list protoreflect.MessageDescriptors, index int64, countEntries bool) protoreflect.MessageDescriptor {
	if index < 0 || index >= int64(list.Len()) {
		return nil
	}
	if m := list.Get(int(index)); countEntries && !m.IsMapEntry() {
		return m
	}
	// No record is a map entry, so the writer counted only the messages that the text declares.
	declared := slices.DeleteFunc(all(list), protoreflect.MessageDescriptor.IsMapEntry)
	if index >= int64(len(declared)) {
		return nil
	}
	return declared[index]
}

// Unmarshal decodes a payload that starts with its message indexes.
func (s *Schema) Unmarshal(payload []byte) (*dynamicpb.Message, error) {
	described, body, err := s.Message(payload)
	if err != nil {
		return nil, err
	}
	m := dynamicpb.NewMessage(described)
	if err := Decode(proto.UnmarshalOptions{Resolver: s.types(), RecursionLimit: MaxDataDepth}, body, m); err != nil {
		return nil, fmt.Errorf("the record is not a valid %s (it may be cut short, or of another schema): %w", described.FullName(), err)
	}
	return m, nil
}

// Decode is o.Unmarshal for bytes that may be malformed.
func Decode(o proto.UnmarshalOptions, body []byte, m proto.Message) error {
	return guarded(func() error { return o.Unmarshal(body, m) })
}

// guarded turns a panic into an error. The library panics if a map entry of a dynamic message repeats its key with another
// wire type.
func guarded(decode func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("malformed data: %v", cause)
		}
	}()
	return decode()
}

// Marshal appends the message indexes and the message. Equal messages give equal bytes, as keys need.
func Marshal(dst []byte, m proto.Message) ([]byte, error) {
	described := m.ProtoReflect().Descriptor()
	out, err := proto.MarshalOptions{Deterministic: true}.MarshalAppend(AppendIndexes(dst, described), m)
	if err != nil {
		return nil, fmt.Errorf("the value is not a valid %s: %w", described.FullName(), err)
	}
	return out, nil
}

// ToJSON appends a payload in Protobuf's JSON mapping, with the field names of the schema.
func (s *Schema) ToJSON(dst, payload []byte) ([]byte, error) {
	m, err := s.Unmarshal(payload)
	if err != nil {
		return nil, err
	}
	var text []byte
	err = guarded(func() (err error) { // it decodes the content of each Any
		text, err = protojson.MarshalOptions{Resolver: s.types(), EmitDefaultValues: true, UseProtoNames: true}.Marshal(m)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("the %s has no JSON form: %w", m.Descriptor().FullName(), err)
	}
	out := bytes.NewBuffer(dst)
	err = json.Compact(out, text) // protojson varies its white space on purpose
	return out.Bytes(), err
}

// FromJSON appends the payload of the main message for a JSON value.
func (s *Schema) FromJSON(dst, text []byte) ([]byte, error) {
	if s.main == nil {
		return nil, errNoMessage
	}
	m := dynamicpb.NewMessage(s.main)
	if err := (protojson.UnmarshalOptions{Resolver: s.types(), RecursionLimit: MaxDataDepth}).Unmarshal(text, m); err != nil {
		return nil, fmt.Errorf("the JSON does not fit message %s: %w", s.main.FullName(), err)
	}
	return Marshal(dst, m)
}
