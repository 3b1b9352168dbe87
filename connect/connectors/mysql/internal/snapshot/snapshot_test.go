package snapshot

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/go-sql-driver/mysql"

	"github.com/weirstream/weir/connect/connectors/mysql/internal/config"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/ddl"
	"github.com/weirstream/weir/connect/connectors/mysql/internal/table"
	"github.com/weirstream/weir/connect/plugin"
)

func TestProgressOfManyTablesFitsInARecord(t *testing.T) {
	var p Progress
	for i := range 50_000 {
		p.finish(fmt.Sprintf("`customer_%d`.`order_items_%d`", i/50, i%50))
	}
	offset := map[string]any{}
	p.AddTo(offset)
	if text, _ := json.Marshal(offset); len(text) > 300_000 {
		t.Errorf("the offset has %d bytes", len(text))
	}
	if got, err := ParseProgress(offset); err != nil || !maps.Equal(got.finished.names, p.finished.names) {
		t.Errorf("the tables differ after a round trip: %v", err)
	}
}

func TestDDLInvalidatesProgress(t *testing.T) {
	var p Progress
	p.finish("`d`.`a`")
	p.cursor.table = "`d`.`b`"
	for text, want := range map[string]string{
		"ALTER TABLE a ADD x int": "", "RENAME TABLE c TO e": "", "DROP DATABASE dd": "", "ALTER TABLE a DROP PARTITION p": "",
		"ALTER TABLE B ADD x int": "`d`.`b`", "DROP DATABASE d": "`d`.`b`",
		"RENAME TABLE c TO a": "`d`.`a`", "ALTER TABLE c EXCHANGE PARTITION p WITH TABLE a": "`d`.`a`",
	} {
		statement := ddl.Parse(text, ddl.Session{Database: "d"})
		if got := strings.Join(p.invalidatedBy(&statement), " "); got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestScanResumesOnlyAfterValidKey(t *testing.T) {
	columns := []table.Column{{Name: "a", Type: table.Int}, {Name: "b", Type: table.Int}}
	x := &scan{table: &table.Table{Columns: columns}, name: "t", key: []string{"a", "b"}}
	key := []string{"1", "2"}
	if x.resumeAfter(key, "other") || x.resumeAfter(key[:1], x.signature()) || x.resumeAfter([]string{"1", "2 OR 1"}, x.signature()) {
		t.Errorf("resumed after %q", x.after)
	}
	const want = "SELECT HIGH_PRIORITY `a`, `b` FROM t WHERE (b < 9\n) AND (`a` > 1 OR `a` = 1 AND `b` > 2) ORDER BY `a`, `b`"
	if !x.resumeAfter(key, x.signature()) || x.query("b < 9") != want {
		t.Errorf("got %s, want %s", x.query("b < 9"), want)
	}
}

func TestChunkFailures(t *testing.T) {
	values := map[string]string{"incremental.snapshot.chunk.size": "8", "column.exclude.list": "d.t.c"}
	c := Chunker{Server: &Server{Settings: &config.Settings{Config: plugin.NewConfig(nil, values)}}}
	fail := func(code uint16) error { return c.handleFailure(&mysql.MySQLError{Number: code, Message: "secret"}, 0) }
	if err := fail(codeLockNoWait); err != nil || c.size() != 4 {
		t.Errorf("a lock conflict gave %v and the size %d", err, c.size())
	}
	if err := fail(codeConnectionKilled); err == nil || errors.Is(err, ErrRequest) {
		t.Errorf("a lost connection gave %v", err)
	}
	const truncatedValue = 1292
	if err := fail(truncatedValue); !errors.Is(err, ErrRequest) || strings.Contains(err.Error(), "secret") {
		t.Errorf("a failed filter gave %v", err)
	}
}
