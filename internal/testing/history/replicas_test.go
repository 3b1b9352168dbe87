package history_test

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/history"
)

// kindsOf returns the names of anomalies, separated by spaces.
func kindsOf(anomalies []string) string {
	var all []string
	for _, a := range anomalies {
		kind, _, _ := strings.Cut(a, ":")
		all = append(all, kind)
	}
	return strings.Join(all, " ")
}

func TestTheStateOfACompactedReplica(t *testing.T) {
	t.Parallel()
	updates := []history.Update{
		{Key: "kept", Value: "1", Outcome: history.Acked},
		{Key: "kept", Value: "2", Outcome: history.Unknown},
		{Key: "kept", Value: "3", Outcome: history.Aborted},
		{Key: "deleted", Value: "4", Outcome: history.Acked},
		{Key: "deleted", Outcome: history.Acked},
	}
	kept, aborted := history.Record{Key: "kept", Value: "1"}, history.Record{Key: "kept", Value: "3", Aborted: true}
	for name, c := range map[string]struct {
		records []history.Record
		want    string
	}{
		"compacted":           {[]history.Record{kept}, ""},
		"not compacted":       {[]history.Record{kept, aborted, {Key: "deleted", Value: "4"}, {Key: "deleted"}}, ""},
		"an unknown outcome":  {[]history.Record{{Key: "kept", Value: "2"}}, ""},
		"a missing record":    {nil, "lost-write"},
		"a missing marker":    {[]history.Record{kept, {Key: "kept", Value: "3"}}, "aborted-read"},
		"a missing tombstone": {[]history.Record{kept, {Key: "deleted", Value: "4"}}, "deleted-key-returns"},
		"a key never sent":    {[]history.Record{kept, {Key: "other", Value: "5"}}, "phantom"},
	} {
		if got := (history.Replica{Records: c.records}).CheckState(updates); kindsOf(got) != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestReplicasAreCompared(t *testing.T) {
	t.Parallel()
	older, newer := history.Record{Key: "k", Value: "1"}, history.Record{Offset: 1, Key: "k", Value: "2"}
	aborted := newer
	aborted.Aborted = true
	replica := func(start, stable int64, records ...history.Record) history.Replica {
		return history.Replica{Start: start, LastStable: stable, End: 2, Records: records}
	}
	for name, c := range map[string]struct {
		other             history.Replica
		compacted, differ bool
	}{
		"the same":            {other: replica(0, 2, older, newer)},
		"a later start":       {other: replica(1, 2, newer)},
		"compacted earlier":   {other: replica(0, 2, newer), compacted: true},
		"a hole":              {other: replica(0, 2, newer), differ: true},
		"no last record":      {other: replica(0, 2, older), differ: true},
		"an abort":            {other: replica(0, 2, older, aborted), differ: true},
		"an open transaction": {other: replica(0, 1, older, newer), differ: true},
		"another state":       {other: replica(0, 2, older), compacted: true, differ: true},
	} {
		got := history.CompareReplicas([]history.Replica{replica(0, 2, older, newer), c.other}, c.compacted)
		if (kindsOf(got) == "replicas-differ") != c.differ {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
