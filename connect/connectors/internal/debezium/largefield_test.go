package debezium

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

func TestLargeFieldIsWrittenWhenItChanges(t *testing.T) {
	stored, partition := map[string]map[string]any{}, map[string]any{"server": "db"}
	task := plugin.Task{Position: func(p map[string]any) map[string]any { return stored[fmt.Sprint(p)] }}
	long := strings.Repeat("a", maxInline+1)
	for i, step := range []struct {
		text      string
		positions int
	}{{"short", 1}, {long, 2}, {long, 1}, {long + "b", 2}} {
		f := LargeField{Name: "tables"} // as after a restart
		f.Offset(task, partition)
		positions := f.Split([]plugin.Position{{Partition: partition, Offset: map[string]any{"pos": i, "tables": step.text}}})
		for _, p := range positions {
			stored[fmt.Sprint(p.Partition)] = p.Offset
		}
		if got := f.Offset(task, partition); len(positions) != step.positions || got["tables"] != step.text || got["pos"] != i {
			t.Errorf("step %d has %d positions, and the offset %.50v", i, len(positions), got)
		}
	}
	stored[fmt.Sprint(partition)]["tables_checksum"] = checksum(long)
	if got := new(LargeField{Name: "tables"}).Offset(task, partition); got["tables"] != nil {
		t.Error("an older offset got the newer text")
	}
}
