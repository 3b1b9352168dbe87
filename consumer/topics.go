package consumer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/consumer/internal/flow"
	"github.com/weirstream/weir/internal/delayformat"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
)

// topics are those that a consumer needs beside the ones it is told to read.
type topics struct {
	retry   string          // what this group tries again, and nobody else reads
	letters string          // what it gave up
	waiting map[string]bool // the delay topics that there are
	served  atomic.Bool     // a delay service runs
	largest int32           // batch that retry and letters take

	ids   map[string][16]byte // at the start; zero on brokers that have none
	since time.Time           // when they were read
}

// delays reports whether a record can wait in a topic, and somebody sends it on.
func (t *topics) delays(wait time.Duration) bool {
	return t.waiting[delayformat.TierFor(wait)] && t.served.Load()
}

// look asks whether a delay service runs. A consumer that may not know believes it.
func (t *topics) look(ctx context.Context, c *Config, adm *kadm.Client) {
	if len(t.waiting) == 0 {
		return
	}
	groups, err := adm.DescribeGroups(ctx, delayformat.Group)
	if ctx.Err() != nil {
		return
	}
	g := groups[delayformat.Group]
	runs := err != nil || g.Err != nil && !errors.Is(g.Err, kerr.GroupIDNotFound) || len(g.Members) > 0
	if t.served.Swap(runs) && !runs {
		c.Logger.Warn("no delay service runs: until one does, records that failed wait in memory; start one with: weir delay run")
	}
}

// idTimeout bounds how long a commit waits for the ids of its topics.
const idTimeout = 2 * time.Second

// checkIDs returns an error if the topic of a commit was deleted and created again. Transactions and older brokers commit by
// name, so the next run would skip records of the new topic. Without an answer the commit goes on, and has its own errors.
func (t *topics) checkIDs(ctx context.Context, cl *kgo.Client, commits []flow.Commit) error {
	var names []string
	for _, c := range commits {
		if t.ids[c.Topic] != [16]byte{} && !slices.Contains(names, c.Topic) {
			names = append(names, c.Topic)
		}
	}
	if len(names) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, idTimeout)
	defer cancel()
	found, _ := kafka.DescribeTopics(ctx, cl, names)
	for _, now := range found {
		if now.Topic != nil && now.TopicID != [16]byte{} && now.TopicID != t.ids[*now.Topic] {
			if time.Since(t.since) < shown { // this broker may still show the topic from before the start
				return fmt.Errorf("topic %s has two ids on the brokers: %w", *now.Topic, kerr.InconsistentTopicID)
			}
			return fmt.Errorf("topic %s was deleted and created again; restart the consumer to read the new one: %w", *now.Topic, kerr.UnknownTopicID)
		}
	}
	return nil
}

// usualBatch is the largest batch that topics take by default, with a little room.
const usualBatch = 1_000_012

// batch bounds the batches for a topic. Letters and retries are larger than what they are about.
func (t *topics) batch(topic string) int32 {
	if topic == t.retry || topic == t.letters {
		return t.largest
	}
	return usualBatch
}

// errMissing is a topic that somebody has to create.
var errMissing = errors.New("topic does not exist")

// errFresh is a topic that was created, and that brokers may not know yet.
var errFresh = errors.New("topic was created just now")

// shown is how long a missing topic is waited for: brokers do not all learn at once of one that was just created. One that the
// controller has is waited for as long as that takes.
const shown = 5 * time.Second

// askAgain is the wait before Kafka is asked again that could not be reached.
const askAgain = time.Second

// prepare looks for all topics, and creates those of the group. It waits for a Kafka that cannot be reached.
func prepare(ctx context.Context, c *Config) (*topics, error) {
	cl, err := c.cluster().Client(context.WithoutCancel(ctx), kgo.RetryTimeout(5*time.Second))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	p := &preparation{c: c, cl: cl, adm: kadm.NewClient(cl), ids: map[string][16]byte{}}
	var missing time.Time // since when a topic is
	for {
		t, err := p.run(ctx)
		wait := askAgain
		switch {
		case err == nil, ctx.Err() != nil, final(err):
			return t, err
		case errors.Is(err, errMissing):
			if missing.IsZero() {
				missing = time.Now()
			}
			if wait = askAgain / 20; time.Since(missing) > shown {
				if there := kafka.ExistOnController(ctx, cl, c.Topics); slices.ContainsFunc(c.Topics, func(t string) bool { return !there[t] }) {
					return nil, err
				}
				c.Logger.Warn("topics exist, but a broker does not know them yet", slog.Any("topics", c.Topics))
				wait = askAgain
			}
		case errors.Is(err, errFresh):
			wait = askAgain / 20
		default:
			c.Logger.Warn("cannot reach Kafka for now", slog.Any("brokers", c.Brokers), slog.Any("error", err))
		}
		if !env.Sleep(ctx, env.RealClock(), wait) {
			return nil, ctx.Err()
		}
	}
}

type preparation struct {
	c   *Config
	cl  *kgo.Client
	adm *kadm.Client
	ids map[string][16]byte
}

