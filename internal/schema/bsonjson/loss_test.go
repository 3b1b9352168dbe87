package bsonjson

import (
	"bytes"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"
)

func TestLossFindsWhatIsNotReadBack(t *testing.T) {
	for _, value := range []any{
		"$date", "caf\xe9", "\uFFFD", int64(5), bson.DateTime(1), []byte("$oid\xff"),
		bson.M{},
		bson.M{"\xff": 1},
		bson.M{"$numberLong": "5"},
		bson.M{"$numberLong": "five"},
		bson.A{bson.M{"a": bson.M{"$date": 1}}},
		bson.M{"$gt": 1},
		bson.D{{Key: "$ref", Value: "orders"}, {Key: "$id", Value: 1}},
		bson.D{{Key: "$regex", Value: "a"}, {Key: "$options", Value: "i"}},
	} {
		document, err := bson.Marshal(bson.M{"v": value})
		if err != nil {
			t.Fatal(err)
		}
		for _, format := range []Format{Legacy, Canonical} {
			text := format.AppendDocument(nil, document)
			read, err := ParseValue(text)
			if loss, kept := Loss(document, text), err == nil && bytes.Equal(read.Data, document); kept != (loss == "") {
				t.Errorf("%s: read back whole: %v, but the loss is %q", text, kept, loss)
			}
		}
	}
}
