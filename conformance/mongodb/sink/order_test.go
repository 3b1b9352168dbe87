package sink

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/testing/testkit"
	"go.mongodb.org/mongo-driver/v2/bson"
)

func event(operation, id, rest string) *plugin.Record {
	return record(nil, fmt.Sprintf(`{operationType: %q, documentKey: {_id: %s}, %s}`, operation, id, rest))
}

func insert(id string) *plugin.Record {
	return event("insert", id, `fullDocument: {_id: `+id+`, n: 0}`)
}

// Each form of an id has a partition and a task of its own, and they take turns at random.
func TestIDsThatChangeTheirType(t *testing.T) {
	t.Parallel()
	forms := []string{"%d", "NumberLong(%d)", "%d.0", `NumberDecimal("%d")`}
	for seed := range uint64(testkit.Size(2, 20)) {
		d, random := use(t, replicaSet, changeStream), rand.New(rand.NewPCG(seed, 0))
		partitions := make([][]*plugin.Record, len(forms))
		var want []string
		for key := range 10 {
			for lives := 1 + random.IntN(4); lives > 0; lives-- {
				p, n := random.IntN(len(forms)), random.IntN(100)
				id := fmt.Sprintf(forms[p], key)
				partitions[p] = append(partitions[p], insert(id), event("update", id, fmt.Sprintf(`updateDescription: {updatedFields: {n: %d}}`, n)))
				if lives > 1 || random.IntN(4) == 0 {
					partitions[p] = append(partitions[p], event("delete", id, ""))
				} else {
					want = append(want, fmt.Sprintf(`{_id: %s, n: %d}`, id, n))
				}
			}
		}
		tasks := []*task{d.open(), d.open(), d.open(), d.open()}
		for len(slices.Concat(partitions...)) > 0 {
			p := random.IntN(len(forms))
			if n := min(1+random.IntN(12), len(partitions[p])); n > 0 {
				tasks[p].partition = int32(p)
				tasks[p].write(partitions[p][:n]...)
				partitions[p] = partitions[p][n:]
			}
		}
		d.expect(want...)
		d.expectCodes()
		if n, err := d.Collection("weir_offsets").CountDocuments(t.Context(), bson.M{"_id.displacer": "c"}); n > 0 || err != nil {
			t.Errorf("seed %d: %d documents are still displaced: %v", seed, n, err)
		}
	}
}

func TestIDsThatCannotBeFollowedLeaveACondition(t *testing.T) {
	t.Parallel()
	write := func(d *database, first, second []*plugin.Record) {
		t.Helper()
		k := d.open()
		k.write(first...)
		k.partition = 1
		k.write(second...)
	}
	d := use(t, standalone, changeStream)
	write(d, []*plugin.Record{insert("1"), insert("NumberLong(1)")}, []*plugin.Record{event("delete", "1", "")})
	d.expect(`{_id: NumberLong(1), n: 0}`)
	d.expectCodes("no_transactions", "order_unknown")

	d = use(t, replicaSet, changeStream)
	write(d, []*plugin.Record{event("delete", "1.0", "")}, []*plugin.Record{insert("1"), event("replace", "1", `fullDocument: {_id: 1.0}`)})
	d.expectCodes("order_unknown")

	d = use(t, replicaSet, deletes, ids+"ProvidedInKeyStrategy")
	write(d, []*plugin.Record{record(`{_id: 1.0}`, `{}`)}, []*plugin.Record{record(`{_id: 1}`, `{}`), record(`{_id: 1}`, nil)})
	d.expectCodes("order_unknown")

	// Under a collation, the server rejects the second form, so that a late delete does not remove it in silence.
	d = use(t, replicaSet, changeStream)
	d.run(`{create: "t", collation: {locale: "en", strength: 2}}`)
	d.open().expectDead(map[int]string{1: "immutable"}, insert(`"a"`), insert(`"A"`))
}

func TestDropAheadOfAnotherPartition(t *testing.T) {
	t.Parallel()
	d := use(t, replicaSet, changeStream)
	first, second := d.open(), d.open()
	second.partition = 1
	second.write(values(`{operationType: "drop"}`)...)
	first.write(insert("1"))
	d.open()
	d.expectCodes("order_unknown")
}
