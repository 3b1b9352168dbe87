package mysql

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

func TestAFilterThatMatchesNothingIsInTheStatus(t *testing.T) {
	db, w := open(t), cdc.StartWorker(t)
	db.run("CREATE TABLE orders (id int PRIMARY KEY)")
	want := "no table matches " + db.name + ".ordres (did you mean " + db.name + ".orders?)"
	more := config{"table.include.list": db.name + ".ordres"}
	db.task(more).WantFinding(true, want)
	w.Create("cdc", db.source(more))
	rig.Wait(t, "the warning", func() bool { return strings.Contains(w.Status("cdc"), want) })
	db.run("CREATE TABLE ordres (id int PRIMARY KEY)")
	rig.Wait(t, "no warning", func() bool { return !strings.Contains(w.Status("cdc"), `"trace"`) })
}
