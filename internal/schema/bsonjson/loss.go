package bsonjson

import (
	"bytes"
	"unicode/utf8"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"
)

// Loss describes a value of a document that is not read back from its JSON, or returns "". text is that JSON. Searching its bytes and
// the document's spares most documents the walk through their fields.
func Loss(document, text []byte) string {
	if !hasDollarWord(document) && !bytes.Contains(text, []byte("\uFFFD")) {
		return ""
	}
	return findLoss(document)
}

// hasDollarWord reports whether data has a dollar sign before two lowercase letters, as the names of all wrappers do.
func hasDollarWord(data []byte) bool {
	for {
		_, after, found := bytes.Cut(data, []byte("$"))
		if data = after; !found || len(data) < 2 {
			return false
		}
		if data[0]-'a' < 26 && data[1]-'a' < 26 {
			return true
		}
	}
}

func findLoss(document []byte) (loss string) {
	for name, v := range Elements(document) {
		switch {
		case !utf8.Valid(name) || v.Type == bsoncore.TypeString && !utf8.Valid(Text(v)):
			return "a string that is not valid UTF-8, whose bytes JSON replaces"
		case v.Type == bsoncore.TypeEmbeddedDocument && looksWrapped(v):
			return `a stored object such as {"$date": 1}, which JSON cannot tell from a value of that type`
		case v.Type == bsoncore.TypeEmbeddedDocument || v.Type == bsoncore.TypeArray:
			if loss = findLoss(v.Data); loss != "" {
				return loss
			}
		}
	}
	return ""
}

// looksWrapped reports whether a stored object is read back as another type. A DBRef, which is common, never is.
func looksWrapped(v bsoncore.Value) bool {
	const firstName = 5 // after the length and a type
	if len(v.Data) <= firstName || v.Data[firstName] != '$' || bytes.HasPrefix(v.Data[firstName:], []byte("$ref\x00")) {
		return false
	}
	read, err := ParseValue(Legacy.AppendValue(nil, v))
	return err != nil || read.Type != v.Type
}
