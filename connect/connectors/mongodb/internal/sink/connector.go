// Package sink writes topics into MongoDB, with the configuration of MongoDB's own sink connector.
//
// Each batch is one transaction, which also stores its offsets, so each record takes effect exactly once. A standalone server, a time
// series and a capped collection have no transactions. There the sink stores how far it may have written, and compares the records up
// to that offset with the stored documents.
package sink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/mongodb/internal/client"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/mapping"
	"github.com/weirstream/weir/connect/plugin"
)

const (
	offsetsKey     = "offsets.namespace"
	repeatsKey     = "allow.repeated.writes"
	minWireVersion = 13 // MongoDB 5.0, the first that stores names with dots and dollar signs

	standaloneNote = "The server is standalone, and has no transactions: after a crash or a rebalance, records may be written again or " +
		"out of order, and an update event may undo another writer's change"
)

// Connector returns the sink connector.
func Connector() plugin.Connector {
	return plugin.Connector{
		Class: "com.mongodb.kafka.connect.MongoSinkConnector", Aliases: []string{"mongodb"},
		Doc: "Writes records and change events into MongoDB collections, each exactly once.",
		Keys: slices.Concat(client.Keys(), mapping.Keys(), client.ErrorKeys(), []plugin.Key{{
			Name: offsetsKey, Group: "Namespace", Doc: "Collection for the offsets, as DATABASE.COLLECTION. The default is weir_offsets in database.",
		}, {
			Name: repeatsKey, Type: plugin.Flag, Default: "false", Former: "true", Group: "Writes", Importance: plugin.Low,
			Doc: "Whether a row without a key is updated or deleted where there are no transactions, although a crash can do that twice.",
		}}),
		Tasks: func(_ context.Context, c plugin.Config, maxTasks int) ([]map[string]string, error) {
			return slices.Repeat([]map[string]string{c.All()}, maxTasks), nil
		},
		Conditions: conditionTypes(), Files: client.Files, Check: check, Move: moveOffsets, Sink: open,
	}
}

func offsetsNamespace(c plugin.Config) mapping.Namespace {
	if database, collection, _ := strings.Cut(strings.TrimSpace(c.String(offsetsKey)), "."); database != "" {
		return mapping.Namespace{Database: database, Collection: collection}
	}
	return mapping.Namespace{Database: strings.TrimSpace(c.String("database")), Collection: "weir_offsets"}
}

func newMapper(connector string, c plugin.Config) (*mapping.Mapper, error) {
	m, err := mapping.New(connector, c, offsetsNamespace(c))
	if invalid := offsetsNamespace(c).Check(); err == nil && invalid != nil {
		return nil, &mapping.KeyError{Key: offsetsKey, Err: invalid}
	}
	return m, err
}

func check(ctx context.Context, c plugin.Config) []plugin.Problem {
	m, err := newMapper("", c)
	if failed, ok := errors.AsType[*mapping.KeyError](err); ok {
		return []plugin.Problem{{Key: failed.Key, Text: failed.Error()}}
	}
	s, err := connect(ctx, c, nil)
	if err != nil {
		return []plugin.Problem{{Key: client.URIKey, Text: err.Error()}}
	}
	defer func() { _ = s.Close() }()
	privileges, err := s.Privileges(ctx)
	if err != nil {
		return []plugin.Problem{{Key: client.URIKey, Text: err.Error()}}
	}
	problems := append(checkPrivileges(privileges, offsetsNamespace(c), "find", "insert", "update"), s.Warnings()...)
	// Few configurations delete there, and they can do without; see [offsets.deleteLogs].
	for _, p := range checkPrivileges(privileges, offsetsNamespace(c), "remove") {
		p.Warning = true
		problems = append(problems, p)
	}
	if s.IsStandalone() {
		problems = append(problems, plugin.Problem{Key: client.URIKey, Text: standaloneNote + ". Use a replica set, which may have one member", Warning: true})
	}
	topics := append(c.List("topics"), slices.Sorted(maps.Keys(m.Overrides))...)
	if c.Has("topics.regex") || len(topics) == 0 {
		topics = append(topics, "")
	}
	for _, topic := range topics {
		for _, p := range s.checkTopic(ctx, c, privileges, topic, m.For(topic)) {
			if !slices.Contains(problems, p) {
				problems = append(problems, p)
			}
		}
	}
	return problems
}

func (s *server) checkTopic(ctx context.Context, c plugin.Config, privileges client.Privileges, topic string, rules *mapping.Rules) []plugin.Problem {
	n, actions := rules.Namespace, []string{"find", "insert", "update", "remove"}
	if !rules.Deletes {
		actions = actions[:3]
	}
	// Transforms and fields may choose other names, so the privileges for a guessed one are only advice.
	guessed := rules.FromFields || n.Collection == "" && (topic == "" || c.Has("transforms"))
	n.Collection = cmp.Or(n.Collection, topic)
	problems := append(checkPrivileges(privileges, n, actions...), checkPrivileges(privileges, mapping.Namespace{Database: n.Database}, "listCollections")...)
	for i := range problems {
		problems[i].Warning = guessed
	}
	if problems == nil && !guessed {
		if found, err := s.describe(ctx, n, rules.TimeSeries); err != nil {
			problems = append(problems, plugin.Problem{Key: "collection", Text: err.Error()})
		} else if found.note() != "" {
			problems = append(problems, plugin.Problem{Key: "collection", Text: n.String() + " " + found.note(), Warning: true})
		}
	}
	return append(problems, rules.Warnings...)
}

func checkPrivileges(p client.Privileges, n mapping.Namespace, actions ...string) []plugin.Problem {
	missing := p.Missing(n.Database, n.Collection, actions...)
	if len(missing) == 0 {
		return nil
	}
	return []plugin.Problem{{Key: client.URIKey, Text: fmt.Sprintf("the user %s lacks %s on %s; grant it the role readWrite on %s",
		cmp.Or(p.User, "without a login"), strings.Join(missing, ", "), strings.TrimSuffix(n.String(), "."), n.Database)}}
}
