package task

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/connect/internal/repair"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/exact"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/testing/testkit"
)

func TestRepairsMakeTheTopicEqualToTheTable(t *testing.T) {
	converters := map[string]string{
		"json": "converter=JsonConverter", "schemaless": "converter=JsonConverter converter.schemas.enable=false", "string": "converter=StringConverter",
		"avro": "converter=AvroConverter", "protobuf": "converter=ProtobufConverter", "jsonschema": "converter=JsonSchemaConverter",
		"id in header": "converter=JsonSchemaConverter key.converter.key.schema.id.serializer=" + inHeader + " value.converter.value.schema.id.serializer=" + inHeader,
	}
	transforms := map[string]string{
		"events": "", "rows": "transforms=unwrap,mask,route " + unwrap + mask + router,
		"flagged": "transforms=unwrap transforms.unwrap.delete.tombstone.handling.mode=rewrite " + unwrap,
	}
	for converter, settings := range converters {
		for transform, more := range transforms {
			for seed := range testkit.Size[uint64](1, 5) {
				t.Run(fmt.Sprint(converter, "/", transform, "/", seed), func(t *testing.T) {
					inWorld(t, settings+" "+more, func(t *testing.T, w *world) {
						random := rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(t.Name())))))
						for range testkit.Size(1, 4) {
							w.disturb(random, 400)
							w.settle()
							w.wantCopy()
							w.wantTopic()
						}
						w.db.Gap(func(map[int64]tableRow) {})
						w.settle()
						w.wantNoRemains()
						w.db.Gap(func(map[int64]tableRow) {})
						if sent := w.settle(); len(sent)+len(w.marks)+len(w.found.All()) > 0 {
							t.Fatalf("a false alarm has sent %d records, the marks %q, and the conditions %v", len(sent), w.marks, w.found.All())
						}
					})
				})
			}
		}
	}
}

func TestMarksMakeACopyEqualIfTheTopicCannotAnswer(t *testing.T) {
	for name, prepare := range map[string]func(*world){
		"trimmed": func(w *world) { w.trimmed = true },
		"denied":  func(w *world) { w.scanError = kerr.TopicAuthorizationFailed },
		"rekeyed": func(w *world) {
			maps.Copy(w.values, map[string]string{"transforms": "id", "transforms.id.type": "ExtractField$Key", "transforms.id.field": "id"})
		},
	} {
		for seed := range testkit.Size[uint64](1, 20) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				inWorld(t, "", func(t *testing.T, w *world) {
					random := rand.New(rand.NewPCG(seed, 0))
					prepare(w)
					for range 4 {
						w.disturb(random, 400)
						w.settle()
						w.wantCopy()
					}
				})
			})
		}
	}
}

// A sink empties a column in all rows at the first record without it.
func TestARepairSendsTheValuesOfAColumnThatWasMissing(t *testing.T) {
	for _, duringRepair := range []bool{false, true} {
		inWorld(t, "converter=JsonConverter", func(t *testing.T, w *world) {
			for id := range int64(3) {
				w.db.Write(id, &tableRow{Secret: "s"})
			}
			w.settle()
			if w.db.Gap(func(map[int64]tableRow) {}); duringRepair {
				if err := w.read(); err != nil {
					t.Fatal(err)
				}
			}
			w.db.Write(0, &tableRow{Narrow: true})
			w.db.Write(0, &tableRow{Secret: "s"})
			resent := map[int64]bool{}
			for _, m := range w.settle() {
				resent[m.id] = true
			}
			w.db.Gap(func(map[int64]tableRow) {})
			if len(resent) != 3 {
				t.Errorf("during the repair: %t; only the rows %v have a record after the one without the column", duringRepair, resent)
			}
			if sent := w.settle(); len(sent) > 1 { // row 0 has the same timestamp as that record
				t.Errorf("during the repair: %t; a false alarm has sent %d records", duringRepair, len(sent))
			}
		})
	}
}

