//go:build examples

package main

import (
	"maps"
	"testing"

	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// The driver runs the topology without a broker, and has processed a record when Pipe returns.
func TestTotals(t *testing.T) {
	built, err := topology()
	if err != nil {
		t.Fatal(err)
	}
	driver, err := streamstest.New(built)
	if err != nil {
		t.Fatal(err)
	}
	defer driver.Close()

	orders := streamstest.Input(driver, "orders", serde.String(), serde.JSON[Order]())
	for i, order := range []Order{{"ada", 1250}, {"bob", 300}, {"ada", 50}} {
		if err := orders.Pipe("", order, int64(i)); err != nil {
			t.Fatal(err)
		}
	}

	updates, err := streamstest.Output(driver, "totals", serde.String(), serde.JSON[int64]()).Drain()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]int64{}
	for _, r := range updates {
		got[r.Key] = r.Value
	}
	if want := map[string]int64{"ada": 1300, "bob": 300}; !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
