package lines

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

// TestConcatenatedFiles reads two concatenated Windows files, each with a byte order mark.
func TestConcatenatedFiles(t *testing.T) {
	var got []string
	err := Each(strings.NewReader("\uFEFFone\r\n\uFEFFtwo\r\n"), func(_ int64, line []byte) error {
		got = append(got, string(Trim(line)))
		return nil
	})
	if !slices.Equal(got, []string{"one", "two"}) || err != nil {
		t.Errorf("%q, %v", got, err)
	}
}

func wholeLines(containers bool) Format {
	return Format{Containers: containers, Parse: func(text []byte, _ *[]string) (Record, error) { return Record{Value: text}, nil }}
}

func TestBlankLinesAreSkipped(t *testing.T) {
	for _, line := range []string{"\n", " \t\r\n", "\uFEFF\r\n"} {
		if _, err := wholeLines(false).Record(new(State), []byte(line)); !errors.Is(err, ErrSkip) {
			t.Errorf("%q: %v", line, err)
		}
	}
}

func TestLinesAreUnwrappedOnlyForContainers(t *testing.T) {
	for _, line := range []string{"2026-03-01T10:00:00Z up", "2026-03-01T10:00:00Z stdout F up", "web | up", `{"log":"up\n","stream":"stdout"}`} {
		for containers, want := range map[bool]string{false: line, true: "up"} {
			if r, err := wholeLines(containers).Record(new(State), []byte(line+"\n")); string(r.Value) != want || err != nil {
				t.Errorf("%s: got %q, %v; want %q", line, r.Value, err, want)
			}
		}
	}
}

func TestLongLinesAreInvalidAndNeverCut(t *testing.T) {
	piece := "2026-03-01T10:00:00Z stdout P " + strings.Repeat("x", dockerPiece) + "\n"
	for want, text := range map[string]string{
		"1 MiB":         strings.Repeat("x", 3*MaxLength),
		"990,000 bytes": strings.Repeat("x", maxRecord+1),
		"256 KiB":       strings.Repeat(piece, 20) + "2026-03-01T10:00:00Z stdout F end",
	} {
		var state State
		var got []string
		err := Each(strings.NewReader(text+"\nnext\n"), func(_ int64, line []byte) error {
			if r, err := wholeLines(true).Record(&state, line); err == nil {
				got = append(got, string(r.Value))
			} else if !errors.Is(err, ErrSkip) {
				got = append(got, err.Error())
			}
			return nil
		})
		if !slices.EqualFunc(got, []string{want, "next"}, strings.HasSuffix) || err != nil {
			t.Errorf("got %.80q, %v; want an error about %s", got, err, want)
		}
	}
}
