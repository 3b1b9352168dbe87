package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5"

	"github.com/weirstream/weir/connect/connectors/internal/signaltopic"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/conditiontest"
)

var (
	recordVersion = flag.String("record", "", "write the offsets of this tree to internal/testing/released/testdata/VERSION")
	recordServer  = flag.String("postgres", "", "the URL of an empty database with wal_level=logical, for -record")
)

const releases = "../../../internal/testing/released/testdata"

// recordedRun is the content of postgres.json. All but the positions is what the server showed at the end.
type recordedRun struct {
	Positions map[string]plugin.Position // by the state of the task

	System                string
	Database, Publication uint32
	Tables                map[string]uint32 // OIDs
	Confirmed, End        uint64            // the LSNs of the slot and of the WAL
	WAL                   []recordedMessage
	Layouts               string // the catalog, without anything that a task has added
	Oldest, Next          uint32
}

type recordedMessage struct {
	LSN  uint64
	Data []byte
}

func eachRecordedRun(t *testing.T, test func(t *testing.T, run *recordedRun)) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(releases, "*", "postgres.json"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no recorded offsets in %s: %v", releases, err)
	}
	for _, file := range files {
		t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) {
			var run recordedRun
			text, err := os.ReadFile(file)
			if err := errors.Join(err, json.Unmarshal(text, &run)); err != nil {
				t.Fatal(err)
			}
			test(t, &run)
		})
	}
}

// TestReleasedOffsets resumes from the offsets that a task of an earlier version stored, in the WAL that the server wrote meanwhile.
// Each row after an offset is read once, no field is lost when the offset is stored again, and another server is rejected.
func TestReleasedOffsets(t *testing.T) {
	if *recordVersion != "" {
		recordOffsets(t, filepath.Join(releases, *recordVersion, "postgres.json"))
	}
	eachRecordedRun(t, func(t *testing.T, run *recordedRun) {
		for name, want := range map[string]string{
			"snapshot":             "snapshot public.orders [2], rows [6 7 8 9 10 11 12]",
			"streaming":            "rows [7 8 9 10 11 12]",
			"transaction":          "counts map[public.orders:2], rows [9 10 11 12]",
			"incremental snapshot": "request public.orders [2], rows [11 12]",
			"migration":            "gap public.customers, rows [12]",
		} {
			t.Run(name, func(t *testing.T) {
				p := run.Positions[name]
				s := run.resume(t, p)
				if got := describePosition(&s.at) + fmt.Sprint("rows ", run.follow(t, s)); got != want {
					t.Errorf("got %s, want %s", got, want)
				}
				s = run.resume(t, p)
				s.naming = config.Strategies().Naming(s.settings.Config, p.Offset)
				s.signals.topic = signaltopic.Open(t.Context(), s.settings.Config, p.Offset, nil) // it has no channel, so it starts nothing
				var again map[string]any
				text, err := json.Marshal(s.positions(s.at)[0].Offset)
				if err := errors.Join(err, json.Unmarshal(text, &again)); err != nil {
					t.Fatal(err)
				}
				for key, value := range p.Offset {
					if !reflect.DeepEqual(again[key], value) && (key != "snapshot_needed" || again[key] == nil) { // gaps get a kind
						t.Errorf("%s is stored as %v, and was %v", key, again[key], value)
					}
				}
				s.wal.System += "0"
				if err := s.locate(&s.at); !errors.As(err, new(*gapError)) {
					t.Errorf("on another server: %v", err)
				}
			})
		}
	})
}

// TestReleasedLayouts compares the tables in the offsets of an earlier version with the catalog after a migration.
func TestReleasedLayouts(t *testing.T) {
	eachRecordedRun(t, func(t *testing.T, run *recordedRun) {
		before := run.resume(t, run.Positions["streaming"]).at
		old, now := continuity.DecodeLayouts(before.layouts, before.checked), continuity.DecodeLayouts(run.Layouts, run.Oldest)
		now.Next, now.LSN = run.Next, run.End
		members := continuity.DecodeMembers(before.members)
		for name, oid := range run.Tables {
			if l := old.ByName(name); l == nil || l.OID != oid || !slices.Equal(l.Key, []int{1}) || now.ByOID(oid) == nil || !members.Has(oid) {
				t.Fatalf("%s has the OID %d, and the offset has %+v and %+v", name, oid, l, members)
			}
		}
		check := continuity.Check{
			Old: &old, Now: &now, Position: before.commit, Resumed: true, Truncates: true,
			Rows:          func(uint32, continuity.XID) continuity.Rows { return continuity.OlderRows },
			FillIsDefault: func(*continuity.Layout, int) bool { return true },
		}
		if !check.Run() || old.Publication != run.Publication {
			t.Errorf("no migration was found, or the publication is not %d: %+v", run.Publication, old)
		}
		for name, want := range map[string]string{
			"public.customers": "column name was renamed to title", "public.orders": "column state was added with a default", "public.signals": "",
		} {
			if got := now.ByName(name).Cause; got != want {
				t.Errorf("%s has the gap %q, want %q", name, got, want)
			}
		}

		after := run.resume(t, run.Positions["migration"]).at
		stored := continuity.DecodeLayouts(after.layouts, after.checked)
		if c := stored.ByName("public.orders").Columns[1]; c.Name != "state" || !c.Added || !c.Required || c.Fill == nil || *c.Fill != "new" {
			t.Errorf("the added column is %+v, want the value new for the older rows", c)
		}
	})
}

