package taskdb

import (
	"errors"
	"fmt"
	"log"
	"testing"

	"github.com/weirstream/weir/statestore"
)

// printedLog is a changelog that prints.
type printedLog struct{}

func (printedLog) Log(_ string, key, value []byte, at int64) error {
	fmt.Printf("%s=%s deleted=%t at=%d\n", key, value, value == nil, at)
	return nil
}

// dbWith returns a DB with one store that has restored the given records. An empty value is a tombstone.
func dbWith(spec statestore.Spec, records ...statestore.Row[string, string]) (statestore.DB, statestore.Store) {
	db, err := statestore.Memory().Open("")
	if err != nil {
		log.Fatal(err)
	}
	s, err := statestore.Open(db, spec, printedLog{})
	if err != nil {
		log.Fatal(err)
	}
	for _, r := range records {
		err = errors.Join(err, s.Restore([]byte(r.Key), append([]byte(nil), r.Value...), r.Timestamp))
	}
	var b statestore.Batch
	s.Pending(&b)
	if err := errors.Join(err, db.Apply(&b, nil)); err != nil {
		log.Fatal(err)
	}
	return db, s
}

type textRow = statestore.Row[string, string]

func Example_dropStore() {
	db, s := dbWith(statestore.Spec{Name: "prices"}, textRow{Key: "tea", Value: "3"})
	fmt.Println(listStores(db))
	fmt.Println(s.Close(), dropStore(db, "prices", nil))
	for row := range db.Range(nil, nil, statestore.Ascending) {
		fmt.Println("left:", row)
	}
	// Output:
	// [prices] <nil>
	// <nil> <nil>
}

func Example_copyStore() {
	spec := statestore.Spec{Name: "prices", Logged: true}
	from, _ := dbWith(spec, textRow{Key: "tea", Value: "3"}, textRow{Key: "jam", Value: "4"})
	to, _ := dbWith(statestore.Spec{Name: "stock"}, textRow{Key: "egg", Value: "9"})
	if err := copyStore(to, from, "prices", nil); err != nil {
		log.Fatal(err)
	}
	s, err := statestore.Open(to, spec, printedLog{})
	var next []byte
	for more := true; more && err == nil; more = next != nil {
		next, err = RelogRows(s.(Rows), next, 1)
	}
	fmt.Println(err)
	// Output:
	// jam=4 deleted=false at=-1
	// tea=3 deleted=false at=-1
	// <nil>
}

func ExampleRelogRows() {
	_, s := dbWith(statestore.Spec{Name: "prices", Kind: statestore.KindVersioned, RetentionMs: 100, Timestamped: true, Logged: true},
		textRow{Key: "tea", Value: "3", Timestamp: 1}, textRow{Key: "jam", Value: "4", Timestamp: 2},
		textRow{Key: "jam", Timestamp: 3}, textRow{Key: "jam", Value: "5", Timestamp: 4})
	fmt.Println(RelogRows(s.(Rows), nil, 100))
	// Output:
	// tea=3 deleted=false at=1
	// jam=4 deleted=false at=2
	// jam= deleted=true at=3
	// jam=5 deleted=false at=4
	// [] <nil>
}

func TestCopyAndRelogRejectInvalidStores(t *testing.T) {
	t.Parallel()
	db, s := dbWith(statestore.Spec{Name: "prices"})
	for _, name := range []string{"prices", "missing"} {
		if err := copyStore(db, db, name, nil); !errors.Is(err, statestore.ErrSpec) {
			t.Errorf("copy of %s: %v", name, err)
		}
	}
	if _, err := RelogRows(s.(Rows), nil, 1); !errors.Is(err, statestore.ErrKind) {
		t.Errorf("a store without a changelog: %v", err)
	}
}
