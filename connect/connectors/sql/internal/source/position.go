package source

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
	"github.com/weirstream/weir/connect/plugin"
)

// The fields of an offset. The first three are those of Confluent's connector.
const (
	numberField   = "incrementing" // a string if it overflows an int64
	millisField   = "timestamp"
	nanosField    = "timestamp_nanos"
	textField     = "timestamp_text" // the database's text for a time that maps to no instant
	keyField      = "key"            // key of the last row sent, while more rows share its timestamp
	bulkField     = "bulk_key"       // of the last row that was sent, during a bulk pass
	databaseField = "database"       // see scan.load
	endField      = "table_end"      // see tableEnd
)

// position identifies the last row that a scan has read.
type position struct {
	number  *big.Int
	timed   bool // time or text is set
	time    time.Time
	text    string
	partial bool   // rows of this group remain; in bulk mode the group is the whole table
	key     string // the remaining rows come after this key; "" means the whole group
}

// resume restores the position from the stored offset.
func (s *scan) resume(ctx context.Context, stored func(map[string]any) map[string]any) error {
	if s.pos = s.initialPosition(); s.config.String("timestamp.initial") == "-1" && s.timed() {
		now, err := s.db.now(ctx, s.db.DB)
		if err != nil {
			return err
		}
		s.pos.time, s.pos.timed = decode.InZone(now.In(s.clock), s.local), true
	}
	offset := s.load(stored)
	if s.mode == bulk {
		s.pos.key, s.pos.partial = offset[bulkField].(string)
		return nil
	}
	if n := parseInteger(offset[numberField]); n != nil {
		s.pos.number = n
	}
	s.resumeTime(offset)
	if end := parseInteger(offset[endField]); end != nil && s.mode == incrementing {
		if s.onReuse() != resendRows {
			return s.beyondEnd(end)
		}
		s.pos = s.initialPosition()
	}
	if offset != nil && (len(s.unsaved) > 0 || s.inDefaultDB() && offset[databaseField] != s.db.defaultDB) {
		if s.saved = maps.Clone(offset); s.inDefaultDB() {
			s.saved[databaseField] = s.db.defaultDB
		}
		s.unsaved = append(s.unsaved, plugin.Position{Partition: s.partition, Offset: s.saved})
	}
	return nil
}

// initialPosition returns the position before the first row that is wanted.
func (s *scan) initialPosition() position {
	at := position{number: s.initialNumber()}
	if initial := s.config.String("timestamp.initial"); initial != "" && initial != "-1" {
		at.time, at.timed = time.UnixMilli(s.config.Int("timestamp.initial")).UTC(), true
	}
	return at
}

func (s *scan) resumeTime(offset map[string]any) {
	ms, timed := offset[millisField].(int64)
	if !timed {
		return
	}
	nanos, _ := offset[nanosField].(int64)
	s.pos.time, s.pos.timed = time.UnixMilli(ms).Add(time.Duration(nanos%1e6)).UTC(), true
	text, _ := offset[textField].(string)
	if t, err := decode.ParseTime(text); err != nil || decode.InZone(t, s.local).Equal(s.pos.time) { // otherwise a user changed only the time
		s.pos.text = text
	}
	if s.mode == timestamp {
		s.pos.key, s.pos.partial = offset[keyField].(string)
	}
}

// inDefaultDB reports whether the scan stores its offset under a name that omits the MySQL database.
func (s *scan) inDefaultDB() bool {
	return s.db.defaultDB != "" && s.query == "" && s.table.Schema == "" && s.mode != bulk
}

// load returns the stored offset, nil for none.
//
// Confluent's connector stores a table's offset under a long name that starts with the database (in PostgreSQL since pgJDBC
// 42.7.5), whereas this connector uses the short name. An offset under the long name is moved to the short name if that has
// none. In PostgreSQL it also replaces an older offset, which is what a driver upgrade leaves behind. In MySQL the offset
// under the short name is marked with its database, so an offset under the long name is newer than one that has the mark.
func (s *scan) load(stored func(map[string]any) map[string]any) map[string]any {
	s.saved = stored(s.partition)
	if name := cmp.Or(s.db.defaultDB, s.db.catalog); s.inDefaultDB() || s.db.catalog != "" && s.query == "" && s.mode != bulk {
		long := map[string]any{"protocol": "1", "table": name + "." + s.table.String()}
		if offset := stored(long); offset != nil {
			s.unsaved = []plugin.Position{{Partition: long}}
			if s.saved == nil || s.saved[databaseField] != nil || s.db.catalog != "" && isAhead(offset, s.saved) {
				return offset
			}
			s.log.Warn("a table has two offsets, and the one under the longer name is removed; to set an offset, use the shorter name",
				slog.String("table", s.name), slog.Any("removed", long["table"]), slog.Any("offset", offset))
		}
	}
	if s.saved != nil || s.query != "" {
		return s.saved
	}
	return stored(map[string]any{"table": s.table.String()}) // as older connectors wrote it
}

// isAhead reports whether offset a is after b.
func isAhead(a, b map[string]any) bool {
	for _, field := range []string{millisField, nanosField, numberField} {
		if x, y := parseInteger(a[field]), parseInteger(b[field]); x != nil && y != nil && x.Cmp(y) != 0 {
			return x.Cmp(y) > 0
		}
	}
	return false
}