// list returns how many partitions topics have, of those that there are.
func (p *preparation) list(ctx context.Context, names []string) (map[string]int, error) {
	found, err := kafka.DescribeTopics(ctx, p.cl, names)
	if err != nil {
		return nil, fmt.Errorf("list topics: %w", err)
	}
	there := map[string]int{}
	for _, t := range found {
		err := kerr.ErrorForCode(t.ErrorCode)
		switch {
		case errors.Is(err, kerr.UnknownTopicOrPartition):
		case err != nil && t.Topic != nil && slices.Contains(p.c.Topics, *t.Topic):
			return nil, fmt.Errorf("topic %s: %w", *t.Topic, err)
		case t.Topic != nil:
			there[*t.Topic], p.ids[*t.Topic] = len(t.Partitions), t.TopicID
		}
	}
	return there, nil
}

func (p *preparation) run(ctx context.Context) (*topics, error) {
	t := &topics{retry: dlqheaders.RetryTopic(p.c.Group), letters: dlqheaders.Topic(p.c.Group), waiting: map[string]bool{}, ids: p.ids}
	t.since = time.Now()
	names := append([]string{t.retry, t.letters}, p.c.Topics...)
	for _, tier := range delayformat.Tiers() {
		names = append(names, tier.Topic)
	}
	there, err := p.list(ctx, names)
	if err != nil {
		return nil, err
	}
	partitions := 1
	for _, topic := range p.c.Topics {
		if there[topic] == 0 {
			return nil, fmt.Errorf("%w: %s; create it first, for example with: weir topic create %s", errMissing, topic, topic)
		}
		partitions = max(partitions, there[topic])
	}
	if there[t.retry] == 0 || there[t.letters] == 0 {
		return nil, p.found(ctx, t, there, partitions)
	}
	p.tiers(ctx, t, there)
	t.largest = p.takes(ctx, t)
	return t, nil
}

// found creates the topics of the group, and returns errFresh.
func (p *preparation) found(ctx context.Context, t *topics, there map[string]int, partitions int) error {
	keeps, takes := p.limits(ctx)
	for topic, retention := range map[string]string{t.retry: keeps, t.letters: "-1"} {
		if there[topic] > 0 {
			continue
		}
		configs := map[string]*string{"retention.ms": &retention, "max.message.bytes": new(strconv.Itoa(takes))}
		if err := p.create(ctx, topic, int32(partitions), configs); err != nil {
			return err
		}
	}
	return errFresh
}

// tiers looks for the delay topics, if records should wait in them, and tells if one is missing.
func (p *preparation) tiers(ctx context.Context, t *topics, there map[string]int) {
	if p.c.Order != Unordered {
		return
	}
	for _, tier := range delayformat.Tiers() { // RetryAfter may ask for any of them
		if there[tier.Topic] > 0 {
			t.waiting[tier.Topic] = true
		}
	}
	missing := ""
	for _, wait := range p.c.Retries {
		if tier := delayformat.TierFor(wait); wait >= shortWait && !t.waiting[tier] {
			missing = tier
		}
	}
	if missing != "" {
		p.c.Logger.Warn("there is no delay topic for some waits: records that failed wait in memory; to change that, run: weir delay topics create", slog.String("missing", missing))
	}
	t.served.Store(true)
	t.look(ctx, p.c, p.adm)
}

// headroom is how much larger a letter may be than its record.
const headroom = 64 << 10

// limits returns how long the topics that are read keep records, in milliseconds, and the largest one that they
// take. What waits for another try is kept as long, and letters for ever.
func (p *preparation) limits(ctx context.Context) (keeps string, takes int) {
	const week = 7 * 24 * time.Hour
	longest, largest := week.Milliseconds(), int64(1<<20)
	configs, err := p.adm.DescribeTopicConfigs(ctx, p.c.Topics...)
	if err != nil {
		p.c.Logger.Debug("topics do not tell their limits", slog.Any("error", err))
	}
	for _, config := range configs {
		if ms, ok := number(config, "retention.ms"); ok && longest >= 0 && (ms < 0 || ms > longest) {
			longest = ms
		}
		if bytes, ok := number(config, "max.message.bytes"); ok {
			largest = max(largest, bytes)
		}
	}
	return strconv.FormatInt(longest, 10), int(largest) + headroom
}

// takes returns the largest batch that both topics of the group take.
func (p *preparation) takes(ctx context.Context, t *topics) int32 {
	configs, err := p.adm.DescribeTopicConfigs(ctx, t.retry, t.letters)
	if err != nil || len(configs) == 0 {
		return usualBatch
	}
	least := int64(1 << 30)
	for _, config := range configs {
		if bytes, ok := number(config, "max.message.bytes"); ok {
			least = min(least, bytes)
		} else {
			least = min(least, usualBatch)
		}
	}
	return int32(max(least, 1<<10))
}

func number(config kadm.ResourceConfig, key string) (int64, bool) {
	i := slices.IndexFunc(config.Configs, func(c kadm.Config) bool { return c.Key == key })
	if config.Err != nil || i < 0 || config.Configs[i].Value == nil {
		return 0, false
	}
	n, err := strconv.ParseInt(*config.Configs[i].Value, 10, 64)
	return n, err == nil
}

func (p *preparation) create(ctx context.Context, topic string, partitions int32, configs map[string]*string) error {
	created, err := kafka.EnsureTopic(ctx, p.cl, kafka.Topic{Name: topic, Partitions: partitions, Replicas: -1, Configs: configs})
	if created {
		p.c.Logger.Info("created a topic", slog.String("topic", topic), slog.Int("partitions", int(partitions)))
	}
	if err != nil && final(err) {
		return fmt.Errorf("the group needs topic %s (%d partitions), which an authorized user can create: %w", topic, partitions, err)
	}
	return err
}
