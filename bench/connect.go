package bench

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/weirstream/weir/bench/carry"
	"github.com/weirstream/weir/bench/internal/page"
)

// connectRows compares Weir's Connect worker with Kafka Connect. Both use a Weir broker.
func connectRows() []*Row {
	row := func(name string, run func(carry.Run, context.Context) (*carry.Figures, error), metrics ...metric) *Row {
		return &Row{
			Section: sectionConnect, Name: "connect: " + name, Mode: allPagecache, once: true, metrics: metrics,
			runWeir: connectBenchmark(run, false), runKafka: connectBenchmark(run, true),
		}
	}
	in, out := row("file to topic", carry.Run.FileToTopic, recordsPerCPU(3)), row("topic to file", carry.Run.TopicToFile, recordsPerCPU(3))
	table := row("topic to PostgreSQL by upsert", carry.Run.ToPostgres, throughput(.7, 0), cpuPerRecord(0))
	table.runKafka, table.runBaseline = nil, func(ctx context.Context, _ *runner) (*Result, error) {
		return connectResult(carry.PlainPostgres(ctx))
	}
	idle := row("idle worker", carry.Run.Idle, value("memory", page.Bytes, 0, .2))
	return []*Row{in, out, table, idle}
}

// connectBenchmark returns a benchmark that runs on Weir's worker, or on Kafka Connect if java is set.
func connectBenchmark(run func(carry.Run, context.Context) (*carry.Figures, error), java bool) benchmark {
	return func(ctx context.Context, s *runner) (*Result, error) {
		r := carry.Run{Program: s.report.Program}
		if java {
			if r.Libs = s.report.KafkaLibs; r.Libs == "" {
				return nil, ErrNoKafka
			}
		}
		b, err := s.broker(ctx, allPagecache)
		if err != nil {
			return nil, err
		}
		s.topics++
		r.Broker, r.ID = b.Addr, fmt.Sprintf("bench-connect-%d", s.topics)
		r.Dir = filepath.Join(s.dir, r.ID)
		return connectResult(run(r, ctx))
	}
}

func connectResult(f *carry.Figures, err error) (*Result, error) {
	if err != nil {
		return nil, err
	}
	r := &Result{Records: f.Records, Bytes: f.Records * carry.LineBytes, Requests: 1, RSS: f.Resident, Value: float64(f.Resident)}
	r.setInterval(f.From, f.To)
	return r, nil
}
