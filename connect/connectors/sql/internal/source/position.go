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
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/decode"
	"github.com/weirstream/weir/connect/plugin"
)

// The fields of an offset. The first three are those of Confluent's connector.
const (
	numberField   = "incrementing" // text if no int64 holds it
	millisField   = "timestamp"
	nanosField    = "timestamp_nanos"
	textField     = "timestamp_text" // the time as the database has it, where no moment stands for it
	keyField      = "key"            // of the last row that was sent, while more have its time
	bulkField     = "bulk_key"       // of the last row that was sent, during a pass of mode bulk
	databaseField = "database"       // see scan.load
	endField      = "table_end"      // see tableEnd
)

// position says after which row a scan is.
type position struct {
	number  *big.Int
	timed   bool // time or text is set
	time    time.Time
	text    string
	partial bool   // rows of this group are left; in mode bulk the table is the group
	key     string // they come after this one; "" for all of them
}

// resume continues where the source was.
func (s *scan) resume(ctx context.Context, stored func(map[string]any) map[string]any) error {
	s.at.number = s.initialNumber()
	if initial := s.config.String("timestamp.initial"); initial == "-1" && s.timed() {
		now, err := s.db.now(ctx, s.db.DB)
		if err != nil {
			return err
		}
		s.at.time, s.at.timed = decode.InZone(now.In(s.clock), s.local), true
	} else if initial != "" {
		s.at.time, s.at.timed = time.UnixMilli(s.config.Int("timestamp.initial")).UTC(), true
	}
	offset := s.load(stored)
	if s.mode == bulk {
		s.at.key, s.at.partial = offset[bulkField].(string)
		return nil
	}
	if n := wholeNumber(offset[numberField]); n != nil {
		s.at.number = n
	}
	s.resumeTime(offset)
	if end := wholeNumber(offset[endField]); end != nil && s.mode == incrementing {
		return s.beyondEnd(end)
	}
	if offset != nil && (len(s.unsaved) > 0 || s.inHome() && offset[databaseField] != s.db.home) {
		if s.saved = maps.Clone(offset); s.inHome() {
			s.saved[databaseField] = s.db.home
		}
		s.unsaved = append(s.unsaved, plugin.Position{Partition: s.partition, Offset: s.saved})
	}
	return nil
}

func (s *scan) resumeTime(offset map[string]any) {
	ms, timed := offset[millisField].(int64)
	if !timed {
		return
	}
	nanos, _ := offset[nanosField].(int64)
	s.at.time, s.at.timed = time.UnixMilli(ms).Add(time.Duration(nanos%1e6)).UTC(), true
	text, _ := offset[textField].(string)
	if t, err := decode.ParseTime(text); err != nil || decode.InZone(t, s.local).Equal(s.at.time) { // else a user has changed the time only
		s.at.text = text
	}
	if s.mode == timestamp {
		s.at.key, s.at.partial = offset[keyField].(string)
	}
}

// inHome reports whether the scan keeps its offset under a name that lacks the MySQL database.
func (s *scan) inHome() bool {
	return s.db.home != "" && s.query == "" && s.table.Schema == "" && s.mode != bulk
}

// load returns the stored offset, nil for none.
//
// Confluent's connector keeps that of a table under a name that begins with the database (in PostgreSQL since pgJDBC 42.7.5), and
// this one does not. An offset under the long name is moved to the short one, if that has none. In PostgreSQL it also replaces
// one that is behind it, as the driver's upgrade leaves it. In MySQL the short one is marked with its database, so one under the long name
// is newer than one that has the mark.
func (s *scan) load(stored func(map[string]any) map[string]any) map[string]any {
	s.saved = stored(s.partition)
	if name := cmp.Or(s.db.home, s.db.catalog); s.inHome() || s.db.catalog != "" && s.query == "" && s.mode != bulk {
		long := map[string]any{"protocol": "1", "table": name + "." + s.table.String()}
		if offset := stored(long); offset != nil {
			s.unsaved = []plugin.Position{{Partition: long}}
			if s.saved == nil || s.saved[databaseField] != nil || s.db.catalog != "" && isAhead(offset, s.saved) {
				return offset
			}
			s.notes.log.Warn("a table has two offsets, and the one under the longer name is removed; to set an offset, use the shorter name",
				slog.String("table", s.what), slog.Any("removed", long["table"]), slog.Any("offset", offset))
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
		if x, y := wholeNumber(a[field]), wholeNumber(b[field]); x != nil && y != nil && x.Cmp(y) != 0 {
			return x.Cmp(y) > 0
		}
	}
	return false
}

// offset writes a position.
func (s *scan) offset(at position) map[string]any {
	offset := map[string]any{}
	if s.mode == bulk { // the position of another mode stays, for a connector that returns to it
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
	if s.inHome() {
		offset[databaseField] = s.db.home
	}
	return offset
}

// move makes a position the scan's, and returns what the worker has to store for it.
func (s *scan) move(at position) []plugin.Position {
	s.at = at
	offset := s.offset(at)
	if sameOffset(offset, s.saved) {
		return nil
	}
	if s.saved = offset; len(offset) == 0 {
		s.saved = nil
	}
	return []plugin.Position{{Partition: s.partition, Offset: s.saved}}
}

// sameOffset does not use ==, which panics on the lists and objects that a stored offset may have.
func sameOffset(a, b map[string]any) bool {
	return maps.EqualFunc(a, b, func(x, y any) bool { return fmt.Sprint(x) == fmt.Sprint(y) })
}

// wholeNumber reads a number of a row or an offset; nil if it is not a whole one.
func wholeNumber(data any) *big.Int {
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

// checkOffset refuses an offset that a source would not find, and so start again, or that is before the first row that
// it would ever read.
func checkOffset(c plugin.Config, p plugin.Position) error {
	table, isTable := p.Partition["table"].(string)
	if _, isQuery := p.Partition["query"].(string); isQuery {
		table = "query"
	} else if !isTable {
		return fmt.Errorf(`the partition of an offset has to be {"protocol": "1", "table": "..."} or {"query": "query"}, and is %v`, p.Partition)
	}
	url := strings.TrimPrefix(strings.TrimSpace(c.String("connection.url")), "jdbc:")
	if isTable && p.Offset != nil && p.Partition["protocol"] != nil && strings.HasPrefix(url, "postgres") && !strings.Contains(table, ".") {
		return fmt.Errorf("the offset of a PostgreSQL table is kept under its schema and name, such as public.%s", table)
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
		if large := wholeNumber(text); large != nil && !large.IsInt64() {
			return nil
		}
	}
	switch initial := c.Int("incrementing.initial"); {
	case !whole:
		return fmt.Errorf("%s has to be a whole number, and is %v", name, value)
	case name == nanosField && (n < 0 || n >= 1e9):
		return fmt.Errorf("timestamp_nanos has to be between 0 and 999999999, and is %d", n)
	case name == numberField && n < min(initial, -1):
		return fmt.Errorf("incrementing is %d, but a source begins behind %d; incrementing.initial sets where", n, initial)
	}
	return nil
}
