package task

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/plugin"
)

// A RemarkError is logged and the record continues; any other error fails the record.
func TestRemarkErrorIsOnlyLogged(t *testing.T) {
	var logged strings.Builder
	var result error
	dropped := false
	path := Pipeline{TransformLog: slog.New(slog.NewTextHandler(&logged, nil)), Stages: []catalog.Stage{{Name: "outbox", Apply: func(r *plugin.Record) (*plugin.Record, error) {
		if dropped {
			return nil, result
		}
		return r, result
	}}}}
	result = fmt.Errorf("in a stage: %w", plugin.RemarkError{Level: slog.LevelWarn, Text: "it was odd"})
	r := &plugin.Record{Topic: "t"}
	if next, failed := path.transform(t.Context(), r); next != r || failed != nil {
		t.Errorf("%v, %+v", next, failed)
	}
	if got := logged.String(); !strings.Contains(got, "level=WARN") || !strings.Contains(got, "it was odd") || !strings.Contains(got, "transform=outbox") {
		t.Errorf("logged %q", got)
	}
	dropped = true
	if next, failed := path.transform(t.Context(), r); next != nil || failed != nil {
		t.Errorf("%v, %+v", next, failed)
	}
	result = errors.New("it is wrong")
	if next, failed := path.transform(t.Context(), r); next != nil || failed == nil || failed.err == nil {
		t.Errorf("%v, %+v", next, failed)
	}
}
