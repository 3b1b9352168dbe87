package connect

import (
	"context"

	"github.com/weirstream/weir/connect/connectors"
	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

// The verdicts on a key of a configuration.
const (
	Accepted = "accepted" // it is read
	Ignored  = "ignored"  // it has no effect, or nobody reads it
	Wrong    = "wrong"    // the connector cannot start with it
	Note     = "note"     // what else there is to know
)

// Finding is what there is to say about a key of a configuration, or about the system that
// the connector reads or writes.
type Finding struct {
	Verdict string `json:"verdict"`
	Key     string `json:"key"`
	Text    string `json:"text"`
}

// Examine explains a connector's configuration, and has the connector look at its system.
func Examine(ctx context.Context, values map[string]string, plugins ...plugin.Connector) []Finding {
	c := catalog.New(append(connectors.All(env.Real(), nil), plugins...))
	report := c.Check(values)
	c.Ask(ctx, values, report)
	var found []Finding
	for _, item := range report.Items {
		for _, text := range item.Errors {
			found = append(found, Finding{Wrong, item.Key.Name, text})
		}
		switch {
		case len(item.Errors) > 0 || !item.Set:
		case item.Key.Refused != "":
			found = append(found, Finding{Accepted, item.Key.Name, "only its default is supported"})
		case item.Key.Ignored != "":
			found = append(found, Finding{Ignored, item.Key.Name, item.Key.Ignored})
		default:
			found = append(found, Finding{Accepted, item.Key.Name, item.Key.Doc})
		}
	}
	for _, text := range report.Warnings {
		found = append(found, Finding{Note, "", text})
	}
	return found
}
