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
		if whole.Repair = string(types[i].Repair); c.Remedy == "" {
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

// Memory implements [plugin.Conditions] without a worker, as for the check of a configuration.
type Memory struct {
	Types []plugin.ConditionType

	mu  sync.Mutex
	all []plugin.TaskCondition
}

// Raise implements [plugin.Conditions].
func (m *Memory) Raise(c plugin.TaskCondition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.remove(c)
	m.all = append(m.all, Plain(Complete(c, m.Types)))
}

// Clear implements [plugin.Conditions].
func (m *Memory) Clear(c plugin.TaskCondition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.remove(c)
}

func (m *Memory) remove(c plugin.TaskCondition) {
	m.all = slices.DeleteFunc(m.all, func(old plugin.TaskCondition) bool { return ID(old) == ID(c) })
}

// All implements [plugin.Conditions].
func (m *Memory) All() []plugin.TaskCondition {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([]plugin.TaskCondition(nil), m.all...)
}
