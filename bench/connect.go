package bench

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/weirstream/weir/bench/carry"
)

// connectRows are connectors on our worker beside those on Kafka Connect, both for our broker.
func connectRows() []*Row {
	row := func(name string, run func(carry.Run, context.Context) (*carry.Figures, error), checks ...check) *Row {
		return &Row{Section: carried, Name: "connect: " + name, Mode: alike, once: true, ours: carrier(run, false), kafka: carrier(run, true), checks: checks}
	}
	in, out := row("file to topic", carry.Run.FileToTopic, records(3)), row("topic to file", carry.Run.TopicToFile, records(3))
	in.note = "lines of 100 B, and the FileStream connectors with their defaults. Weir's source sends in transactions, that of Kafka Connect does not."
	table := row("topic to PostgreSQL by upsert", carry.Run.ToPostgres, throughput(.7, 0))
	table.kafka, table.ceiling, table.null = nil, "pgx with multi-row inserts", func(ctx context.Context, _ *stage) (*Result, error) {
		return figures(carry.PlainPostgres(ctx))
	}
	table.note = "JSON without a schema, 100 B a row, and a server that commits without waiting for the disk. pgx has the rows in memory."
	megabytes := func(f float64) string { return fmt.Sprintf("%.1f MB", f/(1<<20)) }
	idle := row("idle worker", carry.Run.Idle, value("resident", megabytes, 0, .2))
	return []*Row{in, out, table, idle}
}

// carrier is the side of a row that our worker takes, or Kafka Connect.
func carrier(run func(carry.Run, context.Context) (*carry.Figures, error), java bool) side {
	return func(ctx context.Context, s *stage) (*Result, error) {
		r := carry.Run{Program: s.report.Program}
		if java {
			if r.Libs = s.report.KafkaLibs; r.Libs == "" {
				return nil, ErrNoKafka
			}
		}
		b, err := s.broker(ctx, alike)
		if err != nil {
			return nil, err
		}
		s.topics++
		r.Broker, r.ID = b.Addr, fmt.Sprintf("bench-connect-%d", s.topics)
		r.Dir = filepath.Join(s.dir, r.ID)
		return figures(run(r, ctx))
	}
}

func figures(f *carry.Figures, err error) (*Result, error) {
	if err != nil {
		return nil, err
	}
	r := &Result{Records: f.Records, Bytes: f.Records * carry.LineBytes, Requests: 1, RSS: f.Resident, Value: float64(f.Resident)}
	r.between(f.From, f.To)
	return r, nil
}
