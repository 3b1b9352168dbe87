package bench

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstream/weir/internal/tools/bench/carry"
	"github.com/weirstream/weir/internal/tools/bench/page"
	"github.com/weirstream/weir/internal/tools/bench/rig"
	"github.com/weirstream/weir/internal/tools/bench/tables"
)

const sectionTables = "Tables"

// connectRun runs a workload on a Connect worker.
type connectRun func(carry.Run, context.Context) (*rig.Figures, error)

// connectRows compares Weir's Connect worker with Kafka Connect. Both use a Weir broker.
func connectRows() []*Row {
	row := func(name string, run connectRun, metrics ...metric) *Row {
		return &Row{
			Section: sectionConnect, Name: "connect: " + name, Mode: allPagecache, once: true, metrics: metrics,
			runWeir: connectBenchmark(run, false), runKafka: connectBenchmark(run, true),
		}
	}
	in := row("file to topic", carry.Run.FileToTopic, throughput(0, 1), recordsPerCPU(3))
	out := row("topic to file", carry.Run.TopicToFile, throughput(0, 1), recordsPerCPU(3))
	table := row("topic to PostgreSQL by upsert", carry.Run.ToPostgres, throughput(.7, 0), cpuPerRecord(0))
	table.runKafka, table.runBaseline = nil, func(ctx context.Context, _ *runner) (*Result, error) {
		return connectResult(carry.PlainPostgres(ctx))
	}
	idle := row("idle worker", carry.Run.Idle, value("memory", page.Bytes, 0, .2))
	return append([]*Row{in, out, table, idle}, databaseRows()...)
}

// databaseRows moves a PostgreSQL table through each connector in each format, and then ten times the rows.
func databaseRows() []*Row {
	var all, long []*Row
	for _, c := range []struct {
		name, json string
		connector  tables.Connector
		ofCopy     float64
	}{
		{"SQL source", "JSON with schemas", tables.Source, .15},
		{"CDC snapshot", "JSON without schemas", tables.Snapshot, .15},
		{"SQL sink, insert", "JSON with schemas", tables.Insert, .4},
		{"SQL sink, upsert", "JSON with schemas", tables.Upsert, .3},
	} {
		w := tables.Workload{Connector: c.connector, Rows: mb, Copy: true}
		json := databaseRow(c.name+", "+c.json, w, c.ofCopy, 0)
		if c.connector == tables.Snapshot {
			json.runKafka = debeziumBenchmark(w)
		}
		if c.connector != tables.Upsert {
			ten := databaseRow(c.name+", "+c.json, tables.Workload{Connector: c.connector, Rows: 10 * mb}, 0, 1.2)
			ten.long, ten.runBaseline = true, resultOf(json)
			long = append(long, ten)
		}
		w.Avro = true
		all = append(all, json, databaseRow(c.name+", Avro", w, c.ofCopy, 0))
	}
	return slices.Concat(all, []*Row{
		backlogRow("200,000 transactions of pgbench", tables.Backlog{Transactions: 200_000}, 1),
		backlogRow("800,000 uniform updates, 5% of them deletes", tables.Backlog{Uniform: true, Transactions: 800_000}, .5),
	}, long)
}

// backlogRow returns a row from table to table, with a target for the ratio of its throughput to a subscription's.
func backlogRow(name string, b tables.Backlog, ratio float64) *Row {
	memory := resident(0)
	memory.name = "peak memory"
	return pairedRow("tables: a backlog of "+name, b.Run, throughput(ratio, 0), cpuPerRecord(0), memory)
}

// databaseRow returns a row with targets for the ratios of throughput and of CPU time to the baseline's. The baseline is
// COPY, which the run on Weir measures on its own server.
func databaseRow(name string, w tables.Workload, throughputRatio, cpuRatio float64) *Row {
	rate, cpu, memory := throughput(throughputRatio, 0), cpuPerRecord(0), resident(256)
	cpu.target.Baseline, memory.name = cpuRatio, "peak memory"
	return pairedRow(fmt.Sprintf("tables: %d million rows, %s", w.Rows/mb, name), w.Run, rate, cpu, memory)
}

// pairedRow returns a row whose run also measures the baseline.
func pairedRow(name string, run func(context.Context, rig.Config) (ours, baseline *rig.Figures, err error), metrics ...metric) *Row {
	var copied *rig.Figures
	return &Row{
		Section: sectionTables, Name: name, Mode: allPagecache, once: true, metrics: metrics,
		runWeir: connectBenchmark(func(r carry.Run, ctx context.Context) (*rig.Figures, error) {
			f, baseline, err := run(ctx, rig.Config(r))
			copied = baseline
			return f, err
		}, false),
		runBaseline: func(context.Context, *runner) (*Result, error) {
			if copied == nil {
				return nil, errNotMeasured
			}
			return connectResult(copied, nil)
		},
	}
}

// debeziumBenchmark runs a snapshot on Kafka Connect, with the jars in the directory DEBEZIUM_LIBS.
func debeziumBenchmark(w tables.Workload) benchmark {
	w.Debezium, w.Copy = os.Getenv("DEBEZIUM_LIBS"), false
	return connectBenchmark(func(r carry.Run, ctx context.Context) (*rig.Figures, error) {
		if w.Debezium == "" {
			return nil, fmt.Errorf("%w, or no Debezium jars in DEBEZIUM_LIBS", ErrNoKafka)
		}
		f, _, err := w.Run(ctx, rig.Config(r))
		return f, err
	}, true)
}

// resultOf returns a baseline that is Weir's result in an earlier row. It runs that row if it was not selected.
func resultOf(earlier *Row) benchmark {
	return func(ctx context.Context, s *runner) (*Result, error) {
		if earlier.Ours != nil {
			return earlier.Ours, nil
		}
		return earlier.runWeir(ctx, s)
	}
}

// connectBenchmark returns a benchmark that runs on Weir's worker, or on Kafka Connect if java is set.
func connectBenchmark(run connectRun, java bool) benchmark {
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

func connectResult(f *rig.Figures, err error) (*Result, error) {
	if err != nil {
		return nil, err
	}
	r := &Result{Records: f.Records, Bytes: f.Records * carry.LineBytes, Requests: 1, RSS: f.Resident, Value: float64(f.Resident)}
	r.setInterval(f.From, f.To)
	return r, nil
}
