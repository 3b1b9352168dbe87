package tables

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/internal/tools/bench/process"
	"github.com/weirstream/weir/internal/tools/bench/rig"
)

// Backlog is a run from table to table. Change capture with the SQL sink, and then a subscription, each apply the same changes to a
// database of their own on a second server. Both times include their start, but not that of the worker or the servers.
type Backlog struct {
	// Uniform selects updates of random rows of one table, one in twenty of them a deletion. Otherwise the transactions are those of
	// pgbench at scale 1, with its foreign keys.
	Uniform      bool
	Transactions int64
}

// workload has the SQL of a backlog. Each table has the columns id and balance, and a row 0 that only the last transaction changes.
type workload struct {
	tables      []string
	create      string
	transaction string // the body of a loop over i; account is random
	changes     int64  // in a transaction
}

func (b Backlog) workload() workload {
	if b.Uniform {
		return workload{
			tables: []string{"accounts"}, changes: 1,
			create: fmt.Sprintf(`CREATE TABLE accounts (id int PRIMARY KEY, branch int, balance int, filler char(84));
				INSERT INTO accounts SELECT i, 1, 0, '' FROM generate_series(0, %d) i`, b.accounts()),
			transaction: `IF i % 20 = 0 THEN DELETE FROM accounts WHERE id = account;
				ELSE UPDATE accounts SET balance = balance + i % 999 WHERE id = account; END IF;`,
		}
	}
	return workload{
		tables: []string{"branches", "tellers", "accounts", "history"}, changes: 4,
		create: fmt.Sprintf(`CREATE TABLE branches (id int PRIMARY KEY, balance int, filler char(88));
			CREATE TABLE tellers (id int PRIMARY KEY, branch int REFERENCES branches, balance int, filler char(84));
			CREATE TABLE accounts (id int PRIMARY KEY, branch int REFERENCES branches, balance int, filler char(84));
			CREATE TABLE history (id int PRIMARY KEY, teller int REFERENCES tellers, branch int REFERENCES branches,
				account int REFERENCES accounts, balance int, at timestamp, filler char(22));
			INSERT INTO branches VALUES (0, 0), (1, 0); INSERT INTO tellers SELECT i, 1, 0 FROM generate_series(0, 10) i;
			INSERT INTO accounts SELECT i, 1, 0, '' FROM generate_series(0, %d) i; INSERT INTO history (id, balance) VALUES (0, 0)`, b.accounts()),
		transaction: `UPDATE accounts SET balance = balance + i % 999 WHERE id = account;
			UPDATE tellers SET balance = balance + i % 999 WHERE id = 1 + account % 10;
			UPDATE branches SET balance = balance + i % 999 WHERE id = 1;
			INSERT INTO history VALUES (i, 1 + account % 10, 1, account, i % 999, now());`,
	}
}

// accounts is enough for few uniform updates to meet a deleted row, or another update in their batch.
func (b Backlog) accounts() int64 {
	if b.Uniform {
		return b.Transactions
	}
	return min(b.Transactions, 100_000)
}

// Run measures both, and verifies the copies. The figures of the connectors have the worker's CPU time and peak memory.
func (b Backlog) Run(ctx context.Context, c rig.Config) (connectors, subscription *rig.Figures, err error) {
	subscription, err = rig.WithPostgres(ctx, "logical", func(source *rig.Postgres) (*rig.Figures, error) {
		return rig.WithPostgres(ctx, "replica", func(target *rig.Postgres) (*rig.Figures, error) {
			r := &backlogRun{workload: b.workload(), transactions: b.Transactions, source: source, target: target}
			subscriber, err := r.prepare(ctx, b.accounts())
			if err != nil {
				return nil, err
			}
			defer func() { _ = subscriber.Close(ctx) }()
			if connectors, err = rig.WithWorker(ctx, c, "", func(w *rig.Worker) (*rig.Figures, error) { return r.connect(ctx, w) }); err != nil {
				return nil, err
			}
			return r.measure(ctx, subscriber, 0, func() error {
				return execAll(ctx, subscriber, "CREATE SUBSCRIPTION backlog CONNECTION 'postgres://bench@"+source.Addr+"/postgres' "+
					"PUBLICATION backlog WITH (copy_data = false, create_slot = false, slot_name = subscription)")
			})
		})
	})
	return connectors, subscription, err
}

type backlogRun struct {
	workload
	transactions   int64
	source, target *rig.Postgres
}

