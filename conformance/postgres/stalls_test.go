package postgres

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	weirconnect "github.com/weirstream/weir/connect"
	"github.com/weirstream/weir/connect/connectors/postgres"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

func awaitStatus(t *testing.T, w *cdc.Worker, name, text string, present bool) {
	t.Helper()
	rig.Wait(t, "a change of "+text+" in the status", func() bool { return strings.Contains(w.Status(name), text) == present })
}

func TestAFilterThatMatchesNothingIsInTheStatus(t *testing.T) {
	db, w := open(t), cdc.StartWorker(t)
	db.run("CREATE TABLE orders (id int PRIMARY KEY)", "CREATE TABLE logs (id int PRIMARY KEY) PARTITION BY RANGE (id)",
		"CREATE TABLE logs_1 PARTITION OF logs DEFAULT")
	const want = "no table matches public.ordres (did you mean public.orders?)"
	more := config{"table.include.list": "public.ordres,public.logs_1", "status.update.interval.ms": 100}
	db.task(more).WantFinding(true, want)
	w.Create("cdc", db.source(more))
	awaitStatus(t, w, "cdc", `"trace":"`+want+`"`, true)
	db.run("CREATE TABLE ordres (id int PRIMARY KEY)")
	awaitStatus(t, w, "cdc", `"trace"`, false)
}

func TestASlotInUseFailsTheDoctorAndTheSecondConnector(t *testing.T) {
	db, w := open(t), cdc.StartWorker(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "CREATE TABLE b (id int PRIMARY KEY)")
	filtered := func(table string) config {
		return db.source(config{"publication.autocreate.mode": "filtered", "table.include.list": table})
	}
	first := "première " + strings.Repeat("x", 60) // the server changes such a name
	w.Create(first, filtered("public.a"))
	db.awaitStreams(1)
	for name, wrong := range map[string]bool{first: false, "second": true} {
		found := weirconnect.Examine(t.Context(), cdc.NewTask(t, postgres.Source(), name, filtered("public.a")).Values)
		if slices.ContainsFunc(found, func(f weirconnect.Finding) bool { return f.Verdict == weirconnect.Wrong }) != wrong {
			t.Errorf("%s: %v", name, found)
		}
	}
	const namesake = "a connector that is also named"
	for worker, warns := range map[*cdc.Worker]bool{w: false, cdc.StartWorker(t): true} {
		values := cdc.NewTask(t, postgres.Source(), first, filtered("public.a")).Values
		values["connector.class"] = "postgres-cdc"
		rig.Wait(t, "a warning only in the other cluster", func() bool {
			_, report := worker.Request("PUT", "/connector-plugins/postgres-cdc/config/validate", values)
			return strings.Contains(report, `"error_count":0`) && strings.Contains(report, namesake) == warns
		})
	}
	w.Create("second", filtered("public.b"))
	awaitStatus(t, w, "second", "is in use by connector premi", true)
	cdc.Equal(t, db.list("SELECT tablename FROM pg_publication_tables"), "a")
	if status, message := w.Request("DELETE", "/connectors/"+url.PathEscape(first), nil); status != http.StatusNoContent {
		t.Fatal(status, message)
	}
	awaitStatus(t, w, "second", "FAILED", false)
}

func TestAStatusNamesTheTransactionThatATaskWaitsFor(t *testing.T) {
	if !testkit.Full() {
		t.Skip("a wait is reported after 15 seconds; set TEST_FULL=1")
	}
	db, w := open(t), cdc.StartWorker(t)
	db.run("CREATE TABLE input (id serial PRIMARY KEY)", "CREATE TABLE locked (id serial PRIMARY KEY)", "INSERT INTO input DEFAULT VALUES")
	jdbc := func(class string, more config) config {
		more["connector.class"], more["connection.user"], more["value.converter"] = class, server.Admin, "JsonConverter"
		more["connection.url"] = fmt.Sprintf("jdbc:postgresql://127.0.0.1:%v/%s", server.Port, db.name)
		return more
	}
	polls := func(table string) config {
		return jdbc("sql-source", config{"table.whitelist": table, "mode": "bulk", "poll.interval.ms": 200, "topic.prefix": "x-"})
	}
	w.Create("input", polls("input"))
	w.Create("source", polls("locked"))
	w.Create("sink", jdbc("sql-sink", config{
		"topics": "x-input", "table.name.format": "locked", "insert.mode": "upsert",
		"pk.mode": "record_value", "pk.fields": "id",
	}))
	rig.Wait(t, "a row from the sink", func() bool { return len(db.list("SELECT id::text FROM locked")) == 1 })
	tx, err := db.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = tx.Rollback() }()
	var pid string
	if _, err := tx.Exec("INSERT INTO locked VALUES (9); LOCK TABLE locked"); err != nil {
		t.Fatal(err)
	}
	if err := tx.QueryRow("SELECT pg_backend_pid()::text").Scan(&pid); err != nil {
		t.Fatal(err)
	}
	const capture = "copié" // the server changes such a name
	w.Create(capture, db.source(config{"table.include.list": "public.input", "publication.autocreate.mode": "filtered"}))
	waits := map[string]string{"sink": "a write to the target", "source": "the read of public.locked", capture: "the task's start"}
	for name, what := range waits {
		awaitStatus(t, w, name, what+" is waiting for the transaction of server process "+pid+" (user ", true)
	}
	if err := tx.Rollback(); err != nil {
		t.Fatal(err)
	}
	for name := range waits {
		awaitStatus(t, w, name, `"trace"`, false)
	}
}
