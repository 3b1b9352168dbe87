package app

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/weirstream/weir/internal/streamsmeta/appreport"
	"github.com/weirstream/weir/streams/internal/client"
	"github.com/weirstream/weir/streams/internal/runtime"
)

// A result carries its event time, and brokers count retention from that. They delete a log from its start, up to the first segment with
// a record that has not expired. So an expired result is lost at once unless its partition already has such a record. One device with a
// wrong clock therefore stops nothing, and neither does a replay into a topic that is in use.

const (
	// defaultRetention is Kafka's, which is assumed if the user may not read a topic's configs.
	defaultRetention = 7 * 24 * time.Hour
	forever          = time.Duration(math.MaxInt64)
)

// resultAdmin has the requests of a [resultKeeper].
type resultAdmin interface {
	Topics(ctx context.Context, names []string) (map[string]runtime.Topic, error)
	ConfigsAndOverrides(ctx context.Context, topic string) (configs map[string]string, overrides []string, _ error)
	SetConfig(ctx context.Context, topic, key, value string) error
	CreatesTopics() bool
	FirstAt(ctx context.Context, times map[TopicPartition]int64) (map[TopicPartition]int64, error)
}

// resultKeeper makes sure that the app sends no result which its topic would delete at once.
type resultKeeper struct {
	losses  *lossWatcher
	admin   resultAdmin
	created []runtime.Topic // the outputs that the app creates

	mu      sync.Mutex // held during requests
	outputs map[string]*output
}

// output is the retention of an output topic.
type output struct {
	readAt    time.Time
	limit     time.Duration
	setting   string // its retention.ms; empty if that is unknown
	isDenied  bool   // the user may not read its configs
	isDefault bool   // the topic has no retention.ms of its own

	partitions int32
	unexpired  map[TopicPartition]int64 // the partitions that have a record within the limit; nil until a result is beyond it
}

func (o *output) keeps(r *client.Result) bool {
	if r.Age < o.limit || len(o.unexpired) == 0 {
		return r.Age < o.limit
	}
	_, ok := o.unexpired[TopicPartition{Topic: r.Topic, Partition: r.Partition(o.partitions)}]
	return ok
}

func newResultKeeper(losses *lossWatcher, admin resultAdmin, created []runtime.Topic) *resultKeeper {
	return &resultKeeper{losses: losses, admin: admin, created: created, outputs: map[string]*output{}}
}

// check is [client.Options.CheckResult].
func (k *resultKeeper) check(ctx context.Context, r *client.Result) (maxAge time.Duration, _ error) {
	if k.losses.isTrial { // its broker deletes nothing
		return forever, nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	o := k.outputs[r.Topic]
	if o != nil && time.Since(o.readAt) < configTTL && o.keeps(r) {
		return o.limit, nil
	}
	o, err := k.inspect(ctx, r, o)
	if err == nil && !o.keeps(r) {
		err = k.remedy(ctx, r, o)
		o.limit = forever
	}
	if err != nil {
		return 0, err
	}
	k.outputs[r.Topic] = o
	return o.limit, nil
}

// inspect reads what decides whether a topic keeps a result. before is the last result of that, or nil.
func (k *resultKeeper) inspect(ctx context.Context, r *client.Result, before *output) (*output, error) {
	limited, cancel := context.WithTimeout(ctx, lossTimeout)
	defer cancel()
	topics, err := k.admin.Topics(limited, []string{r.Topic})
	if err != nil {
		return nil, retriable(err)
	}
	o := &output{readAt: time.Now(), limit: defaultRetention, partitions: topics[r.Topic].Partitions}
	switch o.isDenied = before != nil && before.isDenied; {
	case o.partitions == 0 && !k.admin.CreatesTopics(): // the write fails with a better error
		o.limit = r.Age + configTTL
	case o.partitions > 0 && !o.isDenied: // each denial is a line in the broker's log
		configs, overrides, err := k.admin.ConfigsAndOverrides(limited, r.Topic)
		if err != nil && (errors.Is(err, runtime.ErrRetry) || limited.Err() != nil) {
			return nil, retriable(err)
		}
		if o.isDenied = err != nil; err == nil {
			o.limit, o.setting, o.isDefault = retentionOf(configs), configs["retention.ms"], !slices.Contains(overrides, "retention.ms")
		}
	}
	if r.Age < o.limit || o.partitions == 0 {
		return o, nil
	}
	if err := r.Flush(); err != nil { // the earlier results may be the records that have not expired
		return nil, err
	}
	times := map[TopicPartition]int64{}
	for p := range o.partitions {
		times[TopicPartition{Topic: r.Topic, Partition: p}] = time.Now().Add(-o.limit).UnixMilli()
	}
	limited, cancel = context.WithTimeout(ctx, lossTimeout)
	defer cancel()
	o.unexpired, err = k.admin.FirstAt(limited, times)
	return o, retriable(err)
}

// retentionOf returns the age in event time from which a topic deletes records.
func retentionOf(configs map[string]string) time.Duration {
	ms := millis(configs["retention.ms"])
	if !deletes(configs) || configs["message.timestamp.type"] == "LogAppendTime" || ms >= forever.Milliseconds() {
		return forever
	}
	return time.Duration(ms) * time.Millisecond
}

// remedy lifts the retention of an output that the app creates, unless somebody has chosen one. Otherwise it refuses the result.
//
// It sets no limit, rather than a higher one: instances that raise a limit at the same time could leave the lowest of their values.
func (k *resultKeeper) remedy(ctx context.Context, r *client.Result, o *output) error {
	limit := "its retention.ms is " + o.setting
	if o.isDenied {
		limit = "its retention.ms is assumed to be the default of 7 days, since the app's user lacks DescribeConfigs on it"
	} else if o.partitions == 0 {
		limit = "the broker would create it with its default retention.ms, which is assumed to be 7 days"
	}
	h := harm{
		code: appreport.ResultsExpire, topic: r.Topic, event: o.setting,
		cause: fmt.Sprintf("the brokers would delete results in topic %s at once, because they carry event times that are %s old, and %s",
			r.Topic, r.Age.Round(time.Minute), limit),
		fix:    "raise retention.ms on the topic, where -1 is no limit, or set cleanup.policy=compact",
		effect: "such results may be gone before anybody has read them",
	}
	isOwn := slices.ContainsFunc(k.created, func(t runtime.Topic) bool { return t.Name == r.Topic })
	if !isOwn || !o.isDefault || k.losses.warnings.accepts(eventID(h.code, h.topic, h.event)) {
		return k.losses.refuse(ctx, h)
	}
	limited, cancel := context.WithTimeout(ctx, lossTimeout)
	defer cancel()
	switch err := k.admin.SetConfig(limited, r.Topic, "retention.ms", "-1"); {
	case err == nil:
		k.losses.log.Warn("an output topic now has retention.ms=-1, because its results are older than the default retention; "+
			"to limit its size, set a retention above their age", slog.String("topic", r.Topic), slog.Duration("age", r.Age.Round(time.Minute)))
		return nil
	case errors.Is(err, runtime.ErrRetry), limited.Err() != nil:
		return retriable(err)
	default:
		h.cause += fmt.Sprintf("; the app cannot change that: %v", err)
		return k.losses.refuse(ctx, h)
	}
}
