// Package tables measures connectors that read or write a PostgreSQL table, and COPY or a subscription as their baseline.
package tables

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os/exec"
	"path/filepath"
	"strconv"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/tools/bench/process"
	"github.com/weirstream/weir/internal/tools/bench/rig"
)

// Connector is the way in which a workload moves the rows.
type Connector int

// The connectors of a [Workload].
const (
	Source   Connector = iota // the SQL source, by the primary key
	Snapshot                  // the initial snapshot of the CDC source
	Insert                    // the SQL sink
	Upsert                    // the SQL sink with insert.mode=upsert
)

// Workload is one run of a connector with one task, on a new worker and a new server.
type Workload struct {
	Connector Connector
	Avro      bool   // otherwise JSON, with schemas except in a snapshot
	Rows      int64  // the first fifth is a warm-up
	Debezium  string // directory of Debezium's jars, for a snapshot on Kafka Connect
	Copy      bool   // measure COPY too, after the connector
}

// run is a workload with its processes.
type run struct {
	Workload
	db       *rig.Postgres
	worker   *rig.Worker
	registry rest.Client
}

// Run measures the connector and verifies its output. The figures have the worker's peak memory. Those of COPY are nil
// unless w.Copy is set, and have neither CPU time nor memory.
func (w Workload) Run(ctx context.Context, c rig.Config) (connector, baseline *rig.Figures, err error) {
	r := &run{Workload: w}
	measure, measureCopy, walLevel := r.measureSource, r.copyTo, "replica"
	if w.Connector == Insert || w.Connector == Upsert {
		measure, measureCopy = r.measureSink, r.copyFrom
	}
	if w.Connector == Snapshot {
		walLevel = "logical"
	}
	baseline, err = rig.WithPostgres(ctx, walLevel, func(db *rig.Postgres) (*rig.Figures, error) {
		r.db = db
		if _, err := db.Conn.Exec(ctx, createTable); err != nil {
			return nil, err
		}
		var err error
		connector, err = rig.WithWorker(ctx, c, w.Debezium, func(worker *rig.Worker) (*rig.Figures, error) {
			r.worker = worker
			if w.Avro {
				registry, err := r.startRegistry(ctx)
				if err != nil {
					return nil, fmt.Errorf("start the registry: %w", err)
				}
				defer registry.Stop()
			}
			return measure(ctx)
		})
		if err != nil || !w.Copy {
			return nil, err
		}
		return measureCopy(ctx)
	})
	return connector, baseline, err
}

func (r *run) startRegistry(ctx context.Context) (*process.Process, error) {
	addr, err := process.FreeAddr()
	if err != nil {
		return nil, err
	}
	r.registry = rest.Client{URL: "http://" + addr, Name: "registry", Advice: "see its log"}
	w := r.worker
	cmd := exec.Command(w.Program, "registry", "run", //nolint:gosec,noctx // Stop terminates it and waits
		"--brokers", w.Broker, "--listen", addr, "--topic", w.ID+"-schemas", "--log-level", "warn")
	p, err := process.Start(filepath.Join(w.Dir, "registry.log"), cmd)
	if err != nil {
		return nil, err
	}
	return p, p.Await(ctx, func(ctx context.Context) error {
		_, err := r.registry.Call(ctx, http.MethodGet, "/subjects", nil, nil)
		return err
	})
}

// topic returns the name that both sources give to the table's topic.
func (r *run) topic() string { return r.worker.ID + ".public.orders" }

// config returns the connector's configuration: the keys that it requires, and its converters.
func (r *run) config() map[string]string {
	config := map[string]string{}
	for _, key := range []string{"key.converter", "value.converter"} {
		if r.Avro {
			config[key], config[key+".schema.registry.url"] = "io.confluent.connect.avro.AvroConverter", r.registry.URL
		} else {
			config[key] = "org.apache.kafka.connect.json.JsonConverter"
			config[key+".schemas.enable"] = strconv.FormatBool(r.Connector != Snapshot)
		}
	}
	maps.Copy(config, map[Connector]map[string]string{
		Source: {
			"connector.class": "JdbcSourceConnector", "connection.url": r.db.JDBCURL(), "table.whitelist": "orders",
			"mode": "incrementing", "incrementing.column.name": "id", "topic.prefix": r.worker.ID + ".public.",
		},
		Snapshot: {
			"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "topic.prefix": r.worker.ID,
			"database.hostname": "127.0.0.1", "database.port": r.db.Port(), "database.user": "bench", "database.dbname": "postgres",
			"decimal.handling.mode": "precise", // Debezium's default, which Weir does not assume without schemas
		},
		Insert: {"connector.class": "JdbcSinkConnector", "connection.url": r.db.JDBCURL(), "topics": r.topic(), "table.name.format": "orders"},
		Upsert: {
			"connector.class": "JdbcSinkConnector", "connection.url": r.db.JDBCURL(), "topics": r.topic(), "table.name.format": "orders",
			"insert.mode": "upsert", "pk.mode": "record_value", "pk.fields": "id",
		},
	}[r.Connector])
	return config
}

// runConnector runs the connector until progress has reached the number of rows.
func (r *run) runConnector(ctx context.Context, progress func(context.Context) (int64, error)) (*rig.Figures, error) {
	f, err := r.worker.RunConnector(ctx, r.config(), rig.Count{Warm: r.Rows / 5, All: r.Rows}, progress)
	if err != nil {
		return nil, err
	}
	f.Resident, err = r.worker.PeakMemory()
	return f, err
}

// measureStatement measures a COPY statement that must move all rows.
func (r *run) measureStatement(statement func() (pgconn.CommandTag, error)) (f *rig.Figures, err error) {
	f = &rig.Figures{Records: r.Rows}
	if f.From, err = process.Mark(0); err != nil {
		return nil, err
	}
	tag, err := statement()
	if err != nil {
		return nil, err
	}
	if tag.RowsAffected() != r.Rows {
		return nil, fmt.Errorf("COPY moved %d rows, want %d", tag.RowsAffected(), r.Rows)
	}
	f.To, err = process.Mark(0)
	return f, err
}

// execAll runs statements one by one, because some cannot run in a transaction.
func execAll(ctx context.Context, conn *pgx.Conn, statements ...string) error {
	for _, statement := range statements {
		if _, err := conn.Exec(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}