func TestARepairDeletesNothingInDoubt(t *testing.T) {
	const byName = "transforms=unwrap transforms.unwrap.type=ExtractNewRecordState transforms.unwrap."
	broken := func(w *world) { w.db.Gap(func(rows map[int64]tableRow) { rows[2] = tableRow{Broken: true} }) }
	for name, c := range map[string]struct {
		settings string
		prepare  func(*world)
		mark     string // a part of the last mark; "" for none that is finished
		left     bool
	}{
		"another table": {settings: "transforms=route " + router, prepare: func(w *world) { w.others = []string{"shop.items"} }, mark: `"shared":true`},
		"another writer": {mark: `"shared":true`, prepare: func(w *world) {
			w.open = append(w.open, meant{Record: &kgo.Record{Key: []byte("k"), Value: []byte("v")}, id: 99, row: &tableRow{}, foreign: true})
		}},
		"a truncation": {mark: `"end"`, prepare: func(w *world) { w.open = append(w.open, meant{Record: &kgo.Record{Value: []byte("t")}, id: 99}) }},
		"another key converter": {mark: `"end"`, settings: "converter=StringConverter", prepare: func(w *world) {
			w.values["key.converter"] = "JsonConverter"
		}},
		"a failed row":              {prepare: broken, left: true},
		"a failed row and marks":    {prepare: func(w *world) { w.trimmed = true; broken(w) }, left: true},
		"a topic for each row":      {settings: byName + "route.by.field=name", prepare: func(w *world) { w.archive = true }, left: true},
		"marks that are denied":     {prepare: func(w *world) { w.trimmed, w.archive, w.marksError = true, true, kerr.TopicAuthorizationFailed }, left: true},
		"dropped deletes":           {settings: byName + "delete.tombstone.handling.mode=drop"},
		"dropped deletes and marks": {settings: byName + "delete.tombstone.handling.mode=drop", prepare: func(w *world) { w.trimmed = true }},
		"flagged deletes and marks": {settings: byName + "delete.tombstone.handling.mode=rewrite", prepare: func(w *world) { w.trimmed, w.archive = true, true }, left: true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, c.settings, func(t *testing.T, w *world) {
				w.fill(10)
				if c.prepare != nil {
					c.prepare(w)
				}
				w.commit()
				w.kill()
				w.db.Gap(func(rows map[int64]tableRow) { delete(rows, 1); rows[3] = tableRow{Name: "changed"} })
				sent := w.settle()
				if slices.ContainsFunc(sent, func(m meant) bool { return m.row == nil }) || w.copy[3].Name != "changed" {
					t.Errorf("got %v, want the changed row and no delete", sent)
				}
				last := strings.Join(w.marks[max(len(w.marks)-1, 0):], "")
				if !strings.Contains(last, c.mark) || strings.Contains(last, `"end"`) != (c.mark != "") {
					t.Errorf("the last mark is %q, want %q", last, c.mark)
				}
				if got := w.found.All(); len(got) > 0 != c.left {
					t.Errorf("got the conditions %v, want one: %t", got, c.left)
				}
			})
		})
	}
}

func TestARepairStopsBeforeItsRowsIfTransformsKeepItFromDeleting(t *testing.T) {
	const unwrap = "transforms=unwrap transforms.unwrap.type=ExtractNewRecordState transforms.unwrap."
	for name, c := range map[string]struct {
		settings         string
		trimmed, emptied bool
		stops            bool
	}{
		"a topic for each row":      {settings: unwrap + "route.by.field=name", stops: true},
		"and no row is left":        {settings: unwrap + "route.by.field=name", emptied: true, stops: true},
		"flagged deletes":           {settings: unwrap + "delete.tombstone.handling.mode=rewrite"},
		"flagged deletes and marks": {settings: unwrap + "delete.tombstone.handling.mode=rewrite", trimmed: true, stops: true},
		"dropped deletes and marks": {settings: unwrap + "delete.tombstone.handling.mode=drop", trimmed: true},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, c.settings, func(t *testing.T, w *world) {
				w.fill(10)
				w.trimmed = c.trimmed
				w.db.Gap(func(rows map[int64]tableRow) {
					maps.DeleteFunc(rows, func(id int64, _ tableRow) bool { return c.emptied || id == 1 })
				})
				err := w.try()
				failure, _ := errors.AsType[*plugin.TaskError](err)
				if (err != nil) != c.stops || c.stops && (failure == nil || failure.Code != "deletes_impossible" || len(w.all) != 10) {
					t.Fatalf("got %v after %d records, want a stop with a code and no record: %t", err, len(w.all), c.stops)
				}
				w.kill()
				w.archive = true
				if w.settle(); len(w.found.All()) > 0 != c.stops {
					t.Errorf("as an archive, got the conditions %v", w.found.All())
				}
			})
		})
	}
}

// refusingKeys is a pipeline whose registry refuses the schema of the keys.
type refusingKeys struct{ repair.Pipeline }

func (refusingKeys) EncodeKey(context.Context, string, plugin.Value) ([]byte, error) {
	return nil, schemaformat.ErrRefused
}

func TestARefusedKeyStopsARepairWithACode(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		w.fill(3)
		working := w.task.Repairs.NewPipeline
		w.task.Repairs.NewPipeline = func() (repair.Pipeline, error) { p, err := working(); return refusingKeys{p}, err }
		w.task.openTables(t.Context())
		w.db.Gap(func(map[int64]tableRow) {})
		err := w.try()
		if failure, ok := errors.AsType[*plugin.TaskError](err); !ok || failure.Code != "record_failed" || !errors.Is(err, schemaformat.ErrRefused) {
			t.Errorf("got %v, want the refusal with the code of a record's", err)
		}
	})
}

