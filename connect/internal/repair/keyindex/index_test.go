package keyindex

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/env"
)

func TestAnIndexHasTheLastEntryOfEachKeyAndPartition(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	x, random := Space{FS: env.RealFS(), Memory: 1000}.NewIndex(), rand.New(rand.NewPCG(1, 2))
	defer x.Close()
	want := map[string]*[3]*Entry{}
	var added []string
	for range 3 { // it can be extended
		for range 3000 {
			key, note := fmt.Sprint(`{"id":`, random.IntN(2000), "}"), strings.Repeat("n", random.IntN(3))
			e := Entry{
				Key: HashOf([]byte(key)), Ordinal: x.Len(), Partition: random.Int32N(3), Time: -random.Int64(), Row: random.Uint64(), Scope: random.Uint64(),
				Deleted: random.IntN(2) == 0, Stale: random.IntN(2) == 0,
			}
			if err := x.Add([]byte(key), note, e); err != nil {
				t.Fatal(err)
			}
			if want[key] == nil {
				want[key] = new([3]*Entry)
			}
			want[key][e.Partition], added = &e, append(added, fmt.Sprint(key, note, e.Partition))
		}
		visited := 0
		if err := x.Merge(t.Context(), func([]Entry) { visited++ }); err != nil || visited != len(want) {
			t.Fatalf("visited %d keys, want %d: %v", visited, len(want), err)
		}
		for id := range 2100 {
			key := fmt.Sprint(`{"id":`, id, "}")
			var entries []Entry
			for i := 0; want[key] != nil && i < 3; i++ {
				if e := want[key][i]; e != nil {
					entries = append(entries, *e)
				}
			}
			if got, err := x.Find(HashOf([]byte(key))); err != nil || !slices.Equal(got, entries) {
				t.Fatalf("%s: got %v, %v; want %v", key, got, err, entries)
			}
		}
	}
	var listed []string
	for keys := x.Keys(); ; listed = append(listed, fmt.Sprint(string(keys.Key), string(keys.Note), keys.Partition)) {
		if ok, err := keys.Next(); err != nil {
			t.Fatal(err)
		} else if !ok {
			break
		}
	}
	if files, _ := os.ReadDir(dir); !slices.Equal(listed, added) || len(files) > 0 {
		t.Errorf("the cursor has other keys than were added, or there are the files %v", files)
	}
}

func TestAnIndexSaysWhatToDoWithoutRoomAndCanBeCanceled(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	x := Space{FS: env.RealFS(), Memory: 100}.NewIndex()
	defer x.Close()
	if err := x.Add([]byte("small"), "", Entry{}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	if err := x.Merge(ctx, func([]Entry) { cancel() }); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
	if err := x.Add(make([]byte, 100), "", Entry{}); err == nil || !strings.Contains(err.Error(), "TMPDIR") {
		t.Errorf("got %v", err)
	}
}
