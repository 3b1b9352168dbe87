package debezium

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func TestGapLastsUntilCompleteSnapshot(t *testing.T) {
	log, gap := slog.New(slog.DiscardHandler), Gap{"s.t", "column a was renamed to b"}
	for name, tt := range map[string]struct {
		request  Request
		meantime bool
		failure  error
		want     string
	}{
		"complete":      {request: Request{Table: "s.t"}},
		"another table": {request: Request{Table: "s.u"}, want: "s.t (column a was renamed to b)"},
		"some rows":     {request: Request{Table: "s.t", Condition: "id < 5"}, want: "s.t (column a was renamed to b)"},
		"changed again": {request: Request{Table: "s.t"}, meantime: true, want: "s.t (column a was renamed to b)"},
		"abandoned":     {request: Request{Table: "s.t"}, failure: errors.New("denied"), want: "s.t (its snapshot was abandoned: denied)"},
	} {
		t.Run(name, func(t *testing.T) {
			var q Queue
			q.AddGap(log, gap)
			q.Requests = []Request{tt.request}
			if tt.meantime {
				q.AddGap(log, Gap{"s.t", "a partition was attached"})
			}
			offset := map[string]any{}
			q.AddTo(offset)
			q = ParseQueue(offset)
			q.Finish(log, tt.failure)
			if got := q.Note(); !strings.Contains(got, tt.want) || (got == "") != (tt.want == "") {
				t.Errorf("the note is %q, want %q", got, tt.want)
			}
		})
	}
}

func TestNoteOfManyGapsIsShortened(t *testing.T) {
	var q Queue
	for i := range 130 {
		q.AddGap(slog.New(slog.DiscardHandler), Gap{fmt.Sprint("s.t", i), "it was truncated"})
	}
	if note := q.Note(); strings.Count(note, "truncated") != 10 || !strings.Contains(note, "s.t99; and 30 more.") {
		t.Error(note)
	}
}