func TestARowThatLooksLikeTheTextOfAnEventIsCompared(t *testing.T) {
	inWorld(t, "converter=StringConverter", func(t *testing.T, w *world) {
		for _, text := range []string{"x},after=Struct{id=1,name=", "x},source=Struct{version=1},op=d,"} {
			w.db.Write(1, &tableRow{Name: "old"})
			w.db.Write(1, &tableRow{Name: text + "a"})
			for _, name := range []string{text + "b", "b"} {
				w.db.Gap(func(rows map[int64]tableRow) { rows[1] = tableRow{Name: name} })
				w.settle()
				w.wantCopy()
			}
		}
	})
}

func TestADeleteHasTheExactValuesOfItsKey(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		w.db.Write(1, &tableRow{Exact: "1.5"})
		w.db.Gap(func(rows map[int64]tableRow) { clear(rows) })
		sent := w.settle()
		if len(sent) != 3 {
			t.Fatalf("got %d records, want the row, a delete and a tombstone", len(sent))
		}
		for _, m := range sent {
			if len(m.Headers) != 1 || exact.Unseal(m.Headers[0].Value, m.Value) != "id=1.5" {
				t.Errorf("got the headers %q", m.Headers)
			}
		}
	})
}

func TestARejectedRowWithdrawsTheMark(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		w.fill(10)
		w.trimmed = true
		w.db.Gap(func(map[int64]tableRow) {})
		if err := w.read(); err != nil {
			t.Fatal(err)
		}
		w.task.tables.Rejected()
		if w.settle(); len(w.marks) != 2 || w.marks[1] != "" || len(w.found.All()) != 1 {
			t.Errorf("got the marks %q and the conditions %v, want a withdrawal and one condition", w.marks, w.found.All())
		}
		w.db.Gap(func(map[int64]tableRow) {})
		if w.settle(); len(w.found.All()) != 0 {
			t.Errorf("a complete repair has left %v", w.found.All())
		}
	})
}

func TestACascadeReadsOnlyWhatIsNewInTheTopic(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		w.fill(500)
		w.db.Cascade(1)
		if sent := w.settle(); len(sent) != 200 || w.scanned != 500 {
			t.Fatalf("the first cascade has read %d records and sent %d, want 500 and 200", w.scanned, len(sent))
		}
		w.db.Cascade(2)
		w.db.Cascade(3)
		if sent := w.settle(); len(sent) != 400 || w.scanned != 700 {
			t.Fatalf("all have read %d records, and the last two have sent %d; want 700 and 400", w.scanned, len(sent))
		}
		w.wantTopic()
	})
}

// foldingRepairs gives each repair the scope of the rows whose name is "a" in any case.
type foldingRepairs struct{ sourcestate.Repairs }

func (f foldingRepairs) Begin(t sourcestate.Table) sourcestate.Repair {
	t.Scope = &sourcestate.Scope{
		Fields: []plugin.Field{{Name: "name", Schema: &plugin.Schema{Kind: plugin.String}}}, Values: []plugin.Struct{{"a"}},
		Fold: func(text string) (string, bool) { return strings.ToLower(text), text != "ä" },
	}
	return f.Repairs.Begin(t)
}

func TestAScopeOfTextIsFoldedOrWidened(t *testing.T) {
	for _, c := range []struct {
		other   string
		trimmed bool
	}{{"b", false}, {"ä", false}, {"b", true}} {
		inWorld(t, "", func(t *testing.T, w *world) {
			w.db.Write(1, &tableRow{Name: "a", Parent: 1})
			w.db.Write(2, &tableRow{Name: "A", Parent: 1})
			w.db.Write(3, &tableRow{Name: c.other, Parent: map[string]int32{"ä": 1}[c.other]})
			w.db.Write(4, &tableRow{Name: "c"})
			w.settle()
			w.source.UseRepairs(foldingRepairs{w.task.tables})
			w.trimmed = c.trimmed
			w.db.Cascade(1)
			w.settle()
			w.wantCopy()
			if len(w.marks) > 0 && strings.Contains(w.marks[1], "scope") {
				t.Errorf("the mark has a scope: %s", w.marks[1])
			}
		})
	}
}

func TestARepairFailsIfTheTopicCannotBeRead(t *testing.T) {
	inWorld(t, "", func(t *testing.T, w *world) {
		w.fill(3)
		w.scanError = kerr.CorruptMessage
		w.db.Gap(func(rows map[int64]tableRow) { clear(rows) })
		if err := w.try(); err == nil || !strings.Contains(err.Error(), "repair of orders: CORRUPT_MESSAGE") || len(w.copy) != 3 {
			t.Errorf("got %v and %d rows, want the error and all rows", err, len(w.copy))
		}
	})
}