// resume returns a task that has accepted a position on the recorded server.
func (run *recordedRun) resume(t *testing.T, p plugin.Position) *source {
	t.Helper()
	s := &source{settings: configured(t)}
	s.wal = continuity.Server{Identity: continuity.Identity{System: run.System, Timeline: 1, Database: run.Database}, End: run.End}
	at, known := parsePosition(p.Offset)
	if err := errors.Join(checkOffset(s.settings.Config, p), s.locate(&at)); err != nil || !known || at.identity != s.wal.Identity {
		t.Fatalf("%v: %v", p, err)
	}
	todo, err := s.decide(true, at, slot{exists: true, plugin: "pgoutput", database: "shop", confirmed: run.Confirmed})
	if err != nil || todo != (plan{from: at.commit}) {
		t.Fatalf("the plan is %+v, %v", todo, err)
	}
	s.at, s.resume = at, at
	return s
}

// follow passes the WAL from the last known transaction on to a task, and returns the ids of the orders that are new to it. It leaves
// out the making of records, which needs the catalog.
func (run *recordedRun) follow(t *testing.T, s *source) (ids []int) {
	t.Helper()
	from, sent := min(s.at.commit, s.at.last.LSN), false
	replay := continuity.NewReplay(s.at.last, s.at.commit, run.Confirmed)
	s.at.counts.ID = "" // the end of the transaction would be a record
	for _, recorded := range run.WAL {
		m := walMessage{LSN: recorded.LSN, Data: string(recorded.Data)}
		parsed, err := pglogrepl.Parse(recorded.Data)
		if begin, ok := parsed.(*pglogrepl.BeginMessage); ok {
			if sent = uint64(begin.FinalLSN) >= from; sent && !replay.Done() {
				err = s.compare(t.Context(), replay, m)
			}
		}
		switch insert, isInsert := parsed.(*pglogrepl.InsertMessage); {
		case err != nil || !sent || !replay.Done() || m.Data[0] == 'R':
		case !isInsert:
			err = s.handleMessage(t.Context(), m)
		case s.trackChange(m) && insert.RelationID == run.Tables["public.orders"]:
			var id int
			id, err = strconv.Atoi(string(insert.Tuple.Columns[0].Data))
			ids = append(ids, id)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return ids
}

func describePosition(at *position) string {
	var text strings.Builder
	if at.tables != nil {
		fmt.Fprintf(&text, "snapshot %s %v, ", at.tables.table, at.tables.key)
	}
	if len(at.counts.Tables) > 0 {
		fmt.Fprintf(&text, "counts %v, ", at.counts.Tables)
	}
	for _, r := range at.queue.Requests {
		fmt.Fprintf(&text, "request %s %v, ", r.Table, r.Key)
	}
	for _, gap := range at.queue.Gaps {
		fmt.Fprintf(&text, "gap %s, ", gap.Table)
	}
	return text.String()
}

// recorder runs a task on a real server. It confirms nothing, so the slot keeps all changes.
type recorder struct {
	recordedRun
	t    *testing.T
	db   *pgx.Conn
	task *source
}

// recordOffsets gives the table orders the rows 1 to 5 for the snapshot, then 6, then 7 to 10 in one transaction, 11 after a
// migration, and finally 12.
func recordOffsets(t *testing.T, file string) {
	if *recordServer == "" {
		t.Fatal("-record needs -postgres URL")
	}
	db, err := pgx.Connect(t.Context(), *recordServer)
	r := &recorder{t: t, db: db, recordedRun: recordedRun{Positions: map[string]plugin.Position{}, Tables: map[string]uint32{}}}
	r.check(err)
	defer db.Close(t.Context())
	r.execute(`CREATE TABLE customers (id int PRIMARY KEY, name text); INSERT INTO customers VALUES (1, 'Ann'), (2, 'Bob');
		CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1), (2), (3), (4), (5);
		CREATE TABLE signals (id text PRIMARY KEY, type text, data text)`)
	server := db.Config()
	task, err := open(t.Context(), plugin.Task{
		Connector: "shop", Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
		Config: configured(t, "database.hostname", server.Host, "database.port", fmt.Sprint(server.Port), "database.user", server.User,
			"database.password", server.Password, "database.dbname", server.Database, "schema.include.list", "public",
			"signal.data.collection", "public.signals", "provide.transaction.metadata", "true", "status.update.interval.ms", "100",
			"max.batch.size", "2", "incremental.snapshot.chunk.size", "2").Config,
		Position: func(map[string]any) map[string]any { return nil },
		Progress: func(string, int64, int64) {}, Backlog: func(int64) {}, Conditions: &conditiontest.Set{},
	})
	r.check(err)
	r.task = task.(*source)
	r.readUntil("snapshot", func(at position) bool {
		return at.tables != nil && at.tables.table == "public.orders" && at.tables.key != nil
	})
	r.readUntil("streaming", func(at position) bool { return at.tables == nil })
	r.execute("INSERT INTO orders VALUES (6)")
	r.readUntil("streaming", func(at position) bool { return at.last.XID != 0 && at.xid == 0 })
	r.execute("INSERT INTO orders VALUES (7), (8), (9), (10)")
	r.readUntil("transaction", func(at position) bool { return at.xid != 0 })
	r.execute(`INSERT INTO signals VALUES ('again', 'execute-snapshot', '{"data-collections": ["public.orders"]}')`)
	r.readUntil("incremental snapshot", func(at position) bool { return at.queue.Running() && at.queue.Requests[0].Key != nil })
	r.readUntil("migration", func(at position) bool { return !at.queue.Running() })
	r.execute(`ALTER TABLE customers RENAME name TO title; ALTER TABLE orders ADD state text NOT NULL DEFAULT 'new';
		INSERT INTO orders VALUES (11)`)
	last := r.task.at.last
	r.readUntil("migration", func(at position) bool { return len(at.queue.Gaps) > 0 && at.last != last && at.xid == 0 })
	r.execute("INSERT INTO orders VALUES (12)")
	r.readServer()
	text, err := json.MarshalIndent(r.recordedRun, "", "\t")
	r.check(errors.Join(err, os.WriteFile(file, append(text, '\n'), 0o600)))
}

func (r *recorder) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *recorder) execute(statements string) {
	r.t.Helper()
	_, err := r.db.Exec(r.t.Context(), statements)
	r.check(err)
}

func (r *recorder) readUntil(name string, reached func(position) bool) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	for {
		batch, err := r.task.Read(ctx)
		if err != nil {
			r.t.Fatalf("waiting for the state %q: %v", name, err)
		}
		for _, p := range batch.Positions {
			if at, ok := parsePosition(p.Offset); ok && reached(at) {
				r.Positions[name] = p
				return
			}
		}
	}
}

