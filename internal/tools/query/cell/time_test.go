package cell

import (
	"strings"
	"testing"
	"time"
)

func FuzzParseTimeAgreesWithPackageTime(f *testing.F) {
	for text := range strings.FieldsSeq("2026-05-17T10:05:03Z 2026-02-29T00:00:00Z 2024-02-29T23:59:59.123456789-05:30 0000-01-01T00:00:00+00:01 2026-13-01T00:00:00Z") {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, hasOffset, ok := ParseTime([]byte(text))
		want, err := time.Parse(time.RFC3339, text)
		if isCanonical := err == nil && want.Format(time.RFC3339Nano) == text; isCanonical && !strings.Contains(text[19:], "24:") && (!ok || !hasOffset) || ok && err == nil && !got.Equal(want) {
			t.Errorf("got %v, %t, want %v", got, ok, want)
		}
	})
}

func TestParseTime(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"2026-05-17": "2026-05-17T00:00:00Z", "2026-05-17 10:05": "2026-05-17T10:05:00Z", "2026-05-17 10:05:03+02": "2026-05-17T08:05:03Z",
		"2026-05-17T10:05-0130": "2026-05-17T11:35:00Z", "12026-01-01": "12026-01-01T00:00:00Z", "2026-5-1 9:00 UTC": "2026-05-01T09:00:00Z",
		"2026-02-30": "", "2026-00-01": "", "2026-05-17T": "", "2026-05-17T24:00": "", "2026-05-17 10:05:03.": "", "2026-05-17x": "", "20260517": "", "": "",
	} {
		if got, _, ok := ParseTime([]byte(text)); ok != (want != "") || ok && got.Format(time.RFC3339Nano) != want {
			t.Errorf("%q: got %v, %t", text, got, ok)
		}
	}
}
