package statements

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/weirstream/weir/internal/tools/query"
	"github.com/weirstream/weir/internal/tools/query/cell"
)

// null is not the text of any value, since PostgreSQL's text has no zero byte.
const null = "\x00NULL"

// answer has each value in the one spelling of its type, except for floats.
type answer struct {
	types []uint32 // PostgreSQL's
	rows  [][]string
}

func askPostgres(ctx context.Context, conn *pgconn.PgConn, sql string) (a answer, err error) {
	result := conn.ExecParams(ctx, sql, nil, nil, nil, nil)
	for _, f := range result.FieldDescriptions() {
		a.types = append(a.types, f.DataTypeOID)
	}
	for result.NextRow() {
		var row []string
		for i, value := range result.Values() {
			row = append(row, fromPostgres(a.types[i], value))
		}
		a.rows = append(a.rows, row)
	}
	_, err = result.Close()
	return a, err
}

func fromPostgres(oid uint32, value []byte) string {
	switch s := string(value); {
	case value == nil:
		return null
	case oid == pgtype.BoolOID:
		return strconv.FormatBool(s == "t")
	case oid == pgtype.NumericOID && strings.Contains(s, "."):
		return strings.TrimSuffix(strings.TrimRight(s, "0"), ".")
	case oid == pgtype.TimestamptzOID:
		return strings.NewReplacer(" ", "T", "+00", "Z").Replace(s)
	case oid == pgtype.JSONBOID:
		return canonicalJSON(s)
	default:
		return s
	}
}

// askWeir reads the result as having PostgreSQL's types.
func askWeir(ctx context.Context, o query.Options, sql string, types []uint32) (rows [][]string, width int, err error) {
	result, err := query.Run(ctx, o, sql)
	if err != nil {
		return nil, 0, err
	}
	defer result.Close()
	types = append(slices.Clip(types), make([]uint32, len(result.Columns))...)
	err = result.Each(func(cells []cell.Cell) error {
		var row []string
		for i, c := range cells {
			row = append(row, fromWeir(types[i], c))
		}
		rows = append(rows, row)
		return nil
	})
	return rows, len(result.Columns), err
}

func fromWeir(oid uint32, c cell.Cell) string {
	switch s := string(c.Text); {
	case c.Kind == cell.Null:
		return null
	case (c.Kind == cell.Bytes) != (oid == pgtype.ByteaOID):
		return fmt.Sprintf("%v, of kind %d", c, c.Kind)
	case oid == pgtype.ByteaOID:
		return fmt.Sprintf(`\x%x`, c.Text)
	case oid == pgtype.BoolOID && (s == "1" || s == "0"):
		return strconv.FormatBool(s == "1")
	case oid == pgtype.JSONBOID:
		return canonicalJSON(s)
	default:
		return s
	}
}

func canonicalJSON(s string) string {
	var value any
	decoder := json.NewDecoder(strings.NewReader(s))
	if decoder.UseNumber(); !json.Valid([]byte(s)) || decoder.Decode(&value) != nil {
		return "not JSON: " + s
	}
	return marshal(canonicalNumbers(value))
}

func canonicalNumbers(value any) any {
	switch v := value.(type) {
	case json.Number:
		if n, ok := new(big.Rat).SetString(string(v)); ok {
			digits, _ := n.FloatPrec()
			return json.Number(n.FloatString(digits))
		}
	case []any:
		for i := range v {
			v[i] = canonicalNumbers(v[i])
		}
	case map[string]any:
		for name := range v {
			v[name] = canonicalNumbers(v[name])
		}
	}
	return value
}

var tolerances = map[uint32]float64{pgtype.Float8OID: 1e-12, pgtype.Float4OID: 1e-5}

func (a answer) isEqual(want, got []string) bool {
	for i, oid := range a.types {
		if want[i] == got[i] {
			continue
		}
		if tolerances[oid] == 0 {
			return false
		}
		x, errX := strconv.ParseFloat(want[i], 64)
		y, errY := strconv.ParseFloat(got[i], 64)
		if isClose := x == y || math.Abs(x-y) <= tolerances[oid]*min(math.Abs(x), math.Abs(y)) && !math.IsInf(x, 0); errX != nil || errY != nil || !isClose {
			return false
		}
	}
	return true
}

// difference describes the first row that differs, or returns "".
func (a answer) difference(got [][]string, isOrdered bool) string {
	counts := fmt.Sprintf("PostgreSQL has %d rows, and Weir %d", len(a.rows), len(got))
	var missing [][]string
	extra := slices.Clone(got)
	for _, want := range a.rows {
		if i := slices.IndexFunc(extra, func(row []string) bool { return a.isEqual(want, row) }); i >= 0 {
			extra = slices.Delete(extra, i, i+1)
		} else {
			missing = append(missing, want)
		}
	}
	if len(missing)+len(extra) > 0 {
		slices.SortFunc(missing, slices.Compare)
		slices.SortFunc(extra, slices.Compare)
		return fmt.Sprintf("%s\nonly PostgreSQL: %s\nonly Weir:       %s", counts, firstRow(missing), firstRow(extra))
	}
	for i, want := range a.rows {
		if isOrdered && !a.isEqual(want, got[i]) {
			return fmt.Sprintf("the order differs at row %d\nPostgreSQL: %s\nWeir:       %s", i+1, firstRow(a.rows[i:]), firstRow(got[i:]))
		}
	}
	return ""
}

func firstRow(rows [][]string) string {
	if len(rows) == 0 {
		return "none"
	}
	return strings.ReplaceAll(fmt.Sprintf("%.200q", rows[0]), strconv.Quote(null), "NULL")
}
