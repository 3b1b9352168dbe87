package dbcopy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/kafka/condition"
	"github.com/weirstream/weir/internal/kafka/stall"
	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
)

// call sends a request about a connector. It is repeated while the worker is starting or rebalancing.
func (c *Copy) call(ctx context.Context, method, connector, suffix string, body, result any) error {
	const patience = time.Minute
	start := c.Clock.Now()
	return c.poll(ctx, func() (bool, error) {
		_, err := c.Host.Worker.Call(ctx, method, "/connectors/"+connector+suffix, body, result)
		switch status := statusOf(err); {
		case err == nil:
			return true, nil
		case status == http.StatusNotFound:
			return true, fmt.Errorf("%w: %w", ErrNotStarted, err)
		case (status == http.StatusConflict || status == http.StatusServiceUnavailable) && c.Clock.Now().Sub(start) < patience:
			return false, nil
		}
		return true, fmt.Errorf("connector %s: %w", connector, err)
	})
}

func statusOf(err error) int {
	if failed, ok := errors.AsType[*rest.Error](err); ok {
		return failed.Status
	}
	return 0
}

// Stored returns the configurations that the worker has. That of a missing connector is nil.
func (c *Copy) Stored(ctx context.Context) (stored plan.Connectors, err error) {
	if c.Host == nil {
		return stored, nil
	}
	for name, config := range map[string]*plan.Config{c.Name.Source(): &stored.Source, c.Name.Sink(): &stored.Sink} {
		if err := c.call(ctx, http.MethodGet, name, "/config", nil, config); err != nil && !errors.Is(err, ErrNotStarted) {
			return stored, err
		}
	}
	return stored, nil
}

// configure stores the configurations that differ. The source is last, so its existence says that the copy has started, and its list
// of tables that they have been added.
func (c *Copy) configure(ctx context.Context, stored, wanted plan.Connectors) error {
	wanted, err := c.withoutLoading(ctx, wanted)
	if err == nil && len(c.readTables(wanted)) == 0 { // the sink has a topic in their place
		err = c.CreateTopics(ctx, nil)
	}
	if err != nil {
		return err
	}
	for _, x := range [][2]plan.Config{{stored.Sink, wanted.Sink}, {stored.Source, wanted.Source}} {
		if maps.Equal(x[0], x[1]) {
			continue
		}
		if err := c.call(ctx, http.MethodPut, x[1]["name"], "/config", x[1], nil); err != nil {
			return err
		}
	}
	return nil
}

// connectorStatus is a connector's status in the REST API.
type connectorStatus struct {
	Connector  taskStatus
	Tasks      []taskStatus
	Conditions []condition.Condition
}

type taskStatus struct {
	State, Trace string
	Failure      *condition.Failure
	Stalls       []stall.Cause
	Swept        *int64
}

// failure returns why the connector or its task has failed, or "".
func (s *connectorStatus) failure() string {
	for _, x := range append([]taskStatus{s.Connector}, s.Tasks...) {
		if x.State == "FAILED" {
			cause, _, _ := strings.Cut(x.Trace, "\nNext retry at ")
			return strings.TrimSpace(cause)
		}
	}
	return ""
}

// stall returns why a task that is running gets no records through, or "".
func (s *connectorStatus) stall() string {
	var texts []string
	for _, x := range s.Tasks {
		for _, cause := range x.Stalls {
			texts = append(texts, describeStall(cause))
		}
	}
	return strings.Join(texts, "\n")
}

// blocker returns what a task cannot get past until someone acts, and what to do, or "".
func (s *connectorStatus) blocker() string {
	for _, x := range s.Tasks {
		if i := slices.IndexFunc(x.Stalls, func(c stall.Cause) bool { return c.Kind == stall.Blocked && !c.Partial }); i >= 0 {
			return describeStall(x.Stalls[i])
		}
	}
	return ""
}

// describeStall leaves out the advice about a connector's configuration, which is for those who run it by hand.
func describeStall(c stall.Cause) string {
	if c.Kind == stall.Blocked && c.Advice != "" {
		return c.Text + ". " + c.Advice
	}
	return c.Text
}

// trouble returns why the connector does nothing, or "".
func (s *connectorStatus) trouble() string {
	if s.isPaused() {
		return "its connector is paused or stopped; weir copy run resumes it"
	}
	return s.failure()
}

// hasSwept reports whether a sink has deleted the rows that the marks before an offset call for, or never will.
func (s *connectorStatus) hasSwept(offset int64) bool {
	return !slices.ContainsFunc(s.Tasks, func(x taskStatus) bool { return x.Swept != nil && *x.Swept < offset })
}

func (s *connectorStatus) isPaused() bool {
	return s.Connector.State == "PAUSED" || s.Connector.State == "STOPPED"
}

