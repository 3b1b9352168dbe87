package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/streams/internal/runtime"
)

// TopicReader is a [runtime.TopicReader]. Except for the methods that list offsets, it is used from one goroutine.
type TopicReader struct {
	*offsets

	admin *Admin
	o     Options
	r     *restorer // nil before Begin
}

// NewTopicReader returns a reader that uses the brokers, client ID, logger and FetchBytes of o, and lists
// offsets through a. It connects in Begin.
func NewTopicReader(o Options, a *Admin) *TopicReader {
	return &TopicReader{offsets: &offsets{adm: a.adm, group: a.group}, admin: a, o: o}
}

// Topics implements runtime.TopicReader.
func (t *TopicReader) Topics(ctx context.Context, names []string) (map[string]runtime.Topic, error) {
	return t.admin.Topics(ctx, names)
}

// Begin implements runtime.TopicReader. Each call creates a new client.
func (t *TopicReader) Begin(ctx context.Context, from map[runtime.TopicPartition]int64) error {
	t.Close()
	var err error
	if t.r, err = newRestorer(ctx, &t.o, ""); err != nil {
		return err
	}
	t.r.begin(from)
	return nil
}

// Poll implements runtime.TopicReader.
func (t *TopicReader) Poll(ctx context.Context, wait time.Duration, limit int) ([]runtime.Fetched, error) {
	fetched, err := t.r.poll(ctx, wait, limit)
	if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID) { // it may be recreated
		err = fmt.Errorf("%w: %w", runtime.ErrRetry, err)
	}
	return fetched, err
}

// Close closes the connections.
func (t *TopicReader) Close() {
	if t.r != nil {
		t.r.close()
		t.r = nil
	}
}

var _ runtime.TopicReader = (*TopicReader)(nil)
