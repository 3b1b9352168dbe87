package service

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/deadletter/internal/index"
	"github.com/weirstream/weir/internal/dlqheaders"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/rest"
)

// Replay says which letters are sent again, and where to. Without a target each goes to the retry
// topic of the group that failed.
type Replay struct {
	Filter   index.Filter `json:"filter"`
	ToOrigin bool         `json:"to_origin"` // the topic that it came from, which others read too
	ToGroup  string       `json:"to_group"`  // the retry topic of this group
	ToTopic  string       `json:"to_topic"`
	Rate     float64      `json:"rate"`   // letters a second, 0 for as many as possible
	Limit    int          `json:"limit"`  // letters, 0 for all
	Accept   bool         `json:"accept"` // that other groups see the records again
}

func (r *Replay) check() error {
	targets := 0
	for _, set := range []bool{r.ToOrigin, r.ToGroup != "", r.ToTopic != ""} {
		if set {
			targets++
		}
	}
	switch {
	case targets > 1:
		return rest.Errorf(http.StatusBadRequest, "name one target: the origin, a group or a topic")
	case r.Rate < 0 || r.Limit < 0:
		return rest.Errorf(http.StatusBadRequest, "rate and limit are 0 or more")
	}
	if len(r.Filter.States) == 0 {
		r.Filter.States = []index.State{index.Open}
	}
	for _, s := range r.Filter.States {
		if s != index.Open && s != index.Quarantined {
			return rest.Errorf(http.StatusBadRequest, "letters that are %s are not sent again; reopen them first, if that is what you want", s)
		}
	}
	return nil
}

// target returns the topic that a letter goes to, "" for none.
func (r *Replay) target(l *dlqheaders.DeadLetter) string {
	switch {
	case r.ToTopic != "":
		return r.ToTopic
	case r.ToGroup != "":
		return dlqheaders.RetryTopic(r.ToGroup)
	case r.ToOrigin:
		return l.Origin.Topic
	case l.Group != "":
		return dlqheaders.RetryTopic(l.Group)
	}
	return ""
}

// incomplete returns an error if a letter lacks what the target of the replay needs.
func (r *Replay) incomplete(e *index.Entry) error {
	l := &e.Letter
	switch missing := l.Truncated.Without(dlqheaders.Input); {
	case missing != "":
		return rest.Errorf(http.StatusConflict, "letter %s does not hold its whole record (truncated: %s); "+
			"edit it to put that back, or leave it out", e.Place, missing)
	case l.Truncated != "" && (r.ToTopic == "" || r.ToTopic == l.Origin.Topic):
		return rest.Errorf(http.StatusConflict, "letter %s holds a result that a broker refused, not the record of %s that led to it; "+
			"send it to the topic that its error names (--to-topic TOPIC), or leave it out", e.Place, l.Origin.Topic)
	default:
		return nil
	}
}

// Plan is what a replay would do.
type Plan struct {
	Letters     int      `json:"letters"`
	Quarantined int      `json:"quarantined"` // that match, and are left alone
	Targets     []Target `json:"targets"`

	routes map[string]route
	spans  map[spot]span // what is read for it
}

// Target is a topic that records go to.
type Target struct {
	Topic   string   `json:"topic"`
	Letters int      `json:"letters"`
	Readers []string `json:"readers"` // groups that read it
	Others  []string `json:"others"`  // those of them that had no failure
}

// route is what is known of a target's topic.
type route struct {
	partitions int32
	keeps      time.Duration // its records, 0 for ever
}

// homeless are letters that name nobody who takes them back.
type homeless struct {
	letters int
	writers []string
}

// plan counts what a replay would send, and refuses one that cannot send all of it.
func (d *Desk) plan(ctx context.Context, r *Replay) (*Plan, error) {
	p := &Plan{Targets: []Target{}, routes: map[string]route{}}
	var err error
	if p.spans, err = d.meant(ctx, &r.Filter); err != nil {
		return nil, err
	}
	stray, failed := homeless{}, map[string]bool{}
	at := map[string]int{}
	err = d.matching(ctx, &r.Filter, p.spans, func(e *index.Entry, fate index.Fate, _ *kgo.Record) error {
		if !slices.Contains(r.Filter.States, fate.State) {
			if fate.State == index.Quarantined {
				p.Quarantined++
			}
			return nil
		}
		if r.Limit > 0 && p.Letters >= r.Limit {
			return errEnough
		}
		p.Letters++
		l := &e.Letter
		if err := r.incomplete(e); err != nil {
			return err
		}
		topic := r.target(l)
		if topic == "" {
			stray.letters++
			if name := strings.TrimSpace(e.Dialect + " " + l.Component); !slices.Contains(stray.writers, name) && len(stray.writers) < 5 {
				stray.writers = append(stray.writers, name)
			}
			return nil
		}
		if _, ok := at[topic]; !ok {
			at[topic] = len(p.Targets)
			p.Targets = append(p.Targets, Target{Topic: topic})
		}
		p.Targets[at[topic]].Letters++
		failed[l.Group], failed[l.Component], failed["connect-"+l.Component] = true, true, true
		return nil
	})
	if err != nil && !errors.Is(err, errEnough) {
		return nil, err
	}
	if stray.letters > 0 {
		return nil, stray.refusal(r)
	}
	if err := d.explore(ctx, p); err != nil {
		return nil, err
	}
	return p, d.readers(ctx, p, failed)
}

