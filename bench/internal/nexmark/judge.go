package main

import (
	"bufio"
	"bytes"
	"context"
	_ "embed" // for judge.sql
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

//go:embed judge.sql
var judgeSQL string

var errWrong = errors.New("the result is wrong")

// judge compares results with those that DuckDB computes from the same events.
type judge struct {
	brokers, dir string
	sections     map[string]section
}

func newJudge(ctx context.Context, brokers, prefix, dir string) (*judge, error) {
	j := &judge{brokers, dir, sections(judgeSQL)}
	for _, table := range []string{"person", "auction", "bid"} {
		if err := j.dump(ctx, prefix+table+"s", false); err != nil {
			return nil, err
		}
		if _, err := j.run(ctx, "CREATE TABLE "+table+" AS FROM read_json('rows.json')"); err != nil {
			return nil, err
		}
	}
	_, err := j.run(ctx, j.sections["views"].sql)
	return j, err
}

// check compares the final rows of a topic with those of a query.
func (j *judge) check(ctx context.Context, form, topic string) error {
	query := baseQuery(form)
	updating := slices.Contains([]string{"q3", "q4", "q5", "q6", "q9", "q15", "q16", "q17", "q18", "q19"}, query)
	if err := j.dump(ctx, topic, updating); err != nil {
		return err
	}
	result := "FROM written"
	if form != query && j.sections[form].sql != "" { // it brings the rows into the shape of the query
		result = j.sections[form].sql
	}
	expected, actual, ok := strings.Cut(j.sections[query].sql, "\n=\n")
	if !ok {
		actual = "SELECT COLUMNS(lambda c: c IN getvariable('names')) FROM (FROM expected WHERE false UNION ALL BY NAME FROM result)"
	}
	out, err := j.run(ctx, fmt.Sprintf(`
		CREATE TEMP TABLE written AS FROM read_json('rows.json');
		CREATE TEMP VIEW result AS %s;
		CREATE TEMP TABLE expected AS %s;
		SET VARIABLE names = (SELECT list(column_name) FROM (DESCRIBE expected));
		CREATE TEMP TABLE actual AS %s;
		SELECT 'nothing is expected' WHERE NOT EXISTS (FROM expected);
		SELECT 'missing', count(*) OVER (), * FROM (FROM expected EXCEPT ALL FROM actual) LIMIT 3;
		SELECT 'extra', count(*) OVER (), * FROM (FROM actual EXCEPT ALL FROM expected) LIMIT 3;`, result, expected, actual))
	if err == nil && len(out) > 0 {
		err = fmt.Errorf("%w:\n%s", errWrong, out)
	}
	return err
}

func (j *judge) run(ctx context.Context, sql string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "duckdb", "-bail", "-csv", "-noheader", "events.db")
	cmd.Dir, cmd.Stdin = j.dir, strings.NewReader(sql+";\n")
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("duckdb: %w: %s", err, out)
	}
	return bytes.TrimSpace(out), nil
}

// dump writes the values of a topic to rows.json. If it is updating, only the last value of each key counts.
func (j *judge) dump(ctx context.Context, topic string, updating bool) error {
	f, err := os.Create(filepath.Join(j.dir, "rows.json"))
	if err != nil {
		return err
	}
	w, last := bufio.NewWriterSize(f, 1<<20), map[string][]byte{}
	write := func(value []byte) { // Flush reports an error
		if len(value) > 0 && value[0] != '{' {
			value = fmt.Appendf(nil, `{"line":%q}`, value)
		}
		_, _ = w.Write(value)
		_ = w.WriteByte('\n')
	}
	err = readTopic(ctx, j.brokers, topic, func(r *kgo.Record) {
		if updating && r.Key != nil {
			last[string(r.Key)] = bytes.Clone(r.Value)
		} else {
			write(r.Value)
		}
	})
	for _, value := range last {
		write(value)
	}
	return errors.Join(err, w.Flush(), f.Close())
}
