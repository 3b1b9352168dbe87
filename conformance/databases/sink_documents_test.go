package databases

import (
	"fmt"
	"testing"
)

// A document that lacks a field leaves the row that it would give in an empty table, apart from the columns that no document has had.
func TestSinkClearsTheFieldsThatADocumentLacks(t *testing.T) {
	forEachDatabase(t, allKinds(), func(t *testing.T, db *database) {
		for _, mode := range []string{"upsert", "update"} {
			db.run("CREATE TABLE " + mode + "d (_id int PRIMARY KEY, a int, b int DEFAULT 7, c int, own int)")
			s := db.sink(map[string]string{
				"insert.mode": mode, "pk.mode": "record_value", "pk.fields": "_id", "table.name.format": mode + "d", "exactly.once": "false",
			})
			var documents []string
			for _, fields := range []string{`"a": 1, "b": 2, "c": 3`, `"C": 4`} {
				for id := range bulkRows {
					documents = append(documents, fmt.Sprintf(`{"_id": %d, %s}`, id, fields))
				}
			}
			for id := range bulkRows {
				db.run(fmt.Sprintf("INSERT INTO %sd (_id, own) VALUES (%d, 5)", mode, id))
			}
			if err := s.sink.Write(t.Context(), plainJSON(t, documents...)); err != nil {
				t.Fatal(err)
			}
			want := "a=<nil> b=7 c=4 own=5"
			if db.kind == "sqlite" && mode == "update" {
				want = "a=<nil> b=<nil> c=4 own=5"
			}
			equal(t, db.rows("SELECT DISTINCT a, b, c, own FROM "+mode+"d"), want)
		}
	})
}
