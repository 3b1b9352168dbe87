package tables

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/internal/tools/bench/rig"
)

func (r *run) measureSink(ctx context.Context) (*rig.Figures, error) {
	encode := func(i int64) []byte { return row(i + 1).json() }
	if r.Avro {
		var registered struct {
			ID uint32 `json:"id"`
		}
		path := "/subjects/" + r.topic() + "-value/versions"
		if _, err := r.registry.Call(ctx, http.MethodPost, path, map[string]string{"schema": avroSchema}, &registered); err != nil {
			return nil, fmt.Errorf("register the schema: %w", err)
		}
		encode = func(i int64) []byte { return row(i + 1).avro(registered.ID) }
	}
	if err := r.worker.Fill(ctx, r.topic(), 1, r.Rows, encode); err != nil {
		return nil, fmt.Errorf("fill the topic: %w", err)
	}
	f, err := r.runConnector(ctx, r.db.SinkProgress)
	if err != nil {
		return nil, err
	}
	return f, r.verifyTable(ctx)
}

// verifyTable checks the number of rows, and the values of the last thousand.
func (r *run) verifyTable(ctx context.Context) error {
	var n int64
	if err := r.db.Conn.QueryRow(ctx, "SELECT count(*) FROM orders").Scan(&n); err != nil {
		return err
	}
	if n != r.Rows {
		return fmt.Errorf("the table has %d rows for %d records", n, r.Rows)
	}
	after := max(r.Rows-1000, 0)
	var got bytes.Buffer
	query := fmt.Sprintf("COPY (SELECT * FROM orders WHERE id > %d ORDER BY id) TO STDOUT", after)
	if _, err := r.db.Conn.PgConn().CopyTo(ctx, &got, query); err != nil {
		return err
	}
	want, err := io.ReadAll(&text{after: row(after), last: row(r.Rows)})
	if err == nil && !bytes.Equal(got.Bytes(), want) {
		err = fmt.Errorf("the rows after ID %d differ from their records: they start with %.200q, want %.200q", after, got.Bytes(), want)
	}
	return err
}

// copyFrom measures COPY FROM into the emptied table, from memory.
func (r *run) copyFrom(ctx context.Context) (*rig.Figures, error) {
	rows, err := io.ReadAll(&text{last: row(r.Rows)})
	if err != nil {
		return nil, err
	}
	if err := execAll(ctx, r.db.Conn, "TRUNCATE orders", "CHECKPOINT"); err != nil {
		return nil, err
	}
	return r.measureStatement(func() (pgconn.CommandTag, error) {
		return r.db.Conn.PgConn().CopyFrom(ctx, bytes.NewReader(rows), "COPY orders FROM STDIN")
	})
}