// status returns the status of a connector, which is empty until a worker has started it.
func (c *Copy) status(ctx context.Context, connector string) (s connectorStatus, err error) {
	if err = c.call(ctx, http.MethodGet, connector, "/status?warnings=true", nil, &s); errors.Is(err, ErrNotStarted) {
		err = c.call(ctx, http.MethodGet, connector, "/config", nil, nil)
	}
	for i, task := range s.Tasks {
		s.Tasks[i].Stalls = slices.DeleteFunc(task.Stalls, func(x stall.Cause) bool { // a dropped table stays in the list
			return x.Kind == stall.MissingSource && connector == c.Name.Source()
		})
	}
	return s, err
}

// IsCopying reports whether both connectors are known to run without trouble. On a Connect cluster they need no [Supervisor] for that.
func (c *Copy) IsCopying(ctx context.Context) bool {
	for _, connector := range []string{c.Name.Source(), c.Name.Sink()} {
		if s, err := c.status(ctx, connector); err != nil || s.Connector.State != "RUNNING" || s.failure() != "" || s.stall() != "" {
			return false
		}
	}
	return true
}

// stop returns once a connector has no task.
func (c *Copy) stop(ctx context.Context, connector string) error {
	if err := c.call(ctx, http.MethodPut, connector, "/stop", nil, nil); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	return c.poll(ctx, func() (bool, error) {
		s, err := c.status(ctx, connector)
		return s.Connector.State == "STOPPED" && len(s.Tasks) == 0, err
	})
}

// whileStopped runs a function while a connector has no task. If that fails, the connector is resumed all the same.
func (c *Copy) whileStopped(ctx context.Context, connector string, f func() error) error {
	err := c.stop(ctx, connector)
	if err == nil {
		err = f()
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	return errors.Join(err, c.call(ctx, http.MethodPut, connector, "/resume", nil, nil))
}

// resend asks the source for the rows of a table that meet a condition, or for all if it is "". They come in order with its changes.
func (c *Copy) resend(ctx context.Context, table, filter string) error {
	expression := plan.Expression(table)
	data := map[string]any{"data-collections": []string{expression}}
	if filter != "" {
		data["additional-conditions"] = []map[string]string{{"data-collection": expression, "filter": filter}}
	}
	if err := c.signal(ctx, "execute-snapshot", data); err != nil {
		return fmt.Errorf("ask for the rows of %s: %w", table, err)
	}
	return nil
}

func (c *Copy) signal(ctx context.Context, kind string, data map[string]any) error {
	value, err := json.Marshal(map[string]any{"type": kind, "data": data})
	if err != nil {
		return err
	}
	return kafka.Produce(ctx, c.Host.Client, &kgo.Record{Topic: c.Name.SignalTopic(), Key: []byte(c.Name.Prefix()), Value: value})
}

// moveSink makes the stopped sink continue a topic at an offset.
func (c *Copy) moveSink(ctx context.Context, topic string, offset int64) error {
	return c.moveSinkTo(ctx, offsets{topic: offset})
}

func (c *Copy) moveSinkTo(ctx context.Context, to offsets) error {
	var all []any
	for topic, offset := range to {
		all = append(all, map[string]any{"partition": map[string]any{"kafka_topic": topic, "kafka_partition": 0}, "offset": map[string]any{"kafka_offset": offset}})
	}
	return c.call(ctx, http.MethodPatch, c.Name.Sink(), "/offsets", map[string]any{"offsets": all}, nil)
}

// sourceOffset has the fields of a source connector's offset that say how far it has come.
type sourceOffset struct {
	LSN  uint64 `json:"lsn_commit"`
	File string `json:"file"`
	Pos  uint64 `json:"pos"`

	SnapshotCompleted *bool                    `json:"snapshot_completed"` // only present during a snapshot
	SnapshotTable     string                   `json:"snapshot_table"`
	Requests          []struct{ Table string } `json:"incremental_snapshot"`
	Gaps              []struct{ Table string } `json:"snapshot_needed"`
	Cascading         []string                 `json:"cascading"` // tables whose repair is to follow
	Signals           int64                    `json:"signal_topic_offset_0"`
}

// sourceOffset returns the committed offset, or nil if there is none yet.
func (c *Copy) sourceOffset(ctx context.Context) (*sourceOffset, error) {
	var all struct {
		Offsets []struct {
			Partition map[string]any
			Offset    *sourceOffset
		}
	}
	err := c.call(ctx, http.MethodGet, c.Name.Source(), "/offsets", nil, &all)
	for _, x := range all.Offsets {
		if len(x.Partition) == 1 { // the others hold definitions of tables
			return x.Offset, nil
		}
	}
	return nil, err
}