// offset encodes a position as a Connect offset.
func (s *scan) offset(at position) map[string]any {
	offset := map[string]any{}
	if s.mode == bulk { // keep another mode's position, in case the connector switches back
		maps.Copy(offset, s.saved)
		if delete(offset, bulkField); at.partial {
			offset[bulkField] = at.key
		}
		return offset
	}
	if s.numbered() {
		if offset[numberField] = at.number.String(); at.number.IsInt64() {
			offset[numberField] = at.number.Int64()
		}
	}
	if s.timed() && at.timed {
		offset[millisField], offset[nanosField] = at.time.UnixMilli(), int64(at.time.Nanosecond())
	}
	if at.text != "" {
		offset[textField] = at.text
	}
	if at.partial {
		offset[keyField] = at.key
	}
	if s.inDefaultDB() {
		offset[databaseField] = s.db.defaultDB
	}
	return offset
}

// moveTo sets the scan's position, and returns the offset that the worker has to store.
func (s *scan) moveTo(at position) []plugin.Position {
	s.pos = at
	offset := s.offset(at)
	if sameOffset(offset, s.saved) {
		return nil
	}
	if s.timed() {
		s.history.recheckGaps()
	}
	if s.saved = offset; len(offset) == 0 {
		s.saved = nil
	}
	return slices.Concat(s.history.unsaved(s.name), s.witness.unsaved(s.name), []plugin.Position{{Partition: s.partition, Offset: s.saved}})
}

// sameOffset does not use ==, which panics on the lists and objects that a stored offset may have.
func sameOffset(a, b map[string]any) bool {
	return maps.EqualFunc(a, b, func(x, y any) bool { return fmt.Sprint(x) == fmt.Sprint(y) })
}

// parseInteger parses a number from a row or an offset. It returns nil if the number is not an integer.
func parseInteger(data any) *big.Int {
	if n, ok := data.(int64); ok {
		return big.NewInt(n)
	}
	n, exact := floor(data)
	if !exact {
		return nil
	}
	return n
}

// floor rounds a number down; nil if it is not a number.
func floor(data any) (n *big.Int, exact bool) {
	d, err := plugin.ParseDecimal(fmt.Sprint(text(data)))
	if err != nil {
		return nil, false
	}
	whole, exact := d.Rescale(0)
	if !exact && d.Unscaled.Sign() < 0 {
		whole.Unscaled.Sub(whole.Unscaled, big.NewInt(1))
	}
	return whole.Unscaled, exact
}

// checkOffset rejects an offset that the source would not find, which would make it start over, and one that is before
// the first row that it would ever read.
func checkOffset(c plugin.Config, p plugin.Position) error {
	table, isTable := p.Partition["table"].(string)
	if _, isQuery := p.Partition["query"].(string); isQuery {
		table = "query"
	} else if !isTable {
		return fmt.Errorf(`the partition of an offset has to be {"protocol": "1", "table": "..."} or {"query": "query"}, and is %v`, p.Partition)
	}
	url := strings.TrimPrefix(strings.TrimSpace(c.String("connection.url")), "jdbc:")
	if isTable && p.Offset != nil && p.Partition["protocol"] != nil && strings.HasPrefix(url, "postgres") && !strings.Contains(table, ".") {
		return fmt.Errorf("the offset of a PostgreSQL table is stored under its schema and name, such as public.%s", table)
	}
	for name, value := range p.Offset {
		if err := checkField(c, name, value); err != nil {
			return fmt.Errorf("the offset of %s: %w", table, err)
		}
	}
	return nil
}

func checkField(c plugin.Config, name string, value any) error {
	text, isText := value.(string)
	switch name {
	case numberField, millisField, nanosField:
		return checkNumber(c, name, value)
	case textField, databaseField:
		if !isText {
			return fmt.Errorf("%s has to be text, and is %v", name, value)
		}
	case keyField, bulkField:
		if json.Unmarshal([]byte(text), new([]keyValue)) != nil {
			return fmt.Errorf("%s is not as the source wrote it; copy it unchanged, or leave it out", name)
		}
	case endField:
		return errors.New("leave out table_end, which keeps the task from running")
	default:
		return fmt.Errorf("it has a field %s; want incrementing, timestamp and timestamp_nanos", name)
	}
	return nil
}

func checkNumber(c plugin.Config, name string, value any) error {
	n, whole := value.(int64)
	if text, ok := value.(string); ok && name == numberField {
		if large := parseInteger(text); large != nil && !large.IsInt64() {
			return nil
		}
	}
	switch initial := c.Int("incrementing.initial"); {
	case !whole:
		return fmt.Errorf("%s has to be a whole number, and is %v", name, value)
	case name == nanosField && (n < 0 || n >= 1e9):
		return fmt.Errorf("timestamp_nanos has to be between 0 and 999999999, and is %d", n)
	case name == numberField && n < min(initial, -1):
		return fmt.Errorf("incrementing is %d, but a source starts after %d; set incrementing.initial to change that", n, initial)
	}
	return nil
}
