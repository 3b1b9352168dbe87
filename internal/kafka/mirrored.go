package kafka

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// ExplainReadOnly adds the likely cause to a producer's POLICY_VIOLATION, because the client drops the broker's message.
// It returns any other error unchanged.
func ExplainReadOnly(err error) error {
	if !errors.Is(err, kerr.PolicyViolation) {
		return err
	}
	return fmt.Errorf("%w; if the topic is mirrored from another cluster, it is read-only until weir mirror promote, and likewise until a restore has finished", err)
}

// readOnlyError is a POLICY_VIOLATION that was foreseen from the metadata.
type readOnlyError struct {
	topic, mirror string
	restore       bool
}

func (e readOnlyError) Error() string {
	if e.restore {
		return fmt.Sprintf("topic %s is read-only while it is being restored; if that was interrupted, repeat weir backup restore", e.topic)
	}
	return fmt.Sprintf("topic %s is mirrored from another cluster, and is read-only; use the source cluster, or run weir mirror promote %s",
		e.topic, e.mirror)
}

func (readOnlyError) Unwrap() error { return kerr.PolicyViolation }

// CheckPromoted returns a fatal error if the topic is still mirrored.
func (l Lineage) CheckPromoted(topic string) error {
	if l.Origin.ReadOnly() {
		return readOnlyError{topic, l.Origin.Mirror, l.Origin.Restore}
	}
	return nil
}

// CheckPromoted returns a fatal error if one of the topics is still mirrored. It ignores those that it cannot describe.
func CheckPromoted(ctx context.Context, cl *kgo.Client, topics ...string) error {
	lineages, err := Lineages(ctx, cl, topics)
	for i := 0; err == nil && i < len(topics); i++ {
		err = lineages[topics[i]].CheckPromoted(topics[i])
	}
	return err
}

// FirstTopicID returns the id that the topic had before it was first mirrored, or zero if it had none. All copies share it, so it
// suits names that must survive a move. It says nothing about offsets.
func (l Lineage) FirstTopicID() (id [16]byte) {
	text := l.ID.Topic
	if len(l.Origin.Sources) > 0 {
		text = l.Origin.Sources[0].Topic
	}
	raw, _ := base64.RawURLEncoding.DecodeString(text) // TopicID has formatted it
	copy(id[:], raw)
	return id
}

// CopiedEnds returns, for each source from the oldest on, the offset below which it agrees with a partition of this topic.
// Its length counts the moves of the topic. An end that is not known before the promotion is 0.
func (l Lineage) CopiedEnds(partition int32) []int64 {
	ends := make([]int64, len(l.Origin.Sources))
	for i, s := range l.Origin.Sources {
		if int(partition) < len(s.Ends) && !l.Origin.ReadOnly() {
			ends[i] = s.Ends[partition]
		}
	}
	return ends
}
