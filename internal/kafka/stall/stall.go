// Package stall describes why a running connector moves no records. Connectors and tasks report the causes, workers publish them
// in their statuses, and the commands and the console show them.
package stall

import "context"

// Kind identifies a cause. A task has at most one cause of a kind.
type Kind string

// The kinds of cause.
const (
	MissingSource Kind = "missing_source" // a topic, table or file does not exist, or a filter matches none
	NothingPasses Kind = "nothing_passes" // a transform drops every record
	Unconvertible Kind = "unconvertible"  // a converter or a transform fails for every record
	Rejected      Kind = "rejected"       // a sink's target rejects every record
	InUse         Kind = "in_use"         // another client has what the connector needs for itself, such as a replication slot
)

// Cause is one reason why records are missing.
type Cause struct {
	Kind    Kind   `json:"kind"`
	Text    string `json:"text"` // one line, worded like an error
	Advice  string `json:"advice,omitempty"`
	Partial bool   `json:"partial,omitempty"` // other records still flow
}

type reporterKey struct{}

// WithReporter returns a context in which [Report] calls report. It is carried by the context because the API of plugins is
// released, and has no place for it.
func WithReporter(ctx context.Context, report func(Cause)) context.Context {
	return context.WithValue(ctx, reporterKey{}, report)
}

// Report replaces the cause of its kind. A cause without a text says that there is none any more.
func Report(ctx context.Context, c Cause) {
	if report, ok := ctx.Value(reporterKey{}).(func(Cause)); ok {
		report(c)
	}
}
