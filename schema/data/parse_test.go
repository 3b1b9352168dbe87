package data

import "testing"

func FuzzShortDecimalsAreParsedLikeOthers(f *testing.F) {
	for _, text := range []string{
		"", "-", ".", "-.", "0", "-0", "-0.00", "1.", ".5", "-.5", "007.10", "1.2.3", "+1", "--1", "1e3", "1_0", "1/", "1:",
		"999999999999999999", "-99999999.999999999", "9999999999999999999",
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		got, ok := parseShortDecimal(text)
		if want, err := parseAnyDecimal(text); ok && (err != nil || got.Scale != want.Scale || got.Unscaled.Cmp(want.Unscaled) != 0) {
			t.Errorf("%q is %v, want %v: %v", text, got, want, err)
		}
	})
}
