package sinkstate

import (
	"bytes"
	"cmp"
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

// WritesKey is a key of a [Store]. It is followed by a topic that the connector writes to a target, and its value is a [Start].
func WritesKey(target string) string { return "target " + target + " has " }

// Neighbors is the [Store] of a worker.
type Neighbors interface {
	// OtherTopics returns the topics that the other connectors of the workers have written to a target.
	OtherTopics(ctx context.Context, target string) ([]string, error)
	// Keys returns the keys with a prefix in the state of all sinks, also of deleted ones.
	Keys(ctx context.Context, prefix string) ([]string, error)
}

// Copy is an [Overwriter] whose target has one row for each key.
type Copy interface {
	Overwriter
	// EffectOf returns the zero value for a record that fails or has no key.
	EffectOf(r *plugin.Record) Effect
	// MayHaveRows reports whether the target of a topic has rows, or cannot be asked. The topic is the one after the transforms.
	MayHaveRows(ctx context.Context, topic string) bool
	// Sweep deletes the rows of a source table that have none of the sweep's records, unless the sink does not apply deletes. It is called
	// between writes, while no other task writes the topic. It may fail halfway, and is then called again.
	Sweep(ctx context.Context, s *Sweep) (deleted int64, err error)
}

// StaleRowsKey is the key with which a user decides about sweeps.
const StaleRowsKey = "stale.rows"

// StaleRowsUnknown is the code of the error of a sweep that cannot tell which rows to delete.
const StaleRowsUnknown = "stale_rows_unknown"

// Sweep says which rows a source table still has. Of the other rows, it deletes those that are known to be that table's; see [Reach].
type Sweep struct {
	Provenance

	Topic string // as it is read
	Table string // as the source names it, such as public.orders; "" if no mark does
	// Deletions are what the transforms make of a delete event of the table and of its tombstone. They have no key. There is at least one.
	Deletions []*plugin.Record
	// Records has at least one record of each row, after the transforms. It can be read several times. A record is valid until the next.
	Records iter.Seq2[*plugin.Record, error]
	// Earlier has what the topic has left before Records, except for the records that fail.
	Earlier             iter.Seq2[*plugin.Record, error]
	Count, EarlierCount int64 // upper bounds of their numbers

	Scope  *sourcestate.Scope // nil for the whole table
	Mixed  bool               // the topic also has the rows of other tables or writers
	Passed bool               // the sink has got all rows that the source has sent again

	maxKeys int64 // replaces the constant in tests
}

// Reach says which rows of a target are known to be those of a sweep's table. The others are of unknown origin, and stay.
type Reach int

// The values of [Sweep.Reach].
const (
	AllRows  Reach = iota // the target is a copy, or a cascade names the parents of the rows
	SentRows              // those whose keys are in [Sweep.Earlier]
	NoRows                // a key proves nothing, since another table may have it by now
)

// Reach follows from the recorded facts.
func (s *Sweep) Reach() Reach {
	switch {
	case s.Forced:
		return AllRows
	case s.Mixed || len(s.Others) > 0:
		return NoRows
	case s.IsCopy() || s.Scope != nil:
		return AllRows
	}
	return SentRows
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

// ErrRecordFailed ends a sweep before it has deleted anything, since a row whose record has failed would count as gone.
var ErrRecordFailed = errors.New("a record of the sweep has failed")

// Failed returns the error for a record that keeps a row, but cannot name it. It is ErrTooEarly as long as the record may stop the task.
func (s *Sweep) Failed(failed bool) error {
	switch {
	case !failed:
		return nil
	case !s.Passed:
		return ErrTooEarly
	}
	return ErrRecordFailed
}

// Misfit returns the error for a target that does not fit the records, which may yet migrate it.
func (s *Sweep) Misfit(target, reason string) error {
	if !s.Passed {
		return ErrTooEarly
	}
	err := s.Unknown(target, reason)
	err.Repair, err.Remedy = plugin.Rebuild, "alter the target to fit, or "+err.Remedy
	return err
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

// Spared returns the error of a sweep that has left rows of unknown origin.
func (s *Sweep) Spared(target string) error {
	switch {
	case s.Mixed:
		return s.Shared(target, "it also has those of other tables or connectors")
	case len(s.Others) > 0:
		return s.Shared(target, "it also has those of "+strings.Join(s.Others, ", "))
	case s.Start == Empty:
		return s.Shared(target, "another client has written some")
	case s.Start == Upgraded:
		return s.Shared(target, "it had rows before the upgrade, and the topic has no record of some")
	}
	return s.Shared(target, "it had rows before this connector wrote any, and the topic has no record of some")
}

// maxKeys bounds the memory of [Sweep.Scan] at 32 MiB.
const maxKeys = 4 << 20

// Keys has a share of the keys of a sweep, as hashes of 64 bits. A collision with a kept key spares a row. One with an earlier key, which
// has a chance of less than one in a million for four million rows, takes a row for the table's.
type Keys struct {
	seed          maphash.Seed
	share, shares uint64
	reach         Reach
	kept, sent    []uint64
	spared        bool
}

// Lacks reports whether the source has not sent a row again, and it is this share's turn.
func (k *Keys) Lacks(key string) bool {
	hash := maphash.String(k.seed, key)
	_, found := slices.BinarySearch(k.kept, hash)
	return hash%k.shares == k.share && !found
}

// MayDelete takes a row in the scope for which Lacks is true. If it returns false, the sweep ends with [Sweep.Spared].
func (k *Keys) MayDelete(key string) bool {
	if _, sent := slices.BinarySearch(k.sent, maphash.String(k.seed, key)); sent || k.reach == AllRows {
		return true
	}
	k.Spare()
	return false
}

// Spare notes a row that Lacks is true for, and that the target itself shows to be of unknown origin.
func (k *Keys) Spare() { k.spared = true }

// load appends the sorted hashes of the share. It leaves out the records that keyOf rejects, unless strict is set.
func (k *Keys) load(hashes []uint64, records iter.Seq2[*plugin.Record, error], keyOf func(*plugin.Record) (string, error), strict bool) ([]uint64, error) {
	for r, err := range records {
		if err != nil {
			return nil, err
		}
		key, err := keyOf(r)
		if err != nil && strict {
			return nil, err
		}
		if hash := maphash.String(k.seed, key); err == nil && hash%k.shares == k.share {
			hashes = append(hashes, hash)
		}
	}
	slices.Sort(hashes)
	return hashes, nil
}

// Scan serves a target that cannot compare keys by itself. scan must go through the target, and delete the rows that the keys allow.
// With many records it is called several times.
func (s *Sweep) Scan(target string, keyOf func(*plugin.Record) (string, error), scan func(*Keys) error) (err error) {
	k, count := &Keys{seed: maphash.MakeSeed(), reach: s.Reach()}, s.Count
	if k.reach == SentRows {
		count += s.EarlierCount
	}
	k.shares = uint64(count/cmp.Or(s.maxKeys, maxKeys) + 1)
	for ; k.share < k.shares && err == nil; k.share++ {
		if k.kept, err = k.load(k.kept[:0], s.Records, keyOf, true); err == nil && k.reach == SentRows {
			k.sent, err = k.load(k.sent[:0], s.Earlier, keyOf, false)
		}
		if err == nil {
			err = scan(k)
		}
	}
	if err == nil && k.spared {
		return s.Spared(target)
	}
	return err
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
