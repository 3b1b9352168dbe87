package sinkstate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/maphash"
	"iter"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// Overwriter is a sink in whose target a record replaces an earlier one. The worker merges the partitions that have one target; see
// package sinkorder.
type Overwriter interface {
	// TargetOf reports whether the order of a topic's records matters, and returns the result of [Target] for the table, collection or index
	// that they go to. That is "" if it depends on the record. The topic is the one after the transforms. It may be called during a write.
	TargetOf(topic string) (target string, overwrites bool)
}

// Target identifies a table, collection or index among those of all connectors. address is the URL of its server.
func Target(address, name string) string {
	address, _, _ = strings.Cut(address, "?")
	return fmt.Sprintf("%08x/%s", crc32.ChecksumIEEE([]byte(address[strings.LastIndexAny(address, "@")+1:])), name)
}

// WritesKey is a key of a [Store]. It is followed by a topic that the connector writes to a target.
func WritesKey(target string) string { return "target " + target + " has " }

// Neighbors is the [Store] of a worker.
type Neighbors interface {
	// OtherTopics returns the topics that the other connectors of the workers have written to a target.
	OtherTopics(ctx context.Context, target string) ([]string, error)
}

// Copy is an [Overwriter] whose target has one row for each key.
type Copy interface {
	Overwriter
	// KeyOf identifies the row that a record replaces or deletes. It returns "" if there is none.
	KeyOf(r *plugin.Record) string
	// Sweep deletes the rows of a source table that have none of the sweep's records, unless the sink does not apply deletes. It is called
	// between writes, while no other task writes the topic. It may fail halfway, and is then called again.
	Sweep(ctx context.Context, s *Sweep) (deleted int64, err error)
}

// Prober is a [Copy] for which the worker notes whether a target had rows before the connector wrote any. A sweep must not take those
// for stale ones.
type Prober interface {
	// MayHaveRows reports whether the target of a topic has rows, or cannot be asked. The topic is the one after the transforms.
	MayHaveRows(ctx context.Context, topic string) bool
}

// StaleRowsKey is the key with which a user decides about sweeps.
const StaleRowsKey = "stale.rows"

// StaleRowsUnknown is the code of the error of a sweep that cannot tell which rows to delete.
const StaleRowsUnknown = "stale_rows_unknown"

// Sweep says which rows a source table still has.
type Sweep struct {
	Topic string // as it is read
	// Deletions are what the transforms make of a delete event of the table and of its tombstone. They have no key. There is at least one.
	Deletions []*plugin.Record
	// Records has at least one record of each row, after the transforms. It can be read several times. A record is valid until the next.
	Records iter.Seq2[*plugin.Record, error]
	Count   int64              // an upper bound of their number
	Scope   *sourcestate.Scope // nil for the whole table
	Others  []string           // the other topics that are known to have the same target
	Mixed   bool               // the topic also has the rows of other tables or writers
	HadRows bool               // see [Prober]
	Passed  bool               // the sink has got all rows that the source has sent again
	Forced  bool               // the user has said that all rows of the target are the table's
	// StateKeys returns the keys with a prefix in the [Store] of any sink.
	StateKeys func(ctx context.Context, prefix string) ([]string, error)

	maxKeys int64 // replaces the constant in tests
}

// HasTombstones reports whether a delete reaches the sink as a record without a value.
func (s *Sweep) HasTombstones() bool {
	return slices.ContainsFunc(s.Deletions, func(r *plugin.Record) bool { return r.Value.IsNull() })
}

// Unknown returns the error of a sweep that cannot be done.
func (s *Sweep) Unknown(target, reason string) *plugin.TaskError {
	return &plugin.TaskError{
		Code: StaleRowsUnknown, Table: target, Topic: s.Topic, Repair: plugin.Configure,
		Cause:  fmt.Errorf("the source has sent the table of topic %s again, but the sink cannot tell which other rows of %s to delete: %s", s.Topic, target, reason),
		Remedy: "set " + StaleRowsKey + "=keep, and delete them yourself",
	}
}

// ErrTooEarly makes the worker repeat a sweep once it is [Sweep.Passed].
var ErrTooEarly = errors.New("the target does not fit the records yet")

// Failed returns ErrTooEarly for a record that fails and has yet to be written. That may stop the task, which must not delete its row
// before. Once the error policy has skipped the record, its row counts as gone.
func (s *Sweep) Failed(failed bool) error {
	if failed && !s.Passed {
		return ErrTooEarly
	}
	return nil
}

