package statements

import (
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/tools/query"

	"github.com/weirstream/weir/conformance/rig"
)

// newPair returns a broker and a database without tables.
func newPair(t *testing.T, database string) pair {
	postgres.Use(t)
	execute(t, connect(t, "postgres"), "drop database if exists "+database+" with (force)")
	execute(t, connect(t, "postgres"), "create database "+database+" template template0 lc_collate 'C' lc_ctype 'C.UTF-8'")
	return pair{T: t, conn: connect(t, database), options: query.Options{
		Client: rig.NewClient(t, []string{rig.StartWeir(t).Addr()}), Reader: &readable.Reader{},
		Limits: query.Limits{Time: time.Minute, Memory: 256 << 20, Disk: 1 << 30},
	}}
}

// TestCorners has the statements that the grammar does not write. Each line gets PostgreSQL's answer, or fails as there, unless it ends
// with "-- refused". With "-- ordered" the order of its rows counts.
func TestCorners(t *testing.T) {
	p := newPair(t, "corners")
	p.options.Limits.Time = 10 * time.Second
	for name, records := range map[string][]string{
		"t": {`{"a":1,"b":30,"n":1.5,"s":"x","j":[1,2]}`, `{"a":2,"b":20,"n":1.50,"s":"y ","j":[]}`, `{"a":2,"b":10,"n":-2,"s":"y","j":[3]}`, `{"b":40,"z":null}`},
		"u": {`{"a":2,"b":1,"n":1.500,"s":"y","j":[2]}`, `{"a":3,"b":2,"n":7,"s":"É","j":[4]}`, `{"b":3,"z":null}`},
	} {
		script := "create table " + name + " as select * from jsonb_to_recordset('[" + strings.Join(records, ",") + "]') r(a int8, b int8, n numeric, s text, j jsonb, z int8)"
		p.load(table{name: name, script: script, records: records}, rand.New(rand.NewPCG(1, 1)))
	}
	text, err := os.ReadFile("testdata/corners.sql")
	must(t, err)
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "--") {
			continue
		}
		result, detail := p.compare(statement{sql: line, isOrdered: strings.HasSuffix(line, "-- ordered"), isEager: true})
		if result == differs || result == answered || (result == refused) != strings.HasSuffix(line, "-- refused") {
			t.Errorf("%s\n%s: %s", line, result, detail)
		}
	}
}
