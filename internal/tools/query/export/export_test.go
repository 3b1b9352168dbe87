//go:build integration

package export_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"math"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/tools/query"
	"github.com/weirstream/weir/internal/tools/query/export"
	"github.com/weirstream/weir/internal/tools/query/table"
)

const memory = 16 << 20

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fill starts a broker whose topic t has these values. keys may be nil.
func fill(t *testing.T, keys []string, values ...string) *kgo.Client {
	client, err := kgo.NewClient(kgo.SeedBrokers(testcluster.Start(t)...), kgo.ProducerLinger(0))
	must(t, err)
	t.Cleanup(client.Close)
	_, err = kafka.EnsureTopic(t.Context(), client, kafka.Topic{Name: "t", Partitions: 1, Replicas: 1})
	must(t, err)
	var records []*kgo.Record
	for i, value := range values {
		records = append(records, &kgo.Record{Topic: "t", Value: []byte(value)})
		if keys != nil {
			records[i].Key = []byte(keys[i])
		}
	}
	must(t, client.ProduceSync(t.Context(), records...).FirstErr())
	return client
}

func write(t *testing.T, client *kgo.Client, out io.Writer) (report export.Report) {
	o := query.Options{Client: client, Reader: &readable.Reader{}, Limits: query.Limits{Memory: memory, Disk: 1 << 30}}
	must(t, query.Within(t.Context(), o, func(string) bool { return false }, func(ctx context.Context, catalog *table.Catalog) error {
		topic, err := catalog.Open(ctx, query.TableName("t"))
		must(t, err)
		must(t, catalog.FixEnds(ctx, []*table.Table{topic}, o.Ends))
		report, err = export.Write(ctx, out, topic, nil, memory)
		return err
	}))
	return report
}

// roundTrip exports the topic, and reads its rows back.
func roundTrip[Row any](t *testing.T, client *kgo.Client) (rows []Row, file *parquet.File, warnings []string) {
	var out bytes.Buffer
	report := write(t, client, &out)
	file, err := parquet.OpenFile(bytes.NewReader(out.Bytes()), int64(out.Len()))
	must(t, err)
	rows, err = parquet.Read[Row](bytes.NewReader(out.Bytes()), int64(out.Len()))
	must(t, err)
	return rows, file, report.Warnings
}

func TestColumnWithNaNHasNoBounds(t *testing.T) {
	const schema = `{"schema":{"type":"struct","fields":[{"field":"x","type":"double"},{"field":"y","type":"double"}]},"payload":`
	type row struct {
		X float64 `parquet:"x,optional"`
	}
	rows, file, _ := roundTrip[row](t, fill(t, nil, schema+`{"x":1.5,"y":1.5}}`, schema+`{"x":"NaN","y":2.5}}`))
	if len(rows) != 2 || rows[0].X != 1.5 || !math.IsNaN(rows[1].X) {
		t.Errorf("got the rows %v", rows)
	}
	for name, want := range map[string]bool{"x": false, "y": true} {
		leaf, _ := file.Schema().Lookup(name)
		c := file.Metadata().RowGroups[0].Columns[leaf.ColumnIndex]
		if bounds, index := c.MetaData.Statistics.MaxValue != nil, c.ColumnIndexOffset > 0; bounds != want || index != want {
			t.Errorf("%s: bounds %t and page bounds %t, want %t", name, bounds, index, want)
		}
	}
}

func liveBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // for the pools
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// gauge notes the most memory that is alive while a file is written.
type gauge struct{ live int64 }

func (g *gauge) Write(b []byte) (int, error) {
	g.live = max(g.live, liveBytes())
	return len(b), nil
}

func TestLongValuesStayWithinTheMemoryLimit(t *testing.T) {
	document := strings.Repeat("0123456789", 10_000)
	for name, field := range map[string]func(int) int{"one column": func(int) int { return 0 }, "a column each": func(i int) int { return i }} {
		t.Run(name, func(t *testing.T) {
			var values []string
			for i := range 2 * memory / len(document) {
				values = append(values, fmt.Sprintf(`{"f%d":"%s"}`, field(i), document))
			}
			client, out := fill(t, nil, values...), &gauge{}
			before := liveBytes()
			report := write(t, client, out)
			if grown := out.live - before; out.live == 0 || grown > memory || report.Rows != int64(len(values)) {
				t.Errorf("%d of %d rows took %d MiB", report.Rows, len(values), grown>>20)
			}
			runtime.KeepAlive(values)
		})
	}
}

func TestBrokenCharactersAreReplaced(t *testing.T) {
	type row struct {
		Doc  string `parquet:"doc,optional"`
		Text string `parquet:"text,optional"`
	}
	for _, c := range []struct {
		name, value string
		want        row
		warning     string
	}{
		{"half a pair", `{"doc":{"a":"hi \ud83d","\uDE00":1.50,"a":1e400},"text":"\ud83d"}`, row{"{\"a\":\"hi \ufffd\",\"\ufffd\":1.50,\"a\":1e400}", "\ufffd"}, "doc of t"},
		{"whole characters", `{"doc":["\ud83d\ude00","\\ud83d"],"text":"é"}`, row{`["\ud83d\ude00","\\ud83d"]`, "é"}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			rows, _, warnings := roundTrip[row](t, fill(t, nil, c.value))
			if !slices.Equal(rows, []row{c.want}) || (len(warnings) == 0) != (c.warning == "") || !strings.HasPrefix(strings.Join(warnings, "\n"), c.warning) {
				t.Errorf("got %q with the warnings %q, want %q", rows, warnings, c.want)
			}
		})
	}
}

func TestWarnsOfColumnsThatBecomeText(t *testing.T) {
	client := fill(t, []string{"42", "word"},
		`{"mixed":1,"when":"2026-01-02","words":"a","none":null}`, `{"mixed":"n/a","when":"soon","words":"b","none":null}`)
	want := []string{
		"mixed of t is written as text, because its values have several types",
		"when of t is written as text, because only some of its values are times",
	}
	if got := write(t, client, io.Discard).Warnings; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
