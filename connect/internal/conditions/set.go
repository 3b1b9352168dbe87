// Package conditions helps the built-in connectors and transforms to raise conditions, and declares those that the worker raises itself.
package conditions

import (
	"log/slog"
	"slices"
	"sync"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/kafka/condition"
)

// Set adds to [plugin.Conditions] what a check needs that is repeated.
type Set struct{ plugin.Conditions }

// Of returns the conditions of a task. A program that builds its own [plugin.Task] may have none. They are then kept in memory, logged,
// and passed to Backlog as its note.
func Of(t *plugin.Task, types []plugin.ConditionType) Set {
	if t.Conditions != nil {
		return Set{t.Conditions}
	}
	return Set{&Memory{Types: types, Log: t.Log, Backlog: t.Backlog}}
}

// Update raises a condition if it holds, and clears it otherwise.
func (s Set) Update(holds bool, c plugin.TaskCondition) {
	if holds {
		s.Raise(c)
	} else {
		s.Clear(c)
	}
}

// ClearFunc clears the conditions whose cause is gone.
func (s Set) ClearFunc(gone func(plugin.TaskCondition) bool) {
	for _, c := range s.All() {
		if gone(c) {
			s.Clear(c)
		}
	}
}

// Replace makes current the only conditions with a code, in all tasks of the connector. It sets their code.
func (s Set) Replace(code string, current ...plugin.TaskCondition) {
	kept := map[condition.ID]bool{}
	for _, c := range current {
		c.Code = code
		s.Raise(c)
		kept[ID(c)] = true
	}
	s.ClearFunc(func(c plugin.TaskCondition) bool { return c.Code == code && !kept[ID(c)] })
}

// ID returns the identity of a condition.
func ID(c plugin.TaskCondition) condition.ID {
	return condition.ID{Code: c.Code, Table: c.Table, Column: c.Column}
}

// Complete adds to a condition what its type says.
func Complete(c plugin.TaskCondition, types []plugin.ConditionType) condition.Condition {
	whole := condition.Condition{ID: ID(c), Severity: condition.Advice, Text: c.Text, Remedy: c.Remedy}
	if i := slices.IndexFunc(types, func(t plugin.ConditionType) bool { return t.Code == c.Code }); i >= 0 {
		if whole.Lasting = types[i].Lasting; types[i].Severity == plugin.DataDiffers {
			whole.Severity, whole.Lasting = condition.DataDiffers, true
		}
		if c.Remedy == "" {
			whole.Remedy = types[i].Remedy
		}
	}
	return whole
}

// Plain is the inverse of [Complete].
func Plain(c condition.Condition) plugin.TaskCondition {
	return plugin.TaskCondition{Code: c.Code, Table: c.Table, Column: c.Column, Text: c.Text, Remedy: c.Remedy}
}

// Log logs a new condition.
func Log(log *slog.Logger, c condition.Condition) {
	log.Warn("the connector has a new condition", slog.String("code", c.Code), slog.String("severity", c.Severity), slog.String("reason", c.String()))
}

// Memory implements [plugin.Conditions] without a worker. Its fields may be nil.
type Memory struct {
	Types   []plugin.ConditionType
	Log     *slog.Logger
	Backlog func(bytes int64, note string)

	mu  sync.Mutex
	all []condition.Condition
}

// Raise implements [plugin.Conditions].
func (m *Memory) Raise(c plugin.TaskCondition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	whole := Complete(c, m.Types)
	if slices.Contains(m.all, whole) {
		return
	}
	if !m.remove(whole.ID) && m.Log != nil {
		Log(m.Log, whole)
	}
	m.all = append(m.all, whole)
	condition.Sort(m.all)
	m.report()
}

// Clear implements [plugin.Conditions].
func (m *Memory) Clear(c plugin.TaskCondition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.remove(ID(c)) {
		m.report()
	}
}

// All implements [plugin.Conditions].
func (m *Memory) All() (all []plugin.TaskCondition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.all {
		all = append(all, Plain(c))
	}
	return all
}

func (m *Memory) remove(id condition.ID) (found bool) {
	before := len(m.all)
	m.all = slices.DeleteFunc(m.all, func(c condition.Condition) bool { return c.ID == id })
	return len(m.all) < before
}

func (m *Memory) report() {
	if m.Backlog != nil {
		m.Backlog(0, condition.Summary(m.all))
	}
}
