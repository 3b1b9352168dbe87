package tables

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/tools/bench/rig"
)

func (r *run) measureSource(ctx context.Context) (*rig.Figures, error) {
	if err := r.fillTable(ctx); err != nil {
		return nil, fmt.Errorf("fill the table: %w", err)
	}
	if _, err := r.worker.Kafka.CreateTopic(ctx, 1, 1, nil, r.topic()); err != nil {
		return nil, err
	}
	f, err := r.runConnector(ctx, r.endOffset)
	if err != nil {
		return nil, err
	}
	// Progress was measured in offsets, some of which belong to transaction markers.
	f.Records, err = r.verifyTopic(ctx, r.Rows-f.Records, r.Rows)
	return f, err
}

// fillTable leaves no work for the first reader, for autovacuum or for the checkpointer.
func (r *run) fillTable(ctx context.Context) error {
	if err := execAll(ctx, r.db.Conn, "BEGIN", "TRUNCATE orders"); err != nil { // FREEZE requires it
		return err
	}
	if _, err := r.db.Conn.PgConn().CopyFrom(ctx, &text{last: row(r.Rows)}, "COPY orders FROM STDIN (FREEZE)"); err != nil {
		return err
	}
	return execAll(ctx, r.db.Conn, "COMMIT", "VACUUM ANALYZE orders", "CHECKPOINT")
}

func (r *run) endOffset(ctx context.Context) (int64, error) {
	ends, err := r.worker.Kafka.ListEndOffsets(ctx, r.topic())
	end, _ := ends.Lookup(r.topic(), 0)
	return end.Offset, errors.Join(err, ends.Error())
}

// verifyTopic checks that the topic has one committed record per row. It returns the number of records with an offset
// in [from, to).
func (r *run) verifyTopic(ctx context.Context, from, to int64) (int64, error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(r.worker.Broker), kgo.ConsumeTopics(r.topic()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	if err != nil {
		return 0, err
	}
	defer client.Close()
	var all, between, next int64
	for end := r.Rows; all < r.Rows || next < end; {
		limited, cancel := context.WithTimeout(ctx, time.Minute)
		fetches := client.PollFetches(limited)
		cancel()
		if err := fetches.Err(); err != nil {
			return 0, fmt.Errorf("the topic has only %d records for %d rows: %w", all, r.Rows, err)
		}
		fetches.EachRecord(func(record *kgo.Record) {
			next = record.Offset + 1
			if record.Attrs.IsControl() {
				return
			}
			all++
			if from <= record.Offset && record.Offset < to {
				between++
			}
		})
		if all > r.Rows {
			return 0, fmt.Errorf("the topic has at least %d records for %d rows", all, r.Rows)
		}
		if end, err = r.endOffset(ctx); err != nil {
			return 0, err
		}
	}
	return between, nil
}

// copyTo measures COPY TO, and discards its output.
func (r *run) copyTo(ctx context.Context) (*rig.Figures, error) {
	return r.measureStatement(func() (pgconn.CommandTag, error) {
		return r.db.Conn.PgConn().CopyTo(ctx, io.Discard, "COPY orders TO STDOUT")
	})
}
