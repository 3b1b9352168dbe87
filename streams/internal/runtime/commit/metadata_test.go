package commit

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/weirstream/weir/internal/streamsmeta/topology/saved"
	"github.com/weirstream/weir/streams/internal/watermark"
)

// The expected strings were written by Kafka Streams' TopicPartitionMetadata.
func TestCommitMetadataMatchesKafkaStreams(t *testing.T) {
	t.Parallel()
	for want, m := range map[string]Metadata{
		"Av//////////":                         {Time: -1},
		"AgAAAAAAAAAA":                         {},
		"AgAAAU1hVXTg":                         {Time: 1431857100000},
		"AgAAAAAAAABkAAAAAQAAAAJzdAAAAAAAAAAF": {Time: 100, Marks: map[string]int64{"st": 5}},
	} {
		if got := m.Encode(); got != want {
			t.Errorf("%v is %s, want %s", m, got, want)
		}
		if m.Marks == nil {
			m.Marks = map[string]int64{}
		}
		if diff := cmp.Diff(m, Decode(want)); diff != "" {
			t.Errorf("%s: %s", want, diff)
		}
	}
	two := Decode("AgAAAAAAAABkAAAAAgAAAAJzdAAAAAAAAAAFAAAABmNvdW50cwAAAAAAABtY")
	if diff := cmp.Diff(Metadata{Time: 100, Marks: map[string]int64{"st": 5, "counts": 7000}}, two); diff != "" {
		t.Error(diff)
	}
}

func TestUnknownCommitMetadataIsIgnored(t *testing.T) {
	for _, bad := range []string{"", "!", "AA==", "AwAAAU1hVXTg"} {
		if diff := cmp.Diff(Metadata{Time: -1, Marks: map[string]int64{}}, Decode(bad)); diff != "" {
			t.Errorf("%q: %s", bad, diff)
		}
	}
	for _, truncated := range []string{"AgAAAAAAAABkAAAAAQAAAA==", "AgAAAAAAAABkAAAAAQAAAAJzdAAA"} {
		if diff := cmp.Diff(Metadata{Time: 100, Marks: map[string]int64{}}, Decode(truncated)); diff != "" {
			t.Errorf("%q: %s", truncated, diff)
		}
	}
}

func TestProgressFollowsTheMarks(t *testing.T) {
	for _, marks := range []map[string]int64{{}, {"st": 5}} {
		m := Metadata{Time: 100, Marks: marks, Progress: &watermark.Progress{Waiting: 7, Stop: watermark.None}}
		if diff := cmp.Diff(m, Decode(m.Encode())); diff != "" {
			t.Error(diff)
		}
	}
}

func TestInterimCommitChangesNoStart(t *testing.T) {
	at := func(n int64) watermark.EventTime { return watermark.EventTime{Past: n, Latest: n} }
	progress := func(ahead, sent int64, origin string) *watermark.Progress {
		return &watermark.Progress{Committed: at(100), Ahead: ahead, Sent: at(sent), Order: watermark.Order{Known: true, Time: sent + 5, Origin: origin}}
	}
	full, later := Metadata{Time: 100, Marks: map[string]int64{}, Progress: progress(0, 100, "a")}, progress(7, 200, "b")
	interim := Decode(full.Interim(later).Encode())
	for _, m := range []Metadata{full, interim} {
		if diff := cmp.Diff(full, m.AtOffset(), cmpopts.EquateEmpty()); diff != "" {
			t.Error(diff)
		}
	}
	if !interim.Progress.Equal(later) {
		t.Errorf("other tasks see %+v", interim.Progress)
	}
	if format5 := full.With(later).AtOffset().Progress.Order; format5 != (watermark.Order{Known: true, Time: 100}) {
		t.Errorf("without a base, a task starts at %+v", format5)
	}
}

func TestToolsReadTheEventTime(t *testing.T) {
	progress := &watermark.Progress{Committed: watermark.EventTime{Past: 70, Latest: 100}}
	for _, marks := range []map[string]int64{nil, {"a": -2, "bc": 1}} {
		for want, m := range map[int64]Metadata{100: {Time: 100, Marks: marks, Writer: &Writer{App: &App{}}}, 70: {Time: 100, Marks: marks, Progress: progress}} {
			if at, ok := saved.EventTime(m.Encode()); !ok || at != want {
				t.Errorf("%+v has the time %d, %v, want %d", m, at, ok, want)
			}
		}
	}
	m := Metadata{Time: 100, Marks: map[string]int64{"c:00000001": 0}, Progress: progress, Held: 50, Writer: &Writer{App: &App{}}}
	if c, _ := saved.ParseCommit(m.Encode()); c != (saved.Commit{Time: 70, Held: 50, Restamps: true}) {
		t.Errorf("got %+v", c)
	}
	if _, ok := saved.EventTime(saved.Resetting); ok {
		t.Error("the metadata of a reset has a time")
	}
}
