package readable_test

import (
	"cmp"
	"testing"

	"github.com/weirstream/weir/internal/schema/readable"
)

func TestTextDoesNotChangeItsNeighbors(t *testing.T) {
	for text, want := range map[string]string{
		"{\"name\":\"Ann\u202e\",\"amount\":10789}": `{"name":"Ann\u202e","amount":10789}`,
		"a\u2067b\u200fc\u2028d\u206e\ufff9":        `a\u2067b\u200fc\u2028d\u206e\ufff9`,
		"e\u0301\u0302\u200d\u0303\u0304\U0001d167": "e\u0301\u0302\u200d\u0303" + `\u0304\ud834\udd67`,
		"\u0301a \"\u20dd":                          `\u0301a "\u20dd`,
		// These stay as they are.
		"Vie\u0323\u0302t שָׁלוֹם हिन्दी 東京 ❤\ufe0f\u200d🔥": "",
	} {
		if got := shown(t, &readable.Reader{}, text, false); got != cmp.Or(want, text) {
			t.Errorf("%+q: got %+q", text, got)
		}
	}
}

func TestANumberIsNoFormula(t *testing.T) {
	for text, want := range map[string]string{
		"-9.99": "", "+4930123": "", "-1.234,50": "", "-1e-07": "", "-.5": "",
		"-1+2": "'-1+2", "-": "'-", "-E1": "'-E1", "-1;=2": "'-1;'=2", "-1\n=2": "'-1\n'=2", "=1": "'=1",
	} {
		if got := readable.DefuseFormulas(text); got != cmp.Or(want, text) {
			t.Errorf("%q: got %q", text, got)
		}
	}
}
