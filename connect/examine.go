package connect

import (
	"context"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors"
	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/formats"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// The values of [Finding.Verdict].
const (
	Accepted = "accepted" // the key is valid and in effect
	Ignored  = "ignored"  // the key has no effect or is unknown
	Wrong    = "wrong"    // the key is invalid: the connector cannot start
	Note     = "note"     // a warning or other information
)

// Finding is a validation result for a configuration key, or for the connector's external system.
type Finding struct {
	Verdict string `json:"verdict"`
	Key     string `json:"key"`
	Text    string `json:"text"`
	// Code and Table are those of a [plugin.Problem] that is an error.
	Code  string `json:"code,omitempty"`
	Table string `json:"table,omitempty"`
}

// Examine validates a connector's configuration, explains each key, and runs the connector's checks of its external system.
func Examine(ctx context.Context, values map[string]string, plugins ...plugin.Connector) []Finding {
	c := catalog.New(withPlugins(connectors.All(env.Real(), nil), plugins), formats.All()...)
	report := c.Check(values)
	var inUse string
	c.CheckExternal(stall.WithReporter(ctx, func(cause stall.Cause) {
		if cause.Kind == stall.InUse {
			inUse = cause.Text
		}
	}), values, report)
	var found []Finding
	for _, item := range report.Items {
		for _, text := range item.Errors {
			f := Finding{Verdict: Wrong, Key: item.Key.Name, Text: text}
			if i := slices.IndexFunc(report.External, func(p plugin.Problem) bool { return p.Text == text }); i >= 0 {
				f.Code, f.Table = report.External[i].Code, report.External[i].Table
			}
			found = append(found, f)
		}
		switch {
		case len(item.Errors) > 0 || !item.Set:
		case item.Key.Refused != "":
			found = append(found, Finding{Verdict: Accepted, Key: item.Key.Name, Text: "only its default is supported"})
		case item.Key.Ignored != "":
			found = append(found, Finding{Verdict: Ignored, Key: item.Key.Name, Text: item.Key.Ignored})
		default:
			found = append(found, Finding{Verdict: Accepted, Key: item.Key.Name, Text: item.Key.Doc})
		}
	}
	for _, text := range report.Warnings {
		// A worker accepts such a connector, which may be about to take over. But it cannot start now.
		if key, reason, _ := strings.Cut(text, ": "); inUse != "" && reason == inUse {
			found = append(found, Finding{Verdict: Wrong, Key: key, Text: reason})
			continue
		}
		found = append(found, Finding{Verdict: Note, Text: text})
	}
	return found
}
