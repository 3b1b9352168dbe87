package commit

import (
	"testing"

	"github.com/google/go-cmp/cmp"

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