// prepare creates the three sets of tables and the backlog. It returns a connection to the subscriber's database.
func (r *backlogRun) prepare(ctx context.Context, accounts int64) (*pgx.Conn, error) {
	if err := execAll(ctx, r.target.Conn, r.create, "VACUUM ANALYZE", "CREATE DATABASE subscriber TEMPLATE postgres"); err != nil {
		return nil, err
	}
	statements := []string{
		r.create, "VACUUM ANALYZE", "CREATE PUBLICATION backlog FOR TABLE " + strings.Join(r.tables, ", "),
		"SELECT pg_create_logical_replication_slot(name, 'pgoutput') FROM unnest(ARRAY['connector', 'subscription']) name",
		fmt.Sprintf(`DO $$ DECLARE account int; BEGIN PERFORM setseed(0); FOR i IN 1..%d LOOP account = 1 + floor(random() * %d); %s COMMIT;
			END LOOP; END $$`, r.transactions, accounts, r.transaction),
	}
	for _, table := range r.tables {
		statements = append(statements, "UPDATE "+table+" SET balance = 1 WHERE id = 0")
	}
	if err := execAll(ctx, r.source.Conn, append(statements, "CHECKPOINT")...); err != nil {
		return nil, err
	}
	return pgx.Connect(ctx, "postgres://bench@"+r.target.Addr+"/subscriber")
}

func (r *backlogRun) connect(ctx context.Context, w *rig.Worker) (*rig.Figures, error) {
	topics := make([]string, len(r.tables))
	for i, table := range r.tables {
		topics[i] = w.ID + ".public." + table
	}
	if _, err := w.Kafka.CreateTopics(ctx, 1, 1, nil, topics...); err != nil {
		return nil, err
	}
	if err := w.AwaitGroup(ctx); err != nil {
		return nil, err
	}
	const converter = "org.apache.kafka.connect.json.JsonConverter"
	source := map[string]string{
		"connector.class": "postgres-cdc", "database.hostname": "127.0.0.1", "database.port": r.source.Port(), "database.user": "bench",
		"database.dbname": "postgres", "topic.prefix": w.ID, "slot.name": "connector", "publication.name": "backlog", "snapshot.mode": "no_data",
		"tombstones.on.delete": "false", "extended.headers.enabled": "false", "key.converter": converter, "value.converter": converter,
	}
	sink := map[string]string{
		"connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "connection.url": r.target.JDBCURL(), "topics": strings.Join(topics, ","),
		"insert.mode": "upsert", "pk.mode": "record_key", "write.as.replica": "true", "table.name.format": "${source.table}",
		"key.converter": converter, "value.converter": converter,
	}
	f, err := r.measure(ctx, r.target.Conn, w.PID(), func() error {
		return errors.Join(w.Configure(ctx, w.ID+"-source", source), w.Configure(ctx, w.ID+"-sink", sink))
	})
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, w.Said())
	}
	f.Resident, err = w.PeakMemory()
	return f, err
}

// measure starts a process that applies the backlog, waits until a copy has the last change of each table, and verifies it.
func (r *backlogRun) measure(ctx context.Context, to *pgx.Conn, pid int, start func() error) (f *rig.Figures, err error) {
	const timeout, pollInterval = 10 * time.Minute, 20 * time.Millisecond
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	f = &rig.Figures{Records: r.transactions * r.changes}
	if err := execAll(ctx, to, "CHECKPOINT"); err != nil {
		return nil, err
	}
	if f.From, err = process.Mark(pid); err != nil {
		return nil, err
	}
	err = start()
	for left := r.tables; len(left) > 0 && err == nil; {
		var arrived bool
		if err = to.QueryRow(limited, "SELECT balance = 1 FROM "+left[0]+" WHERE id = 0").Scan(&arrived); arrived {
			left = left[1:]
			continue
		}
		select {
		case <-limited.Done(): // the next query returns the error
		case <-time.After(pollInterval):
		}
	}
	if err != nil {
		return nil, fmt.Errorf("apply the backlog: %w", err)
	}
	if f.To, err = process.Mark(pid); err != nil {
		return nil, err
	}
	return f, r.verify(ctx, to)
}

func (r *backlogRun) verify(ctx context.Context, to *pgx.Conn) error {
	for _, table := range r.tables {
		var want, got string
		query := "SELECT md5(string_agg(t::text, ' ' ORDER BY id)) FROM " + table + " t"
		if err := errors.Join(r.source.Conn.QueryRow(ctx, query).Scan(&want), to.QueryRow(ctx, query).Scan(&got)); err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("the copy of %s differs from its source", table)
		}
	}
	return nil
}
