package worker

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/internal/task"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/condition"
)

const (
	// maxAdvice and maxConditions limit a connector's conditions, since transforms can make up the names of tables. Advice leaves room for the rest.
	maxAdvice, maxConditions = 500, 1000
	maxConditionText         = 2000
)

// taskConditions is the [plugin.Conditions] of one run of a task.
type taskConditions struct {
	w      *Worker
	item   workItem
	types  []plugin.ConditionType
	log    *slog.Logger
	redact func(string) string
	write  func(state.Record) error
	wait   func() bool // before a write is retried; false once the task can no longer commit

	mu       sync.Mutex
	unstored map[condition.ID]bool // each is logged once
}

// conditions returns the conditions for a run that ends with ctx, and a function to call after it.
func (w *Worker) conditions(ctx context.Context, item workItem, types []plugin.ConditionType, log *slog.Logger, redact func(string) string) (plugin.Conditions, func()) {
	ctx, cancel := task.WithGracePeriod(ctx) // as long as the task may still commit
	return &taskConditions{
		w: w, item: item, types: slices.Concat(types, conditions.Common()), log: log, redact: redact, unstored: map[condition.ID]bool{},
		write: func(r state.Record) error { return w.writeStatus(ctx, r) },
		wait:  func() bool { return env.Sleep(ctx, env.RealClock(), time.Second) },
	}, cancel
}

// Raise implements [plugin.Conditions].
func (t *taskConditions) Raise(raised plugin.TaskCondition) {
	raised.Remedy = t.shown(raised.Remedy) // the remedy of its type has no secrets, but may have a word that is a password
	c := conditions.Complete(raised, t.types)
	c.ID, c.Text, c.Task, c.Undeclared = validID(c.ID), t.shown(c.Text), t.item.task, !isDeclared(c.Code, t.types)
	old, exists, count := t.w.condition(t.item.connector, c.ID)
	switch {
	case exists && old.Text == c.Text && old.Remedy == c.Remedy:
	case exists || c.Code == conditions.TooMany || count < maxAdvice || count < maxConditions && c.Severity == condition.DataDiffers:
		if t.store(c) && !exists {
			conditions.Log(t.log, c)
		}
	default:
		if t.logUnstored(c, fmt.Errorf("the connector has %d conditions", count)); c.Severity == condition.DataDiffers {
			t.Raise(plugin.TaskCondition{Code: conditions.TooMany, Text: "Further copies differ from their source."})
		}
	}
}

// store writes a condition. One that lasts is retried, since its cause is never seen again once the task has committed.
func (t *taskConditions) store(c condition.Condition) bool {
	for {
		err := t.write(state.SetCondition(t.item.connector, c))
		if err == nil {
			return true
		}
		if t.logUnstored(c, err); !c.Lasting || !t.wait() {
			return false
		}
	}
}

// validID returns an id as it comes back from JSON.
func validID(id condition.ID) condition.ID {
	return condition.ID{Code: validText(id.Code), Table: validText(id.Table), Column: validText(id.Column)}
}

func validText(text string) string {
	if len(text) > maxConditionText {
		text = text[:maxConditionText] + "..."
	}
	return strings.ToValidUTF8(text, "?")
}

func (t *taskConditions) shown(text string) string {
	return validText(strings.ReplaceAll(t.redact(text), "\n", " "))
}

func (t *taskConditions) logUnstored(c condition.Condition, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.unstored[c.ID] {
		if len(t.unstored) >= maxConditions {
			clear(t.unstored)
		}
		t.unstored[c.ID] = true
		t.log.Error("cannot store a condition", slog.String("code", c.Code), slog.String("reason", c.String()), slog.Any("error", err))
	}
}

// Clear implements [plugin.Conditions].
func (t *taskConditions) Clear(cleared plugin.TaskCondition) {
	c, exists, _ := t.w.condition(t.item.connector, validID(conditions.ID(cleared)))
	if !exists {
		return
	}
	if err := t.write(state.ClearCondition(t.item.connector, c.ID)); err != nil {
		t.logUnstored(c, err)
	}
}

// All implements [plugin.Conditions].
func (t *taskConditions) All() (all []plugin.TaskCondition) {
	for _, c := range t.w.storedConditions(t.item.connector) {
		all = append(all, conditions.Plain(c))
	}
	return all
}

