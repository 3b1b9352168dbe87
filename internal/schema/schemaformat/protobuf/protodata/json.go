package protodata

import (
	"encoding/json"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/structpb"
)

// jsonName is Debezium's name for a string that holds JSON.
const jsonName = "io.debezium.data.Json"

// jsonGetter returns the getter for the messages of struct.proto, or nil. They are recursive, so they are read as JSON.
func jsonGetter(m protoreflect.MessageDescriptor) getter {
	switch m.FullName() {
	case "google.protobuf.Struct":
		return asJSON((*structpb.Struct).AsMap)
	case "google.protobuf.ListValue":
		return asJSON((*structpb.ListValue).AsSlice)
	case "google.protobuf.Value":
		return asJSON((*structpb.Value).AsInterface)
	}
	return nil
}

// asJSON goes through the generated type, because a reference may replace the built-in file with one of other fields.
func asJSON[M proto.Message, V any](plain func(M) V) getter {
	return func(m protoreflect.Message) (any, error) {
		b, err := proto.Marshal(m.Interface())
		if err != nil {
			return nil, err
		}
		var known M
		known, _ = known.ProtoReflect().New().Interface().(M)
		if err := proto.Unmarshal(b, known); err != nil {
			return nil, err
		}
		text, err := json.Marshal(plain(known))
		return string(text), err
	}
}
