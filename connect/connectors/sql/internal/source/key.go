package source

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

// keyColumn is a column of a unique key. Only the database compares its values, so that types and collations order them
// in WHERE as they do in ORDER BY.
type keyColumn struct {
	database.Column
	order   string  // in ORDER BY
	read    string  // selects the value without loss
	compare operand // compares the column with a value that read returned
}

// uniqueKey returns the primary key of a table, or else the first unique index whose columns are NOT NULL; nil for none.
func uniqueKey(ctx context.Context, db *conn, name database.Table, columns []database.Column) (key []keyColumn, err error) {
	t, err := database.Describe(ctx, db, db, name)
	keys := slices.DeleteFunc(t.Keys, func(k sqlcatalog.Key) bool { return t.Inherited || !k.Sorted || !t.Identifies(k) })
	if len(keys) == 0 {
		return nil, err
	}
	best := keys[0]
	if db.Kind == database.PostgreSQL && !best.Primary { // the shortest, and of those the oldest
		best = slices.MinFunc(keys, func(a, b sqlcatalog.Key) int { return cmp.Or(len(a.Columns)-len(b.Columns), cmp.Compare(a.OID, b.OID)) })
	}
	for _, part := range best.Columns {
		at := slices.IndexFunc(columns, func(c database.Column) bool { return c.Name == part })
		if at < 0 { // it was added meanwhile, so the scan will describe the table again
			return nil, nil
		}
		key = append(key, db.keyColumn(db.DB, columns[at]))
	}
	return key, nil
}

// keyValue is the value of a key column in an offset. It names the column and its type, so that the offset is
// understood after the table's key has changed.
type keyValue struct {
	Column   string `json:"column"`
	Type     string `json:"type"`
	Value    string `json:"value"`
	Encoding string `json:"encoding,omitempty"` // "" for text
}

// orderType returns a column's type name, using one name for types that sort their values the same way.
func orderType(c database.Column) string {
	switch {
	case decode.IsInteger(c):
		return "integer"
	case c.Kind == "character varying" || c.Kind == "varchar":
		return "text"
	}
	return c.Kind
}

// encodeKey encodes the key of a row. It returns "" if a value is null, which SQLite allows in a primary key.
func encodeKey(key []keyColumn, values []any) string {
	all := make([]keyValue, len(key))
	for i, c := range key {
		v := keyValue{Column: c.Name, Type: orderType(c.Column)}
		switch x := values[i].(type) {
		case nil:
			return ""
		case int64:
			v.Value, v.Encoding = strconv.FormatInt(x, 10), "integer"
		case float64:
			v.Value, v.Encoding = strconv.FormatFloat(x, 'g', -1, 64), "float"
		case []byte:
			if v.Value = string(x); c.IsSQLite { // the other drivers return text as bytes
				v.Value, v.Encoding = hex.EncodeToString(x), "bytes"
			}
		default:
			v.Value = fmt.Sprint(x)
		}
		if !utf8.ValidString(v.Value) {
			v.Value, v.Encoding = hex.EncodeToString([]byte(v.Value)), "hex"
		}
		all[i] = v
	}
	var text strings.Builder
	_ = json.NewEncoder(&text).Encode(all) // encoding strings cannot fail
	return strings.TrimSpace(text.String())
}

func (v keyValue) decode() (any, error) {
	switch v.Encoding {
	case "":
		return v.Value, nil
	case "integer":
		return strconv.ParseInt(v.Value, 10, 64)
	case "float":
		return strconv.ParseFloat(v.Value, 64)
	case "bytes":
		raw, err := hex.DecodeString(v.Value)
		return append([]byte{}, raw...), err // not nil, which is NULL
	case "hex":
		raw, err := hex.DecodeString(v.Value)
		return string(raw), err
	}
	return nil, fmt.Errorf("unknown encoding %q", v.Encoding)
}

// decodeKey returns the columns and values of a key that encodeKey wrote. The columns need not be the table's key any
// more, because they were unique among the remaining rows. It returns nil if a column was dropped or changed its type.
func decodeKey(db *conn, text string, columns []database.Column) []keyColumn {
	var values []keyValue
	if json.Unmarshal([]byte(text), &values) != nil {
		return nil
	}
	var key []keyColumn
	for _, v := range values {
		c := database.Find(columns, v.Column)
		value, err := v.decode()
		if c == nil || orderType(*c) != v.Type || err != nil {
			return nil
		}
		k := db.keyColumn(db.DB, *c)
		k.compare.value = value
		key = append(key, k)
	}
	return key
}
