package jsonschema

// droppedKeyword marks a property that records no longer have. Converters do not read it.
const droppedKeyword = "connect.dropped"

// KeepDropped returns a result of [FromConnect] with the properties that only an earlier version has. A closed object that loses a
// property is not backward compatible, since earlier records have it.
func KeepDropped(text, earlier string) (string, error) {
	now, err := new(documentReader).read(text)
	if err != nil {
		return "", err
	}
	before, err := new(documentReader).read(earlier)
	if err != nil {
		return "", err
	}
	keepDropped(now, before)
	return string(appendDocument(nil, now, false)), nil
}

func keepDropped(nowSchema, earlierSchema any) {
	now, earlier := withoutNull(nowSchema).child("properties"), withoutNull(earlierSchema).child("properties")
	if now == nil || earlier == nil {
		return
	}
	for _, name := range earlier.keys {
		if now.get(name) != nil {
			keepDropped(now.get(name), earlier.get(name))
		} else if property := earlier.child(name); property != nil {
			now.set(name, dropped(property, len(now.keys)))
		}
	}
}

// dropped marks a property. Confluent's converter does not know the mark, so the property also gets a free index, and allows null.
func dropped(property *object, index int) *object {
	if property.get("oneOf") == nil {
		property = newObject().set("oneOf", []any{newObject().set("type", "null"), property})
	}
	return property.set("connect.index", index).set(droppedKeyword, true)
}

// withoutNull returns a schema, or the branch of an optional one that is not null.
func withoutNull(schema any) *object {
	o, _ := schema.(*object)
	if branches, _ := o.get("oneOf").([]any); len(branches) == 2 {
		o, _ = branches[1].(*object)
	}
	return o
}
