package table

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/logcopy"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/internal/tools/query/scratch"
)

// The schemas of topics. That of a store is the ID of its app.
const (
	MainSchema   = "main"
	LatestSchema = "latest"
	UnreadSchema = "unread" // the records that the app of [Ends] has yet to commit
)

// Progress counts what has been read.
type Progress struct {
	Records atomic.Int64
	// Offsets are those that the scans so far must pass, of which they have passed Passed.
	Offsets, Passed atomic.Int64
}

func (p *Progress) add(records, offsets int64) {
	p.Records.Add(records)
	p.Passed.Add(offsets)
}

// Catalog finds the tables of one query. It is not safe for concurrent use.
type Catalog struct {
	Client   *kgo.Client
	Reader   *readable.Reader
	Clock    env.Clock
	Disk     *scratch.Disk
	Memory   int64 // for the keys of the latest rows
	OnError  OnError
	Progress *Progress
	// Mentions reports whether the statement has a name, in any case.
	Mentions func(name string) bool

	metadata logcopy.Metadata
	warnings map[string]string // by their subject, so that a second run replaces them
}

func (c *Catalog) warn(subject, format string, args ...any) {
	if c.warnings == nil {
		c.warnings = map[string]string{}
	}
	c.warnings[subject] = fmt.Sprintf(format, args...)
}

// Warnings returns what the user should know about the rows that were read.
func (c *Catalog) Warnings() []string { return slices.Sorted(maps.Values(c.warnings)) }

// Load reads which topics exist. It comes first.
func (c *Catalog) Load(ctx context.Context) error {
	return kafka.Retry(ctx, retryTimeout, func() (err error) {
		c.metadata, err = logcopy.ReadMetadata(ctx, c.Client)
		return err
	})
}

// Topics returns the names of the topics that the user may describe.
func (c *Catalog) Topics() []string { return slices.Sorted(maps.Keys(c.metadata.Topics)) }

// Name names a table.
type Name struct{ Schema, Table string }

// Stores returns the stores of the apps that have saved their topology.
func (c *Catalog) Stores() (stores []Name) {
	topics := c.Topics()
	for _, topic := range topics {
		store, isChangelog := strings.CutSuffix(topic, changelogSuffix)
		for i := len(store) - 1; isChangelog && i > 0; i-- { // of two apps, the one with the longer ID has it
			if store[i] == '-' && c.metadata.Topics[store[:i]+topology.TopicSuffix] != nil {
				stores = append(stores, Name{store[:i], store[i+1:]})
				break
			}
		}
	}
	return stores
}

// findTopic prefers the topic that has the same case.
func (c *Catalog) findTopic(name string) *logcopy.Topic {
	if t := c.metadata.Topics[name]; t != nil {
		return t
	}
	similar := slices.DeleteFunc(c.Topics(), func(topic string) bool { return !strings.EqualFold(topic, name) })
	if len(similar) != 1 {
		return nil
	}
	return c.metadata.Topics[similar[0]]
}

// ErrNoTable is wrapped by the error for a table that does not exist.
var ErrNoTable = errors.New("no such table")

// Open returns the first table that a name may stand for. The name has a schema before it or not, and lacks the quotes that would tell.
func (c *Catalog) Open(ctx context.Context, name string) (*Table, error) {
	candidates := []Name{{MainSchema, name}}
	for i := range len(name) {
		if name[i] == '.' {
			candidates = append(candidates, Name{name[:i], name[i+1:]})
		}
	}
	return c.open(ctx, name, candidates)
}

// OpenParts returns the table for the parts of a name in a statement. Of several, the first is a schema or a part of a topic's name.
func (c *Catalog) OpenParts(ctx context.Context, parts []string) (*Table, error) {
	n := Name{MainSchema, parts[0]}
	if len(parts) > 1 {
		n = Name{parts[0], strings.Join(parts[1:], ".")}
	}
	return c.open(ctx, strings.Join(parts, "."), []Name{n})
}

func (c *Catalog) open(ctx context.Context, name string, candidates []Name) (*Table, error) {
	for _, n := range candidates {
		switch t, err := c.find(ctx, n); {
		case err != nil:
			return nil, err
		case t != nil:
			if _, err := c.place(ctx, []*Table{t}, Ends{}); err != nil {
				return nil, err
			}
			return t, t.sample(ctx)
		}
	}
	return nil, fmt.Errorf("%w: %s; %s", ErrNoTable, name, c.hint(name))
}

// find returns nil if there is no such table.
func (c *Catalog) find(ctx context.Context, n Name) (t *Table, err error) {
	t = &Table{Schema: n.Schema, Name: n.Table, catalog: c, shape: newShape()}
	switch schema := strings.ToLower(n.Schema); schema {
	case MainSchema, LatestSchema, UnreadSchema:
		t.topic, t.IsLatest, t.isUnread = c.findTopic(n.Table), schema == LatestSchema, schema == UnreadSchema
	default:
		if t.topic = c.findTopic(n.Schema + "-" + n.Table + changelogSuffix); t.topic != nil {
			t.IsLatest = true
			t.store, err = c.findStore(ctx, t.topic.Name[:len(n.Schema)], t.topic.Name)
		} else { // a topic with a dot, and without quotes
			t.topic = c.findTopic(n.Schema + "." + n.Table)
		}
	}
	if t.topic == nil {
		return nil, nil
	}
	return t, err
}

func (c *Catalog) hint(name string) string {
	var names []string
	for _, topic := range c.Topics() {
		names = append(names, topic, LatestSchema+"."+topic, UnreadSchema+"."+topic)
	}
	for _, store := range c.Stores() {
		names = append(names, store.Schema+"."+store.Table)
	}
	if hint := config.DidYouMean(name, names); hint != "" {
		return hint
	}
	return "SHOW TABLES lists those that this user may see"
}
