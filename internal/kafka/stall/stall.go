// Package stall describes why a running connector moves no records. Connectors and tasks report the causes, workers publish them
// in their statuses, and the commands and the console show them.
package stall

import (
	"context"
	"sync/atomic"
)

// Kind identifies a cause. A task has at most one cause of a kind.
type Kind string

// The kinds of cause.
const (
	MissingSource Kind = "missing_source" // a topic, table or file does not exist, or a filter matches none
	NothingPasses Kind = "nothing_passes" // a transform drops every record
	Unconvertible Kind = "unconvertible"  // a converter or a transform fails for every record
	Rejected      Kind = "rejected"       // a sink's target rejects every record
	InUse         Kind = "in_use"         // another client has what the connector needs for itself, such as a replication slot
	Blocked       Kind = "blocked"        // a call to the external system does not return
)

// Cause is one reason why records are missing.
type Cause struct {
	Kind    Kind   `json:"kind"`
	Text    string `json:"text"` // one line, worded like an error
	Advice  string `json:"advice,omitempty"`
	Partial bool   `json:"partial,omitempty"` // other records still flow, or may yet
}

// Tentative reports whether the cause may turn out to be harmless. A missing source is certain, even if others remain.
func (c Cause) Tentative() bool { return c.Partial && c.Kind != MissingSource }

type (
	reporterKey struct{}
	runningKey  struct{}
)

type reporter struct {
	report      func(Cause)
	findBlocker atomic.Pointer[func(context.Context) string]
}

// WithReporter returns a context in which [Report] calls report. It is carried by the context because the API of plugins is
// released, and has no place for it.
func WithReporter(ctx context.Context, report func(Cause)) context.Context {
	return context.WithValue(ctx, reporterKey{}, &reporter{report: report})
}

// Report replaces the cause of its kind. A cause without a text says that there is none any more.
func Report(ctx context.Context, c Cause) {
	if r, ok := ctx.Value(reporterKey{}).(*reporter); ok {
		r.report(c)
	}
}

// WithRunning returns a context that tells a connector's checks whether this cluster runs a task of it. To a database, that task
// looks like one of a namesake in another cluster.
func WithRunning(ctx context.Context, running bool) context.Context {
	return context.WithValue(ctx, runningKey{}, running)
}

// IsRunning returns the value of [WithRunning], or false.
func IsRunning(ctx context.Context) bool {
	running, _ := ctx.Value(runningKey{}).(bool)
	return running
}