func (w *Worker) condition(name string, id condition.ID) (c condition.Condition, ok bool, count int) {
	w.state.withLock(func(_ *state.Configs, _ *state.Offsets, s *state.Statuses) { c, ok, count = s.Condition(name, id) })
	return c, ok, count
}

func (w *Worker) storedConditions(name string) (all []condition.Condition) {
	w.state.withLock(func(_ *state.Configs, _ *state.Offsets, s *state.Statuses) { all = s.Conditions(name) })
	condition.Sort(all)
	return all
}

// writeStatus writes records to the status topic, and returns once this worker has read them.
func (w *Worker) writeStatus(ctx context.Context, records ...state.Record) error {
	if len(records) == 0 {
		return nil
	}
	if err := kafka.Produce(ctx, w.cl, toKafka(w.settings.Get("status.storage.topic"), records)...); err != nil {
		return fmt.Errorf("write the status topic: %w", err)
	}
	return w.state.statusTable.Refresh(ctx)
}

// clearConditions clears the conditions of a connector that match, and returns them.
func (w *Worker) clearConditions(ctx context.Context, name string, match func(condition.Condition) bool) ([]condition.Condition, error) {
	if err := w.state.statusTable.Refresh(ctx); err != nil {
		return nil, err
	}
	cleared := slices.DeleteFunc(w.storedConditions(name), func(c condition.Condition) bool { return !match(c) })
	var tombstones []state.Record
	for _, c := range cleared {
		tombstones = append(tombstones, state.ClearCondition(name, c.ID))
	}
	return cleared, w.writeStatus(ctx, tombstones...)
}

// clearAdvice must precede the request that restarts the tasks, which raise again what still applies.
func (w *Worker) clearAdvice(ctx context.Context, name string, restarts func(task int) bool) error {
	_, err := w.clearConditions(ctx, name, func(c condition.Condition) bool {
		return !c.Lasting && restarts(c.Task)
	})
	return err
}

// clearRetired clears the advice that an earlier release has raised under a code that is gone. No task would ever clear it.
func (w *Worker) clearRetired(ctx context.Context, item workItem, types []plugin.ConditionType) error {
	all := slices.Concat(types, conditions.Common())
	isRetired := func(c condition.Condition) bool {
		return !c.Lasting && !c.Undeclared && c.Task == item.task && !isDeclared(c.Code, all)
	}
	if !slices.ContainsFunc(w.storedConditions(item.connector), isRetired) {
		return nil
	}
	_, err := w.clearConditions(ctx, item.connector, isRetired)
	return err
}

func isDeclared(code string, types []plugin.ConditionType) bool {
	return slices.ContainsFunc(types, func(t plugin.ConditionType) bool { return t.Code == code })
}

// withRepairs adds the repairs to conditions that were stored before their types had any.
func (w *Worker) withRepairs(stored []condition.Condition, config map[string]string) []condition.Condition {
	types := conditions.Common()
	if connector := w.Catalog.Connector(config["connector.class"]); connector != nil {
		types = append(types, connector.Conditions...)
	}
	for i, c := range stored {
		stored[i].Repair = cmp.Or(c.Repair, conditions.Complete(conditions.Plain(c), types).Repair)
	}
	return stored
}

func anyTask(int) bool { return true }

// Dismiss clears the conditions of a connector that have the code and the table of id, as far as those are set. It then restarts the
// tasks, which raise again what still applies.
func (w *Worker) Dismiss(ctx context.Context, name string, id condition.ID) ([]condition.Condition, error) {
	if _, exists := w.state.connector(name); !exists {
		return nil, notFound(name)
	}
	cleared, err := w.clearConditions(ctx, name, func(c condition.Condition) bool {
		return (id.Code == "" || c.Code == id.Code) && (id.Table == "" || c.Table == id.Table)
	})
	switch {
	case err != nil:
		return nil, err
	case len(cleared) == 0:
		return nil, rest.Errorf(http.StatusNotFound, "Connector %s has no such condition", name)
	}
	return cleared, w.requestRestart(ctx, state.Restart{Connector: name, Tasks: true, Task: -1})
}