// Misfit returns the error for a target that does not fit the records, which may yet migrate it.
func (s *Sweep) Misfit(target, reason string) error {
	if !s.Passed {
		return ErrTooEarly
	}
	return s.Unknown(target, reason)
}

// Shared returns the error for a target that may have rows of others, or nil if the user has ruled that out.
func (s *Sweep) Shared(target, reason string) error {
	if s.Forced {
		return nil
	}
	err := s.Unknown(target, reason)
	err.Remedy = "set " + StaleRowsKey + "=delete if all of them are that table's; otherwise " + err.Remedy
	return err
}

// CheckOthers returns an error if the topic or the target is known to have the rows of other tables.
func (s *Sweep) CheckOthers(target string) error {
	switch {
	case s.Mixed:
		return s.Shared(target, "the topic also has those of other tables or connectors")
	case len(s.Others) > 0:
		return s.Shared(target, "it also has those of "+strings.Join(s.Others, ", "))
	case s.HadRows:
		return s.Shared(target, "it had rows before this connector wrote any")
	}
	return nil
}

// maxKeys bounds the memory of [Sweep.Scan] at 32 MiB.
const maxKeys = 4 << 20

// Scan serves a target that cannot compare keys by itself. scan must go through the target, and delete the rows for whose keys isStale
// returns true. With many records it is called several times, each for a share of the keys.
//
// It keeps hashes of 64 bits. A collision spares a row, and never deletes one.
func (s *Sweep) Scan(keyOf func(*plugin.Record) (string, error), scan func(isStale func(key string) bool) error) error {
	limit := int64(maxKeys)
	if s.maxKeys > 0 {
		limit = s.maxKeys
	}
	seed, shares := maphash.MakeSeed(), uint64(s.Count/limit+1)
	var kept []uint64
	for share := range shares {
		kept = kept[:0]
		for r, err := range s.Records {
			if err != nil {
				return err
			}
			key, err := keyOf(r)
			if err != nil {
				return err
			}
			if hash := maphash.String(seed, key); hash%shares == share {
				kept = append(kept, hash)
			}
		}
		slices.Sort(kept)
		if err := scan(func(key string) bool {
			hash := maphash.String(seed, key)
			_, found := slices.BinarySearch(kept, hash)
			return hash%shares == share && !found
		}); err != nil {
			return err
		}
	}
	return nil
}

// PlainScope returns the scope as rows of integers and text, which all formats write alike. It fails for other types.
func (s *Sweep) PlainScope(target string) (rows []map[string]any, _ error) {
	if s.Scope == nil {
		return nil, nil
	}
	for _, values := range s.Scope.Values {
		if slices.Contains(values, nil) { // a null refers to no parent
			continue
		}
		row := map[string]any{}
		for i, f := range s.Scope.Fields {
			switch values[i].(type) {
			case string, int8, int16, int32, int64:
				row[f.Name] = values[i]
			default:
				return nil, s.Unknown(target, "it cannot compare the values of the foreign key "+f.Name)
			}
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// ScopeFilter returns a function that reports whether a row or a change event is in the scope. It takes decoded JSON whose numbers are
// text. The function is nil for a whole table.
func (s *Sweep) ScopeFilter(target string) (func(row map[string]any) bool, error) {
	rows, err := s.PlainScope(target)
	if s.Scope == nil || err != nil {
		return nil, err
	}
	text := func(row map[string]any) (all string) {
		for _, f := range s.Scope.Fields {
			all += fmt.Sprint(row[f.Name]) + "\x00"
		}
		return all
	}
	wanted := map[string]bool{}
	for _, row := range rows {
		wanted[text(row)] = true
	}
	return func(row map[string]any) bool {
		for _, wrapper := range []string{"payload", "after"} {
			if inner, isWrapped := row[wrapper].(map[string]any); isWrapped && row[s.Scope.Fields[0].Name] == nil {
				row = inner
			}
		}
		return wanted[text(row)]
	}, nil
}

// ParseRow decodes a JSON object for [Sweep.ScopeFilter]. It returns nil for anything else.
func ParseRow(text []byte) (row map[string]any) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	_ = decoder.Decode(&row) // such a value is in no scope
	return row
}
