package snapshot

import (
	"crypto/sha256"
	"encoding/base64"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
)

// maxAdopted limits the adopted keys to about 36 KB, since each offset has them. Further keys stay unread.
const maxAdopted = 2048

// adoptedKeys are the keys after the cursor whose rows were deleted before the snapshot could read them. They have records, so the stream
// sends all their later changes. The snapshot skips those whose last record is a row.
//
// The zero value is empty.
type adoptedKeys struct {
	tables  map[string]map[string]bool // by keyID: whether the last record is a row
	encoded map[string]any             // nil after a change
}

// keyID identifies a row of a table with a key. It is a digest, which is short and shows no masked column.
func keyID(t *table.Table, row table.Row) string {
	key, _ := t.Literals(row, t.Unique) // a table has its own key columns
	sum := sha256.Sum256([]byte(t.Signature(t.Unique) + "\x00" + strings.Join(key, "\x00")))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// find reports whether a row's key is adopted, and whether its last record is a row.
func (a *adoptedKeys) find(name string, t *table.Table, row table.Row) (adopted, present bool) {
	if keys := a.tables[name]; keys != nil && row != nil && t.Unique != nil {
		present, adopted = keys[keyID(t, row)]
	}
	return adopted, present
}

func (a *adoptedKeys) set(name, id string, present bool) {
	if a.tables == nil {
		a.tables = map[string]map[string]bool{}
	}
	if a.tables[name] == nil {
		a.tables[name] = map[string]bool{}
	}
	a.tables[name][id], a.encoded = present, nil
}

func (a *adoptedKeys) isFull() bool {
	n := 0
	for _, keys := range a.tables {
		n += len(keys)
	}
	return n >= maxAdopted
}

// hasRows reports whether the snapshot would skip a row of a table.
func (a *adoptedKeys) hasRows(name string) bool {
	for _, present := range a.tables[name] {
		if present {
			return true
		}
	}
	return false
}

func (a *adoptedKeys) forget(name string) {
	delete(a.tables, name)
	a.encoded = nil
}

// encode returns a text for each table, in which each key has the prefix + if it is present, and - otherwise.
func (a *adoptedKeys) encode() map[string]any {
	if a.encoded != nil {
		return a.encoded
	}
	a.encoded = map[string]any{}
	for name, keys := range a.tables {
		words := slices.Sorted(maps.Keys(keys))
		for i, id := range words {
			if words[i] = "-" + id; keys[id] {
				words[i] = "+" + id
			}
		}
		a.encoded[name] = strings.Join(words, " ")
	}
	return a.encoded
}

func (a *adoptedKeys) decode(value any) {
	tables, _ := value.(map[string]any)
	for name, words := range tables {
		text, _ := words.(string)
		for word := range strings.FieldsSeq(text) {
			a.set(name, word[1:], word[0] == '+')
		}
	}
}
