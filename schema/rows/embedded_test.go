package rows_test

import (
	"reflect"
	"strings"
	"testing"

	"github.com/weirstream/weir/schema/rows"
)

type Audit struct {
	Author string
	*remark
}

type remark struct {
	Text  string
	Stars *int32
}

type review struct {
	ID int64
	*Audit
}

func TestEmbeddedPointersAreFlattened(t *testing.T) {
	t.Parallel()
	for payload, want := range map[string]review{
		`{"id":1,"author":"a","text":"t","stars":5}`:      {1, &Audit{"a", &remark{"t", new(int32(5))}}},
		`{"id":1,"author":"","text":null,"stars":null}`:   {1, &Audit{}},
		`{"id":1,"author":null,"text":null,"stars":null}`: {1, nil},
	} {
		written, err := rows.Serde[review]().Append(nil, "t", want)
		if err != nil || !strings.HasSuffix(string(written), payload+"}") {
			t.Errorf("wrote %s, %v; want %s", written, err, payload)
		}
		for _, text := range []string{payload, string(written)} {
			if got, err := decode[review](t, text); err != nil || !reflect.DeepEqual(got, want) {
				t.Errorf("%s: got %+v, %v", text, got, err)
			}
		}
	}
}

func TestEmbeddedStructWithATag(t *testing.T) {
	t.Parallel()
	type row struct {
		*remark `row:"note"`
		Audit   `row:",optional"`
	}
	want := row{remark: &remark{Text: "t"}}
	written, writeErr := rows.Serde[row]().Append(nil, "t", want)
	for _, text := range []string{`{"note":{"text":"t","stars":null}}`, string(written)} {
		if got, err := decode[row](t, text); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v, %v", text, got, writeErr, err)
		}
	}
	type Author struct{ Name string }
	if got, err := decode[struct{ *Author }](t, `"a"`); err != nil || got.Name != "a" {
		t.Errorf("a plain value: got %+v, %v", got, err)
	}
}

func TestEmbeddedPointerThatDoesNotFit(t *testing.T) {
	t.Parallel()
	for payload, want := range map[string]string{
		`{"id":1,"author":null,"text":"t","stars":null}`: "field Author (column author): the value is null",
		`{"id":1,"author":"a","text":null,"stars":1}`:    "field Text (column text): the value is null",
		`{"id":1,"author":"a"}`:                          "field Text: the record has no column",
	} {
		if _, err := decode[review](t, payload); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", payload, err, want)
		}
	}
	type Loop struct{ *Loop }
	if _, err := decode[Loop](t, `{}`); err == nil || !strings.Contains(err.Error(), "field Loop: the type is recursive") {
		t.Errorf("got %v", err)
	}
}

func TestUnchangedValueInAnEmbeddedPointer(t *testing.T) {
	t.Parallel()
	old := review{1, &Audit{"a", &remark{Text: "long"}}}
	c, err := decode[rows.Change[review]](t, `{"op":"u","before":null,"after":{"id":1,"author":"b","text":"`+placeholder+`","stars":null}}`)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := c.Apply(&old); err != nil || !reflect.DeepEqual(*got, review{1, &Audit{"b", &remark{Text: "long"}}}) {
		t.Errorf("got %+v, %v", got, err)
	}
	if got, err := c.Apply(&review{}); err != nil || !reflect.DeepEqual(got, c.After) {
		t.Errorf("from an old row without the struct: got %+v, %v", got, err)
	}
	if c.After.remark != nil {
		t.Error("Apply changed the event")
	}
}

func TestUnchangedTellsApartFieldsOfOneName(t *testing.T) {
	t.Parallel()
	type (
		Draft struct {
			Text string `row:"draft"`
		}
		Final struct {
			Text string `row:"final"`
		}
		Versions struct {
			Draft
			*Final
		}
		post struct {
			Versions
			Text string
		}
	)
	old := post{Versions{Draft{"old"}, &Final{"old"}}, "old"}
	for column, want := range map[string]string{
		"draft": "Versions.Draft.Text: old new new", "final": "Versions.Final.Text: new old new", "text": "Text: new new old",
	} {
		row := strings.Replace(`{"draft":"new","final":"new","text":"new"}`, column+`":"new`, column+`":"`+placeholder, 1)
		c, err := decode[rows.Change[post]](t, `{"op":"u","before":null,"after":`+row+`}`)
		if err != nil {
			t.Fatal(err)
		}
		p, err := c.Apply(&old)
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(c.Unchanged, ",") + ": " + p.Draft.Text + " " + p.Final.Text + " " + p.Text; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		if b, err := rows.Serde[rows.Change[post]]().Append(nil, "t", c); err != nil || !strings.Contains(string(b), row) {
			t.Errorf("%s is written as %s, %v", row, b, err)
		}
	}
}

func TestUnchangedValueOfAPointerRowIsNotWrittenAsZero(t *testing.T) {
	t.Parallel()
	update := rows.Change[*plainRow[string]]{Op: rows.Update, After: new(&plainRow[string]{}), Unchanged: []string{"V"}}
	if b, err := rows.Serde[rows.Change[*plainRow[string]]]().Append(nil, "t", update); err == nil {
		t.Errorf("written as %s", b)
	}
}
