package topology_test

import (
	"encoding/base64"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/internal/streamsmeta/topology"
)

func counts(name, source, sink string) topology.Snapshot {
	return topology.Snapshot{Entries: []topology.Entry{{
		Name: name, Generated: true, Kind: topology.KeyValue, Operator: "Count", Sources: []string{source}, Sinks: []string{sink},
	}}}
}

func TestRenameWithoutDataIsRecheckedForLimitedTime(t *testing.T) {
	t.Parallel()
	old, next, now := counts("1", "in", "out"), counts("2", "in", "out"), time.UnixMilli(1e12)
	first := topology.Compare(old, next, now)
	saved := old.Next(next, first, now)
	now = now.Add(48 * time.Hour)
	again := topology.Compare(saved, next, now)
	if len(first) != 1 || len(again) != 1 || again[0].ID != first[0].ID {
		t.Fatalf("%v, then %v", first, again)
	}
	saved = saved.Next(next, again, now) // a restart does not extend the time
	if got := topology.Compare(saved, next, now.Add(48*time.Hour)); len(got) != 0 {
		t.Errorf("after four days: %v", got)
	}
	if got := topology.Compare(old.Next(next, nil, now), next, now); len(got) != 0 {
		t.Errorf("accepted: %v", got)
	}
}

func TestReuseOfRemovedStoresGeneratedName(t *testing.T) {
	t.Parallel()
	var now time.Time
	saved := counts("1", "in", "out").Next(topology.Snapshot{}, nil, now)
	for name, c := range map[string]struct {
		next    topology.Snapshot
		refused bool
	}{
		"rollback":                {counts("1", "in", "out"), false},
		"back under another name": {counts("2", "in", "out"), false},
		"another input":           {counts("1", "in2", "out"), true},
		"another output":          {counts("1", "in", "out2"), true},
	} {
		if got := topology.Compare(saved, c.next, now); (len(got) > 0 && !got[0].Allowed) != c.refused {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestSnapshotInOffsetMetadata(t *testing.T) {
	t.Parallel()
	encode := func(s string) string { return base64.StdEncoding.EncodeToString([]byte(s)) }
	s := counts("1", "in", "out")
	const plain = "\x02\x00\x00\x00\x00\x00\x00\x00\x07"
	for _, metadata := range []string{plain, plain + "\x00\x00\x00\x01\x00\x00\x00\x01m\x00\x00\x00\x00\x00\x00\x00\x05"} {
		attached, fits := topology.Attach(encode(metadata), s.Trailer())
		got, ok := topology.Attached(attached)
		if diff := cmp.Diff(s.Entries, got.Entries); !fits || !ok || diff != "" {
			t.Errorf("fits %t, found %t\n%s", fits, ok, diff)
		}
	}
	for _, metadata := range []string{"", "not base64", encode(plain + strings.Repeat("m", 3000))} {
		if got, fits := topology.Attach(metadata, s.Trailer()); fits || got != metadata {
			t.Errorf("attached to %.20q", metadata)
		}
	}
	for _, metadata := range []string{"", plain, "WTOP", "\xff\xff\xff\xffWTOP", "junk\x00\x00\x00\x04WTOP"} {
		if _, ok := topology.Attached(encode(metadata)); ok {
			t.Errorf("found a snapshot in %q", metadata)
		}
	}
}
