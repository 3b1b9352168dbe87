// Package mirrorstate stores the mirrors of a cluster, and their progress, in a compacted topic of that cluster. The runner,
// the commands and the console all read it there. docs/internals/file-formats.md describes the records.
package mirrorstate

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/weirstream/weir/internal/kafka"
)

// State is what the operator has last told a mirror to do.
type State string

// The states.
const (
	Running  State = "running"
	Paused   State = "paused"
	Promoted State = "promoted"
)

// Mirror is the definition of a mirror. It holds no secrets.
type Mirror struct {
	Name    string    `json:"name"`
	ID      string    `json:"id"` // differs between mirrors that had the same name
	Created time.Time `json:"created"`
	State   State     `json:"state"`

	Source        []string `json:"source"`                  // bootstrap brokers
	SourceConfig  string   `json:"source_config,omitempty"` // the absolute path of its client properties, on the runner's machine
	SourceCluster string   `json:"source_cluster"`          // the cluster id that the source must have

	// These are regular expressions for whole names.
	Topics        []string `json:"topics"`
	ExcludeTopics []string `json:"exclude_topics,omitempty"`
	Groups        []string `json:"groups,omitempty"`
	ExcludeGroups []string `json:"exclude_groups,omitempty"`
	SkipDeleted   []string `json:"skip_deleted,omitempty"` // topics that go on if the source deletes records before they are copied

	ACLs     bool  `json:"acls,omitempty"`
	Rate     int64 `json:"rate,omitempty"`     // bytes per second from the source; 0 for no limit
	Replicas int16 `json:"replicas,omitempty"` // of new topics; 0 for the cluster's default
}

// Validate returns an error for the first invalid field.
func (m *Mirror) Validate() error {
	switch {
	case kafka.CheckTopic(m.Name) != nil:
		return fmt.Errorf("mirror name %q: want up to 249 letters, digits, '.', '_' and '-'", m.Name)
	case len(m.Source) == 0:
		return errors.New("the source has no brokers")
	case len(m.Topics) == 0:
		return errors.New("no pattern selects any topics")
	case m.Rate < 0 || m.Replicas < 0:
		return errors.New("the rate and the number of replicas cannot be negative")
	}
	_, err := m.Selection()
	return err
}

// Selection is the compiled form of a mirror's patterns.
type Selection struct {
	topics, excludeTopics, groups, excludeGroups, skipDeleted patterns
}

// Selection compiles the patterns.
func (m *Mirror) Selection() (Selection, error) {
	var errs []error
	compile := func(texts []string) (p patterns) {
		for _, text := range texts {
			if _, err := regexp.Compile(text); err != nil {
				errs = append(errs, fmt.Errorf("pattern %q is not a regular expression, such as orders.* or .*: %w", text, err))
				continue
			}
			whole, err := regexp.Compile("^(?:" + strings.TrimSpace(text) + ")$")
			if errs = append(errs, err); err == nil {
				p = append(p, whole)
			}
		}
		return p
	}
	s := Selection{compile(m.Topics), compile(m.ExcludeTopics), compile(m.Groups), compile(m.ExcludeGroups), compile(m.SkipDeleted)}
	return s, errors.Join(errs...)
}

// SchemasTopic is the topic of the schema registry. Records refer to its ids, so every mirror selects it unless it is excluded.
const SchemasTopic = "_schemas"

// Topic reports whether a topic of the source is to be mirrored. The topics that describe a cluster itself never are.
func (s Selection) Topic(name string) bool {
	switch name {
	case Topic, "__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata", "__remote_log_metadata", "__streams.reports":
		return false
	}
	return (name == SchemasTopic || s.topics.match(name)) && !s.excludeTopics.match(name)
}

// Group reports whether the offsets of a group follow.
func (s Selection) Group(name string) bool {
	return name != RunnerGroup && s.groups.match(name) && !s.excludeGroups.match(name)
}

// SkipsDeleted reports whether a topic goes on at the source's log start offset if that passes the end of the copy.
func (s Selection) SkipsDeleted(topic string) bool { return s.skipDeleted.match(topic) }

type patterns []*regexp.Regexp

func (p patterns) match(name string) bool {
	for _, r := range p {
		if r.MatchString(name) {
			return true
		}
	}
	return false
}
