package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"

	"github.com/jackc/pgx/v5"
	"github.com/twmb/franz-go/pkg/kgo"
)

// warehouse consumes order events. It writes the effects of an event and the next offset to read in
// one database transaction, so each event is applied exactly once.
type warehouse struct {
	db      *pgx.Conn
	brokers []string
	out     io.Writer
	next    map[int32]int64
}

// run consumes events until ctx is done.
func (w *warehouse) run(ctx context.Context, partitions int) error {
	from, err := w.loadOffsets(ctx, partitions)
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(w.brokers...), kgo.ConsumePartitions(from), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer client.Close()
	for {
		fetches := client.PollFetches(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err := fetches.Err(); err != nil {
			return err
		}
		if err := w.apply(ctx, fetches); err != nil {
			return err
		}
	}
}

// loadOffsets returns the offsets to resume from.
func (w *warehouse) loadOffsets(ctx context.Context, partitions int) (map[string]map[int32]kgo.Offset, error) {
	w.next = map[int32]int64{}
	from := map[int32]kgo.Offset{}
	for p := range int32(partitions) {
		const query = "insert into outbox_example.positions values ($1, 0) on conflict (partition) do update set partition = $1 returning next"
		var next int64
		if err := w.db.QueryRow(ctx, query, p).Scan(&next); err != nil {
			return nil, err
		}
		w.next[p], from[p] = next, kgo.NewOffset().At(next)
	}
	return map[string]map[int32]kgo.Offset{topic: from}, nil
}

// errFenced stops a warehouse instance after another one has taken over.
var errFenced = errors.New("another warehouse instance has advanced the stored offsets")

// apply stores the fetched events and their offsets in one transaction.
func (w *warehouse) apply(ctx context.Context, fetches kgo.Fetches) error {
	var events []order
	next := map[int32]int64{}
	for r := range fetches.RecordsAll() {
		var o order
		if err := json.Unmarshal(r.Value, &o); err != nil {
			return fmt.Errorf("event at offset %d of partition %d: %w", r.Offset, r.Partition, err)
		}
		events = append(events, o)
		next[r.Partition] = r.Offset + 1
	}
	err := pgx.BeginFunc(ctx, w.db, func(tx pgx.Tx) error {
		for p, offset := range next {
			updated, err := tx.Exec(ctx, "update outbox_example.positions set next = $3 where partition = $1 and next = $2", p, w.next[p], offset)
			if err != nil {
				return err
			}
			if updated.RowsAffected() == 0 {
				return errFenced
			}
		}
		for _, o := range events {
			if _, err := tx.Exec(ctx, "insert into outbox_example.heard (order_id, status) values ($1, $2)", o.ID, o.Status); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	maps.Copy(w.next, next)
	for _, o := range events {
		if _, err := fmt.Fprintf(w.out, "order %d is %s\n", o.ID, o.Status); err != nil {
			return err
		}
	}
	return nil
}
