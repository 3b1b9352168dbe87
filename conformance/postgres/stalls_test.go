package postgres

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
	weirconnect "github.com/weirstream/weir/connect"
	"github.com/weirstream/weir/connect/connectors/postgres"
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
	rig.Wait(t, "streaming", func() bool {
		return len(db.list("SELECT slot_name FROM pg_replication_slots WHERE active AND slot_name = current_database()")) == 1
	})
	for name, wrong := range map[string]bool{first: false, "second": true} {
		found := weirconnect.Examine(t.Context(), cdc.NewTask(t, postgres.Source(), name, filtered("public.a")).Values)
		if slices.ContainsFunc(found, func(f weirconnect.Finding) bool { return f.Verdict == weirconnect.Wrong }) != wrong {
			t.Errorf("%s: %v", name, found)
		}
	}
	w.Create("second", filtered("public.b"))
	awaitStatus(t, w, "second", "is in use by connector premi", true)
	cdc.Equal(t, db.list("SELECT tablename FROM pg_publication_tables"), "a")
	if status, message := w.Request("DELETE", "/connectors/"+url.PathEscape(first), nil); status != http.StatusNoContent {
		t.Fatal(status, message)
	}
	awaitStatus(t, w, "second", "FAILED", false)
}
