package metadata

import (
	"reflect"
	"strings"
	"testing"
)

// See sortedMap for what a generic type with methods would cost.
func TestImageHasNoGenericTypeWithMethods(t *testing.T) {
	seen := map[reflect.Type]bool{}
	var visit func(path string, typ reflect.Type)
	visit = func(path string, typ reflect.Type) {
		if seen[typ] {
			return
		}
		seen[typ] = true
		if strings.Contains(typ.Name(), "[") && reflect.PointerTo(typ).NumMethod() > 0 {
			t.Errorf("%s is a %s; use an interface such as sortedMap", path, typ)
		}
		switch typ.Kind() { //nolint:exhaustive // the other kinds contain no types
		case reflect.Struct:
			for field := range typ.Fields() {
				visit(path+"."+field.Name, field.Type)
			}
		case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
			visit(path, typ.Elem())
		}
	}
	visit("Image", reflect.TypeFor[Image]())
}

func TestTopicLookupsDoNotAllocate(t *testing.T) {
	img, name := Empty().edit(), []byte("orders")
	topic := &Topic{Name: string(name), ID: ID{1}}
	img.put(topic)
	allocations := testing.AllocsPerRun(10, func() {
		byName, _ := img.Topic(string(name))
		if byID, _ := img.TopicByID(topic.ID); byName != topic || byID != topic {
			t.Errorf("found %v and %v", byName, byID)
		}
	})
	if allocations != 0 {
		t.Errorf("%v allocations", allocations)
	}
}
