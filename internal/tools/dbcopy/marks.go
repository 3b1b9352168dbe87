package dbcopy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
)

// marksTopic has the ranges in which sources have sent tables again; see docs/internals/file-formats.md.
const marksTopic = "_weir-marks"

// mark is such a range. It has no End while rows are being sent.
type mark struct {
	Topic      string
	Start, End []int64
}

// limit returns how far a topic may be trimmed instead of up to cut. The sink reads all of a range again to find the rows that are gone,
// so a range is deleted only as a whole.
func (m *mark) limit(cut int64) int64 {
	if len(m.Start) > 0 && (len(m.End) == 0 || cut < m.End[0]) {
		return min(cut, m.Start[0])
	}
	return cut
}

// marksEnd returns the end offset of the marks' topic, or 0 if there is none or the user may not know.
func (c *Copy) marksEnd(ctx context.Context) (int64, error) {
	var ends kadm.ListedOffsets
	err := kafka.Retry(ctx, 15*time.Second, func() (err error) { // a new topic may have no leader yet
		if ends, err = kafka.Check(c.admin().ListEndOffsets(ctx, marksTopic)); errors.Is(err, kerr.UnknownTopicOrPartition) {
			ends = nil
			return nil
		}
		return err
	})
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return 0, nil
	case err != nil:
		return 0, fmt.Errorf("list the offsets of topic %s: %w", marksTopic, err)
	}
	return ends[marksTopic][0].Offset, nil
}

// readMarks returns the current marks of all topics.
func (c *Copy) readMarks(ctx context.Context) (map[string]*mark, error) {
	ends, err := kafka.Check(kadm.NewClient(c.Host.Client).ListEndOffsets(ctx, marksTopic))
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, nil
	}
	marks, scanner := map[string]*mark{}, kafka.Scanner{Client: c.Host.Client, Topic: marksTopic}
	if err == nil {
		err = scanner.Scan(ctx, 0, ends[marksTopic][0].Offset, func(r *kgo.Record) bool {
			var value struct{ Mark *mark }
			if delete(marks, string(r.Key)); json.Unmarshal(r.Value, &value) == nil && value.Mark != nil {
				marks[string(r.Key)] = value.Mark
			}
			return true
		})
	}
	if err != nil {
		return nil, fmt.Errorf("read topic %s: %w", marksTopic, err)
	}
	return marks, nil
}
