package dbcopy

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
)

// offsets has an offset for each topic. A copy's topics have one partition.
type offsets map[string]int64

func (o offsets) sum() (n int64) {
	for _, offset := range o {
		n += offset
	}
	return n
}

// reaches reports whether no offset is below the other's.
func (o offsets) reaches(other offsets) bool {
	for topic, offset := range other {
		if o[topic] < offset {
			return false
		}
	}
	return true
}

func (c *Copy) admin() *kadm.Client { return kadm.NewClient(c.Host.Client) }

func (c *Copy) topicsOf(tables []string) []string {
	topics := make([]string, len(tables))
	for i, table := range tables {
		topics[i] = c.Name.Topic(table)
	}
	return topics
}

// CreateTopics creates the topics of tables, and the one for signals.
func (c *Copy) CreateTopics(ctx context.Context, tables []string) error {
	replicas, err := kafka.MaxReplicas(ctx, c.Host.Client, 3)
	if err != nil {
		return err
	}
	configs := map[string]*string{}
	for key, value := range plan.TopicConfigs() {
		configs[key] = &value
	}
	names := append(c.topicsOf(plan.OrNone(tables)), c.Name.SignalTopic())
	found, err := kafka.DescribeTopics(ctx, c.Host.Client, names)
	if err != nil {
		return fmt.Errorf("describe the topics of the copy: %w", err)
	}
	exists := map[string]bool{}
	for i, t := range found {
		exists[*t.Topic] = kafka.Exists(&found[i])
	}
	for part := range slices.Chunk(slices.DeleteFunc(names, func(name string) bool { return exists[name] }), topicsPerRequest) {
		created, err := c.admin().CreateTopics(ctx, 1, replicas, configs, part...)
		for i, name := range part {
			if err == nil && created[name].Err == nil && i < len(part)-1 {
				continue
			}
			// This explains a failure, and waits until the broker knows the last topic.
			if _, err := kafka.EnsureTopic(ctx, c.Host.Client, kafka.Topic{Name: name, Partitions: 1, Replicas: replicas, Configs: configs}); err != nil {
				return err
			}
		}
	}
	return nil
}

// topicsPerRequest keeps a request that creates or deletes topics within its timeout.
const topicsPerRequest = 250

// ends returns the high watermarks. They include open transactions, whose offsets the source may already show as committed.
func (c *Copy) ends(ctx context.Context, topics ...string) (ends offsets, err error) {
	if len(topics) == 0 { // that would ask for all
		return offsets{}, nil
	}
	err = kafka.Retry(ctx, 15*time.Second, func() error { // the client may not know a new topic yet
		listed, err := kafka.Check(c.admin().ListEndOffsets(ctx, topics...))
		ends = firstPartitions(listed)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list the offsets of the copy's topics: %w", err)
	}
	return ends, nil
}

func firstPartitions(listed kadm.ListedOffsets) offsets {
	out := offsets{}
	listed.Each(func(o kadm.ListedOffset) {
		if o.Partition == 0 {
			out[o.Topic] = o.Offset
		}
	})
	return out
}

// written returns how far the sink has written each topic.
func (c *Copy) written(ctx context.Context) (offsets, error) {
	committed, err := c.admin().FetchOffsets(ctx, c.Name.Group())
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("read the offsets of the sink: %w", err)
	}
	out := offsets{}
	committed.Each(func(o kadm.OffsetResponse) {
		if o.Partition == 0 && o.At > 0 {
			out[o.Topic] = o.At
		}
	})
	return out, nil
}

// keepWritten is how long records stay after they were sent. If the target loses its last commits, the sink writes them again.
const keepWritten = 24 * time.Hour

// Trim deletes the old records that the sink has written.
func (c *Copy) Trim(ctx context.Context, tables []string) error {
	if len(tables) == 0 {
		return nil
	}
	written, err := c.written(ctx)
	if err != nil {
		return err
	}
	recent, err := kafka.Check(c.admin().ListOffsetsAfterMilli(ctx, c.Clock.Now().Add(-keepWritten).UnixMilli(), c.topicsOf(tables)...))
	if err != nil {
		return fmt.Errorf("find old records: %w", err)
	}
	marks, err := c.readMarks(ctx)
	if err != nil {
		return err
	}
	cuts, marked := kadm.Offsets{}, map[string][]*mark{}
	for _, m := range marks {
		marked[m.Topic] = append(marked[m.Topic], m)
	}
	for topic, offset := range firstPartitions(recent) {
		cut := min(offset, written[topic])
		for _, m := range marked[topic] {
			cut = m.limit(cut)
		}
		if cut > 0 {
			cuts.AddOffset(topic, 0, cut, -1)
		}
	}
	if _, err := kafka.Check(c.admin().DeleteRecords(ctx, cuts)); err != nil {
		return fmt.Errorf("delete records that the sink has written: %w", err)
	}
	return nil
}

// discardRecords makes the sink skip all that a table has in its topic, and deletes it. The source then no longer takes the topic for
// what the copy has.
func (c *Copy) discardRecords(ctx context.Context, table string) error {
	topic := c.Name.Topic(table)
	if err := c.CreateTopics(ctx, []string{table}); err != nil {
		return err
	}
	ends, err := c.ends(ctx, topic)
	if err != nil || ends[topic] == 0 {
		return err
	}
	written, err := c.written(ctx)
	if err == nil && written[topic] < ends[topic] {
		err = c.whileStopped(ctx, c.Name.Sink(), func() error { return c.moveSink(ctx, topic, ends[topic]) })
	}
	if err == nil {
		cut := kadm.Offsets{}
		cut.AddOffset(topic, 0, ends[topic], -1)
		_, err = kafka.Check(c.admin().DeleteRecords(ctx, cut))
	}
	if err != nil {
		return fmt.Errorf("discard the old records of %s: %w", table, err)
	}
	return nil
}

// deleteTopics deletes all topics of the copy, also those of tables that have left it.
func (c *Copy) deleteTopics(ctx context.Context) error {
	all, err := kafka.DescribeTopics(ctx, c.Host.Client, nil)
	var names []string
	for _, t := range all {
		if name := *t.Topic; strings.HasPrefix(name, c.Name.Prefix()+".") || slices.Contains([]string{c.Name.SignalTopic(), c.Name.Group() + ".retry"}, name) {
			names = append(names, name)
		}
	}
	for part := range slices.Chunk(names, topicsPerRequest) {
		if err == nil {
			_, err = kafka.Check(c.admin().DeleteTopics(ctx, part...))
		}
	}
	if err != nil {
		return fmt.Errorf("delete the topics of the copy: %w", err)
	}
	return nil
}