// readServer closes the task, and reads the catalog and the slot.
func (r *recorder) readServer() {
	ctx := r.t.Context()
	layouts, _, err := r.task.catalog.Layouts(ctx)
	r.check(errors.Join(err, r.task.Close()))
	r.Layouts, r.Oldest, r.Next = layouts.Encode(), layouts.Oldest, layouts.Next
	for _, name := range []string{"public.customers", "public.orders", "public.signals"} {
		var oid uint32
		r.check(r.db.QueryRow(ctx, "SELECT $1::text::regclass::oid", name).Scan(&oid))
		r.Tables[name] = oid
	}
	r.check(r.db.QueryRow(ctx, `SELECT system_identifier::text, s.datoid, p.oid, (confirmed_flush_lsn - '0/0')::bigint,
		(pg_current_wal_flush_lsn() - '0/0')::bigint FROM pg_control_system(), pg_replication_slots s, pg_publication p WHERE slot_name = $1`, r.task.Slot).
		Scan(&r.System, &r.Database, &r.Publication, &r.Confirmed, &r.End))
	// The task's connection may still hold the slot, but not its copy.
	r.execute("SELECT pg_copy_logical_replication_slot('" + r.task.Slot + "', 'copy', true)")
	rows, err := r.db.Query(ctx, `SELECT (lsn - '0/0')::bigint, data
		FROM pg_logical_slot_peek_binary_changes('copy', NULL, NULL, 'proto_version', '1', 'publication_names', $1)`, r.task.Publication)
	r.check(err)
	r.WAL, err = pgx.CollectRows(rows, pgx.RowToStructByPos[recordedMessage])
	r.check(err)
}
