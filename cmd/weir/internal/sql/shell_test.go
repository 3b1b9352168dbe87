package sql

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

func TestEditorRecallsStatementsAndSurvivesAnInterrupt(t *testing.T) {
	t.Parallel()
	const up, ctrlC = "\x1b[A", "\x03"
	e := newEditor(cli.Streams{In: strings.NewReader(up + "\r" + "dropped" + ctrlC + "a\tb\r" + strings.Repeat("x", 5000) + "\r"), Err: io.Discard})
	e.history.remember([]string{"select 'a  b', -- why\n  2"})
	for _, want := range []struct {
		line string
		err  error
	}{{"select 'a  b', 2;", nil}, {"", errInterrupted}, {"a b", nil}, {"", errTooLong}, {"", io.EOF}} {
		if line, err := e.nextLine(t.Context()); line != want.line || !errors.Is(err, want.err) {
			t.Errorf("got %q, %v, want %v", line, err, want)
		}
	}
}
