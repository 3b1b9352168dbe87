package dbcopy

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
)

// noteSentColumns finds out whose a column is that only the target has, and that no comparison has seen in the source. The sink has
// added it if the source had it only between two comparisons, and then the table's topic has a row with it. Otherwise it is the user's.
// The answer goes to the ledger, so a topic is read once for each such column.
func (c *Copy) noteSentColumns(ctx context.Context, s *schemaChanges) error {
	var unknown []ddl.Difference
	for _, d := range s.differences {
		if d.Surplus && d.Kind == ddl.Column && !s.facts.HasSeen(d.Object) && !s.facts.HasSeen(ddl.OwnColumn(d.Object)) {
			unknown = append(unknown, d)
		}
	}
	if len(unknown) == 0 {
		return nil
	}
	stored, err := c.Stored(ctx)
	if err != nil {
		return err
	}
	isWritten, entries := c.sinkTables(stored.Sink), make([]ddl.Object, len(unknown))
	for i, d := range unknown {
		// A field that a transform adds is in the rows too, but was never a column.
		if entries[i] = ddl.OwnColumn(d.Object); !isWritten(d.Table) || !plan.AddsColumns(stored.Sink) || stored.Source["transforms"] != "" {
			continue
		}
		sent, err := c.wasSent(ctx, c.Name.Topic(d.Table.String()), strings.TrimPrefix(d.Name, d.Table.String()+"."))
		if err != nil {
			return fmt.Errorf("look for %s in its topic: %w", d.Object, err)
		} else if sent {
			entries[i] = d.Object
		}
	}
	return c.ledger().Note(ctx, s.facts, entries...)
}

func (c *Copy) wasSent(ctx context.Context, topic, column string) (sent bool, err error) {
	starts, err := kafka.Check(c.admin().ListStartOffsets(ctx, topic))
	if err != nil {
		return false, err
	}
	ends, err := c.ends(ctx, topic)
	if err != nil {
		return false, err
	}
	hint, _, _ := strings.Cut(column, `"`) // a part of the name that JSON does not escape
	hint, _, _ = strings.Cut(hint, `\`)
	scanner := kafka.Scanner{Client: c.Host.Client, Topic: topic}
	err = scanner.Scan(ctx, firstPartitions(starts)[topic], ends[topic], func(r *kgo.Record) bool {
		var event struct {
			Payload struct{ After map[string]json.RawMessage }
		}
		if bytes.Contains(r.Value, []byte(`"`+hint)) && json.Unmarshal(r.Value, &event) == nil {
			_, sent = event.Payload.After[column]
		}
		return !sent
	})
	return sent, err
}