func (h *homeless) refusal(r *Replay) error {
	who := strings.Join(h.writers, ", ")
	if r.ToOrigin {
		return rest.Errorf(http.StatusConflict, "%d letters (%s) do not say which topic they came from; choose a topic (--to-topic) or a group (--to-group)", h.letters, who)
	}
	return rest.Errorf(http.StatusConflict, "%d letters (%s) name no group that takes them back. Choose: their topic of origin, where all its readers see them again (--to-origin); "+
		"the retry topic of a group that reads it (--to-group GROUP); or any other topic (--to-topic TOPIC)", h.letters, who)
}

// explore looks at the topics that records will go to.
func (d *Desk) explore(ctx context.Context, p *Plan) error {
	names := make([]string, len(p.Targets))
	for i := range p.Targets {
		names[i] = p.Targets[i].Topic
	}
	if len(names) == 0 {
		return nil
	}
	there, err := d.adm.ListTopicsWithInternal(ctx, names...)
	if err != nil {
		return fmt.Errorf("look at %v: %w", names, err)
	}
	for _, t := range p.Targets {
		if !there.Has(t.Topic) {
			hint := "create it, or choose another target"
			if group, ok := strings.CutSuffix(t.Topic, dlqheaders.RetryTopic("")); ok {
				hint = fmt.Sprintf("a consumer of group %s makes it when it starts; else choose another target", group)
			}
			return rest.Errorf(http.StatusConflict, "topic %s, which %d letters would go to, does not exist: %s", t.Topic, t.Letters, hint)
		}
	}
	configs, err := d.adm.DescribeTopicConfigs(ctx, names...)
	if err != nil {
		return fmt.Errorf("configuration of %v: %w", names, err)
	}
	for _, c := range configs {
		r := route{partitions: int32(len(there[c.Name].Partitions))}
		if ms, ok := number(c, "retention.ms"); ok && ms > 0 {
			r.keeps = time.Duration(ms) * time.Millisecond
		}
		p.routes[c.Name] = r
		d.learnLimit(c)
	}
	return nil
}

func (d *Desk) learnLimit(c kadm.ResourceConfig) {
	if most, ok := number(c, "max.message.bytes"); ok {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.limits[c.Name] = int32(min(max(most, 1<<10), 1<<30))
	}
}

func number(c kadm.ResourceConfig, key string) (int64, bool) {
	i := slices.IndexFunc(c.Configs, func(c kadm.Config) bool { return c.Key == key })
	if c.Err != nil || i < 0 || c.Configs[i].Value == nil {
		return 0, false
	}
	n, err := strconv.ParseInt(*c.Configs[i].Value, 10, 64)
	return n, err == nil
}

// record returns what is sent for a letter: key, value and headers as they first came. The topic of
// origin gets the partition and the time of the origin too, for its other records have theirs. But a
// record that is nearly too old for a topic could be deleted before anybody reads it, so it is new
// there.
func (r *Replay) record(letter *kgo.Record, e *index.Entry, routes map[string]route, now time.Time) *kgo.Record {
	topic := r.target(&e.Letter)
	out := &kgo.Record{
		Topic: topic, Partition: -1, Key: letter.Key, Value: letter.Value, Timestamp: now,
		Headers: kafka.RecordHeaders(dlqheaders.Replay(kafka.Headers(letter), e.String(), !r.ToOrigin)),
	}
	if origin := e.Letter.Origin; r.ToOrigin {
		to := routes[topic]
		if origin.Partition < to.partitions {
			out.Partition = origin.Partition
		}
		if came := time.UnixMilli(origin.Timestamp); origin.Timestamp >= 0 && (to.keeps == 0 || now.Sub(came) < to.keeps/2) {
			out.Timestamp = came
		}
	}
	return out
}
