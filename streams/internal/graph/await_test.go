package graph

import "testing"

func TestRanksFollowJoinsAndIgnoreCycles(t *testing.T) {
	t.Parallel()
	b := NewBuilder()
	for _, name := range []string{"a", "b", "c"} {
		if err := b.AddRepartition(Repartition{Name: name}); err != nil {
			t.Fatal(err)
		}
		if err := b.AddSource(name, name); err != nil {
			t.Fatal(err)
		}
		b.RepartitionsTable(name, name+"-rows")
	}
	for _, join := range [][2]string{{"a", "b"}, {"b", "c"}, {"c", "a"}, {"b", "b"}} {
		b.AwaitRows(join[0], join[1])
	}
	for name, want := range map[string]int{"a": 2, "b": 1, "c": 0} {
		if got := b.repartitions[name].Rank; got != want {
			t.Errorf("%s has rank %d, want %d", name, got, want)
		}
	}
}
