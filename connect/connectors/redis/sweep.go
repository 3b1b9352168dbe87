package redis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	redigo "github.com/gomodule/redigo/redis"

	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
)

const scanCount = 1000

// prefixOf returns the key of a topic's collection, or the start of its keys.
func (m *mapping) prefixOf(topic string) string {
	prefix := strings.ReplaceAll(m.keyspace, topicPlaceholder, topic)
	if m.keyspace != "" && !m.isCollection() {
		prefix += m.separator
	}
	return prefix
}

// TargetOf implements [sinkstate.Overwriter].
func (s *sink) TargetOf(topic string) (target string, overwrites bool) {
	server := fmt.Sprint(s.cl.endpoint.addr(), "/", s.cl.endpoint.database)
	return sinkstate.Target(server, s.mapping.prefixOf(topic)), s.mapping.dataType != typeStream
}

// EffectOf implements [sinkstate.Copy].
func (s *sink) EffectOf(r *plugin.Record) sinkstate.Effect {
	m, f := s.mapping, fields{}
	e := sinkstate.Effect{Row: s.keyOf(r), Partial: m.dataType == typeHash && !m.replace && !r.Value.IsNull()}
	if !e.Partial {
		return e
	}
	if f.load(m.unchanged.Omit(r.Value)) != nil {
		return sinkstate.Effect{}
	}
	e.Sets = f.null
	for _, set := range f.set {
		e.Sets = append(e.Sets, set.name)
	}
	return e
}

func (s *sink) keyOf(r *plugin.Record) string {
	if r.Key.IsNull() || s.mapping.dataType == typeStream {
		return ""
	}
	text, _ := appendValue([]byte(s.mapping.prefixOf(r.Topic)), r.Key) // such a record fails when it is written
	return string(text)
}

// MayHaveRows implements [sinkstate.Copy].
func (s *sink) MayHaveRows(ctx context.Context, topic string) bool {
	found := errors.New("found") // it ends the scan
	_, err := s.deleteFunc(ctx, s.mapping.prefixOf(topic), func(key string) (bool, error) {
		if strings.HasPrefix(key, offsetsPrefix) {
			return false, nil
		}
		return false, found
	})
	return err != nil
}

// Sweep implements [sinkstate.Copy]. The rows of its target are the keys of the sink's type under the topic's prefix.
func (s *sink) Sweep(ctx context.Context, sweep *sinkstate.Sweep) (deleted int64, _ error) {
	m := s.mapping
	if m.dataType == typeStream || !sweep.HasTombstones() {
		return 0, nil
	}
	prefix := m.prefixOf(sweep.Deletions[0].Topic)
	name := "the keyspace " + prefix
	inScope, err := sweep.ScopeFilter(name)
	if err == nil {
		err = m.checkSweep(sweep, name)
	}
	if err != nil {
		return 0, err
	}
	keyOf := func(r *plugin.Record) (string, error) {
		if m.prefixOf(r.Topic) != prefix {
			return "", sweep.Unknown(name, "the transforms choose the keyspace by the record")
		}
		return s.keyOf(r), sweep.Failed(r.Key.IsNull() && !r.Value.IsNull())
	}
	err = sweep.Scan(name, keyOf, func(keys *sinkstate.Keys) error {
		n, err := s.deleteFunc(ctx, prefix, func(key string) (bool, error) {
			if !keys.Lacks(key) || strings.HasPrefix(key, offsetsPrefix) {
				return false, nil
			} else if inScope == nil {
				return keys.MayDelete(key), nil
			}
			row, err := s.readRow(ctx, key)
			return err == nil && inScope(row) && keys.MayDelete(key), err
		})
		deleted += n
		return s.cl.explain(err)
	})
	return deleted, err
}

// checkSweep returns an error if the keys of a sweep cannot be told from others.
func (m *mapping) checkSweep(sweep *sinkstate.Sweep, name string) error {
	const topicLetters = "._-0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	_, afterTopic, hasTopic := strings.CutLast(m.keyspace+m.separator, topicPlaceholder)
	switch {
	case m.isCollection() && sweep.Scope != nil:
		return sweep.Unknown(name, "its members lack the columns of the foreign key")
	case m.isCollection():
	case m.keyspace == "":
		return sweep.Shared("the database", "redis.keyspace is empty")
	case m.separator == "" || hasTopic && strings.Trim(afterTopic, topicLetters) == "":
		return sweep.Shared(name, "with this redis.separator, the keys of another topic can begin alike")
	}
	return nil
}

// deleteFunc deletes the keys under a prefix, or the members of the collection of that name, that isStale accepts. It passes a member
// with the prefix.
func (s *sink) deleteFunc(ctx context.Context, prefix string, isStale func(key string) (bool, error)) (deleted int64, _ error) {
	pattern := strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(prefix) + "*"
	scan, remove, step := "SCAN", "DEL", 1
	var key, options []any
	switch s.mapping.dataType {
	case typeSet:
		scan, remove, key = "SSCAN", "SREM", []any{prefix}
	case typeSortedSet:
		scan, remove, key, step = "ZSCAN", "ZREM", []any{prefix}, 2 // each member is followed by its score
	default:
		prefix, options = "", []any{"MATCH", pattern, "TYPE", s.mapping.dataType}
	}
	for cursor := "0"; ; {
		var found []string
		response, err := redigo.Values(s.cl.do(ctx, scan, slices.Concat(key, []any{cursor, "COUNT", scanCount}, options)...))
		if err == nil {
			_, err = redigo.Scan(response, &cursor, &found)
		}
		var stale []any
		for i := 0; i < len(found) && err == nil; i += step {
			var is bool
			if is, err = isStale(prefix + found[i]); is {
				stale = append(stale, found[i])
			}
		}
		if deleted += int64(len(stale)); err == nil && len(stale) > 0 {
			_, err = s.cl.do(ctx, remove, slices.Concat(key, stale)...)
		}
		if err != nil || cursor == "0" {
			return deleted, err
		}
	}
}

// readRow returns the fields of a hash, or of a string with a JSON object.
func (s *sink) readRow(ctx context.Context, key string) (map[string]any, error) {
	if s.mapping.dataType == typeString {
		text, err := s.cl.do(ctx, "GET", key)
		value, _ := text.([]byte) // the key may have expired
		return sinkstate.ParseRow(value), err
	}
	fields, err := redigo.StringMap(s.cl.do(ctx, "HGETALL", key))
	row := map[string]any{}
	for name, value := range fields {
		if row[name] = value; name == "after" {
			if after := sinkstate.ParseRow([]byte(value)); after != nil {
				row[name] = after
			}
		}
	}
	return row, err
}
