package records

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/admin/recordjson"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
)

// writeFunc writes one record of an export.
type writeFunc func(*kgo.Record) error

// export writes all records of a query, one partition after the other. It leaves out aborted and open transactions, since an
// import would commit their records.
func (t *topic) export(ctx context.Context, q *query, write writeFunc) error {
	f, err := t.newFilter(ctx, q)
	if err != nil {
		return err
	}
	ranges, err := t.ranges(ctx, q, f)
	if err != nil {
		return err
	}
	for _, r := range ranges {
		var failed error
		scanner := t.scanner(r.partition)
		err := scanner.Scan(ctx, r.low, min(r.high, r.stable), func(record *kgo.Record) bool {
			var matches bool
			if matches, failed = f.match(ctx, record); matches {
				failed = write(record)
			}
			return failed == nil
		})
		if err := cmp.Or(err, failed); err != nil {
			return err
		}
		if down := t.decoder.down.Load(); down != nil && q.filtered() {
			return fmt.Errorf("cannot search records that have a schema: %w", *down)
		}
	}
	return nil
}

// jsonWriter writes the lines of weir consume -o json.
func (t *topic) jsonWriter(ctx context.Context, w io.Writer) writeFunc {
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	return func(r *kgo.Record) error {
		line := recordjson.From(r)
		line.KeyJSON, _ = t.decoder.decode(ctx, schemajson.Key(r)) // the line has the bytes in any case
		line.ValueJSON, _ = t.decoder.decode(ctx, schemajson.Value(r))
		return e.Encode(line)
	}
}

// CSVHeader is the first line of an export in CSV.
const CSVHeader = "partition,offset,timestamp,key,value,headers\n"

// csvWriter writes rows for people to read. Unlike JSON lines, they do not keep every byte.
func (t *topic) csvWriter(ctx context.Context, w io.Writer) writeFunc {
	rows := csv.NewWriter(w)
	return func(r *kgo.Record) error {
		headers := make([]string, len(r.Headers))
		for i, h := range r.Headers {
			headers[i] = printable([]byte(h.Key)) + "=" + printable(h.Value)
		}
		return rows.WriteAll([][]string{{
			strconv.Itoa(int(r.Partition)), strconv.FormatInt(r.Offset, 10), r.Timestamp.UTC().Format("2006-01-02T15:04:05.000Z"),
			readable.DefuseFormulas(printable(t.decoder.text(ctx, schemajson.Key(r)))), readable.DefuseFormulas(printable(t.decoder.text(ctx, schemajson.Value(r)))),
			readable.DefuseFormulas(strings.Join(headers, "\n")),
		}})
	}
}

func printable(b []byte) string {
	if readable.IsText(b) {
		return string(b)
	}
	return "base64:" + base64.StdEncoding.EncodeToString(b)
}
