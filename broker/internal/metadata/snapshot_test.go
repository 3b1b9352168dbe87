package metadata

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"
)

const (
	plainSnapshot = `{"v":1,"index":7,"cluster_id":"c","next_producer_id":0,"features":{"weir.version":5},"topics":[` +
		`{"name":"a","id":"AQAAAAAAAAAAAAAAAAAAAA","partitions":[{"leader":1,"leader_epoch":0,"partition_epoch":0,"replicas":[1,2],"isr":[1,2]}]},` +
		`{"name":"b","id":"AgAAAAAAAAAAAAAAAAAAAA","partitions":[{"leader":-1,"leader_epoch":0,"partition_epoch":0,"replicas":[1],"isr":[]}]}` +
		`],"anchors":[{"index":2,"previous":1}]}`
	packedSnapshot = `{"v":2,"index":7,"cluster_id":"c","next_producer_id":0,"features":{"weir.version":6},"packed_topics":[` +
		`{"name":"a","id":"AQAAAAAAAAAAAAAAAAAAAA","partitions":"ggECBAIE"},` +
		`{"name":"b","id":"AgAAAAAAAAAAAAAAAAAAAA","partitions":"ggMBAgIA"}` +
		`],"anchors":[{"index":2,"previous":1}]}`
)

func TestSnapshotFormatFollowsTheLevel(t *testing.T) {
	for given, want := range map[string]string{
		plainSnapshot:  plainSnapshot,
		packedSnapshot: packedSnapshot,
		strings.Replace(plainSnapshot, `:5}`, `:6}`, 1): packedSnapshot,
	} {
		img, err := ReadSnapshot(iotest.OneByteReader(strings.NewReader(given)))
		if err != nil {
			t.Fatal(err)
		}
		if got, err := Snapshot(img); string(got) != want || !json.Valid(got) {
			t.Errorf("got %s, %v\nwant %s", got, err, want)
		}
	}
}

func TestPackingKeepsEveryField(t *testing.T) {
	if reflect.TypeFor[Topic]().NumField() != reflect.TypeFor[packedTopic]().NumField()-1 { // Remote has a field of the partitions
		t.Fatal("Topic and packedTopic have different fields")
	}
	rapid.Check(t, func(t *rapid.T) {
		p := rapid.Make[Partition]().Draw(t, "partition")
		want := &Topic{Name: "t", ID: ID{1}, Internal: true, Partitions: []*Partition{&p, {}, &p}, Configs: map[string]string{"k": "v"}}
		packed := packTopic(want)
		got, err := packed.unpack()
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); diff != "" {
			t.Fatal(diff, err)
		}
	})
}

func TestDamagedSnapshotsAreRejected(t *testing.T) {
	damaged := []string{"[]", packedSnapshot + "{}", strings.Replace(plainSnapshot, `[{"leader"`, `[null,{"leader"`, 1)}
	for _, partitions := range []string{"", "ggEC", "ggECAQ==", "ggEC/v///w8=", "gEA="} {
		damaged = append(damaged, strings.Replace(packedSnapshot, "ggECBAIE", partitions, 1))
	}
	for n := range len(packedSnapshot) {
		damaged = append(damaged, packedSnapshot[:n])
	}
	for _, data := range damaged {
		if _, err := Restore([]byte(data)); !errors.Is(err, ErrSnapshot) {
			t.Errorf("%s: %v", data, err)
		}
	}
}

func TestSnapshotsReportStreamErrors(t *testing.T) {
	failsAtEnd := io.MultiReader(bytes.NewBufferString(packedSnapshot), iotest.ErrReader(io.ErrClosedPipe))
	if _, err := ReadSnapshot(failsAtEnd); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("read: %v", err)
	}
	r, w := io.Pipe()
	r.Close()
	if err := WriteSnapshot(w, Empty()); !errors.Is(err, io.ErrClosedPipe) {
		t.Errorf("write: %v", err)
	}
}
