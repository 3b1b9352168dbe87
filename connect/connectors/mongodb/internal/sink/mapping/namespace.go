package mapping

import (
	"cmp"
	"fmt"
	"strings"
	"unicode/utf8"

	"go.mongodb.org/mongo-driver/v2/x/bsonx/bsoncore"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/document"
	"github.com/weirstream/weir/connect/plugin"
)

// Namespace names a collection.
type Namespace struct{ Database, Collection string }

// String returns the name as MongoDB writes it.
func (n Namespace) String() string { return n.Database + "." + n.Collection }

// Check returns an error if MongoDB does not allow the name, or uses it itself.
func (n Namespace) Check() error {
	const maxDatabase, maxName = 63, 255
	switch d, c := n.Database, n.Collection; {
	case d == "" || len(d) > maxDatabase || strings.ContainsAny(d, "/\\. \"$\x00") || !utf8.ValidString(d):
		return fmt.Errorf("%.80q is not a valid name for a database", d)
	case c == "" || len(d)+1+len(c) > maxName || strings.ContainsAny(c, "$\x00") || c[0] == '.' || !utf8.ValidString(c):
		return fmt.Errorf("%.80q is not a valid name for a collection", c)
	case n.isInternal():
		return fmt.Errorf("%s is reserved for MongoDB itself", n)
	}
	return nil
}

func (n Namespace) isInternal() bool {
	d := n.Database
	return strings.EqualFold(d, "admin") || strings.EqualFold(d, "config") || strings.EqualFold(d, "local") || strings.HasPrefix(n.Collection, "system.")
}

// nameField is a field that names the database or the collection.
type nameField struct {
	path              string
	inKey, isDatabase bool
}

func (r *Rules) readNamespace(c plugin.Config) error {
	r.Namespace = Namespace{text(c, "database"), text(c, "collection")}
	if err := (Namespace{r.Namespace.Database, "c"}).Check(); err != nil {
		return &KeyError{"database", err}
	}
	if err := (Namespace{r.Namespace.Database, cmp.Or(r.Namespace.Collection, "c")}).Check(); err != nil {
		return &KeyError{"collection", err}
	}
	for _, level := range []string{"database", "collection"} {
		inKey, inValue := mapperKey+".key."+level+".field", mapperKey+".value."+level+".field"
		if text(c, inKey) != "" && text(c, inValue) != "" {
			return keyError(inKey, "set either it or "+inValue)
		}
		if path := text(c, inKey) + text(c, inValue); path != "" {
			r.fields = append(r.fields, nameField{path, text(c, inKey) != "", level == "database"})
		}
	}
	r.FromFields, r.strictNames = strings.HasSuffix(text(c, mapperKey), "FieldPathNamespaceMapper"), c.Flag(mapperKey+".error.if.invalid")
	switch {
	case r.FromFields && r.fields == nil:
		return keyError(mapperKey, "it needs a field, such as "+mapperKey+".value.collection.field")
	case !r.FromFields && r.fields != nil:
		r.fields = nil
		r.warn(mapperKey, "its fields have no effect unless it is FieldPathNamespaceMapper")
	}
	return nil
}

// namespace returns the collection for the current record.
func (m *Mapper) namespace() (Namespace, error) {
	n := m.rules.Namespace
	n.Collection = cmp.Or(n.Collection, m.record.Topic)
	m.missingName = ""
	for _, f := range m.rules.fields {
		from, path := m.value, f.path
		if f.inKey {
			from = m.key()
		} else if column, ok := strings.CutPrefix(path, "after."); ok && m.rules.TakesRows() && from.Get("after").Type != bsoncore.TypeEmbeddedDocument {
			path = "before." + column
		}
		switch name, ok := lookUp(from, path).StringValueOK(); {
		case ok && f.isDatabase:
			n.Database = name
		case ok:
			n.Collection = name
		case m.rules.strictNames:
			return n, fmt.Errorf("the record has no string at %s, which names its database or collection", f.path)
		case !f.inKey || from.Type == 0:
			m.missingName = path
		}
	}
	return n, m.checkNamespace(n)
}

func (m *Mapper) checkNamespace(n Namespace) error {
	if n == m.checked {
		return nil
	}
	if n == m.reserved {
		return fmt.Errorf("%s has the connector's offsets", n)
	}
	err := n.Check()
	if err == nil {
		m.checked = n
	}
	return err
}

// lookUp follows a path, but prefers a name with dots.
func lookUp(v document.Value, path string) document.Value {
	first, rest, nested := strings.Cut(path, ".")
	if found := v.Get(path); found.Type != 0 || !nested {
		return found
	}
	return lookUp(v.Get(first), rest)
}
