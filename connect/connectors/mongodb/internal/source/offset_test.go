package source

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/bsonjson"
)

func mustSettings(t *testing.T, values map[string]string) *settings {
	t.Helper()
	s, err := newSettings(plugin.NewConfig(keys(), values))
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// eventAt returns a token of the given version for the first event of a time.
func eventAt(t clusterTime, version string) token {
	return markAt(t)[:timeEnd] + token(version+eventType+"296E5A1004")
}

func TestTokensAreOrderedAcrossVersions(t *testing.T) {
	ordered := []token{markAt(5), eventAt(5, "2B02"), markAt(6), eventAt(6, "2B04"), markAt(1 << 32)}
	for i, a := range ordered {
		for j, b := range ordered {
			if a.after(b) != (i > j) {
				t.Errorf("%s after %s: %v", a, b, a.after(b))
			}
		}
	}
	if (eventAt(5, "2B04") + "FF").after(eventAt(5, "2B02")) {
		t.Error("an event would be sent again after an upgrade")
	}
}

func TestOffsetRoundTrip(t *testing.T) {
	id, _ := bsonjson.ParseValue([]byte(`{a: NumberLong(1), b: "x"}`))
	id.Data[len(id.Data)-3] = 0xff // MongoDB stores invalid UTF-8
	before := &state{
		position: markAt(9), lastEvent: 1<<32 + 7, lastRead: 8, copied: &progress{"a.b", id, []string{"x", "y"}},
		origin: origin{"latest", "x", true}, lastCollection: "AB", firstRead: oplogEntry{1<<32 | 1, 1234},
		gaps: gaps{storedGaps: []string{}, sent: []string{"a.b"}, pending: []gap{{name: "a.b", removal: true}, {name: "-a.c"}}},
	}
	if after, err := parseOffset(before.offset()); err != nil || !reflect.DeepEqual(after, before) {
		t.Errorf("got %+v, %v; want %+v", after, err, before)
	}
}

func TestOffsetsOfTheJavaConnector(t *testing.T) {
	if s, err := parseOffset(map[string]any{"_id": eventAt(5, "2B04").json()}); err != nil || s.lastEvent != 5 || s.copied != nil {
		t.Errorf("got %+v, %v", s, err)
	}
	if s, err := parseOffset(map[string]any{"_id": `{"_id": 1, "copyingData": true}`, "copy": "true"}); err != nil || s != nil {
		t.Errorf("an unfinished copy gives %+v, %v; want a new start", s, err)
	}
	s := mustSettings(t, map[string]string{"connection.uri": "mongodb://me:sec?ret@b:1,a?tls=true", "database": "d", "collection": "c"})
	if name := s.partitionName(); name != "mongodb://a,b:1/d.c" {
		t.Error(name)
	}
}

func TestOffsetSurvivesNewHosts(t *testing.T) {
	stored := map[string]map[string]any{}
	task := plugin.Task{Position: func(partition map[string]any) map[string]any { return stored[fmt.Sprint(partition)] }}
	for i, hosts := range []string{"a", "a,b", "a"} {
		s := mustSettings(t, map[string]string{"connection.uri": "mongodb://" + hosts, "database": "d"})
		if found, err := s.loadState(task); err != nil || i > 0 && (found == nil || found.position != markAt(clusterTime(i))) {
			t.Fatalf("with %s: %+v, %v", hosts, found, err)
		}
		stored[fmt.Sprint(s.scopePosition().Partition)] = s.scopePosition().Offset
		stored[fmt.Sprint(map[string]any{"ns": s.partitionName()})] = (&state{position: markAt(clusterTime(i + 1))}).offset()
	}
	for _, values := range []map[string]string{{"database": "d", "offset.partition.name": "again"}, {"database": "other"}} {
		if found, err := mustSettings(t, values).loadState(task); err != nil || found != nil {
			t.Errorf("%v: got %+v, %v; want a new start", values, found, err)
		}
	}
}

func TestInvalidOffsets(t *testing.T) {
	partition, valid := map[string]any{"ns": "n"}, markAt(1).json()
	for want, p := range map[string]plugin.Position{
		"source partition": {Partition: map[string]any{"server": "n"}},
		"must be a string": {Partition: partition, Offset: map[string]any{"_id": 1}},
		"a resume token":   {Partition: partition, Offset: map[string]any{"_id": `{"_data": "82` + strings.Repeat("z", 30) + `"}`}},
		"a cluster time":   {Partition: partition, Offset: map[string]any{"_id": valid, "last_event": "today"}},
		"copy_last_id":     {Partition: partition, Offset: map[string]any{"_id": valid, "copy": "true", "copy_namespace": "a.b", "copy_last_id": "{"}},
	} {
		if err := checkOffset(plugin.Config{}, p); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", p, err, want)
		}
	}
}

// A change of the rule would send the documents twice that were inserted since the snapshot's last read.
func TestSnapshotOfAnEarlierReleaseStillOmitsEvents(t *testing.T) {
	s := &source{settings: mustSettings(t, map[string]string{"startup.mode": "copy_existing", "publish.full.document.only": "true"})}
	if !s.omitsEvents() {
		t.Error("an offset without the field startup keeps the events")
	}
	if s.origin = s.newOrigin(); s.omitsEvents() {
		t.Error("a new snapshot omits the events")
	}
}
