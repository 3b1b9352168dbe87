package formats

import (
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"
)

// TestCutSyslogEqualsItsGrammar changes a few bytes of valid prefixes.
func TestCutSyslogEqualsItsGrammar(t *testing.T) {
	grammar := regexp.MustCompile(`^(?:<\d+>)?(?:[A-Z][a-z]{2} [ \d]\d \d\d:\d\d:\d\d|\d{4}-\d\d-\d\dT\S+) \S+ \S+: +` +
		`|^<\d+>1 \S+ \S+ \S+ \S+ \S+ (?:-|\[.*?\]) (?:\x{FEFF})?`)
	valid := []string{
		"May 17 10:05:03 web nginx: a b: c", "<190>May  7 10:05:03 w n:   a", "2015-05-17T1 w n[12]: a", "<1>2015-05-17T10:05:03Z w n: ",
		"<190>1 2015-05-17T10:05:03Z web nginx 12 - - \uFEFFa", `<1>1 t h a p m [a b="c"][d] e] f`, "<1>1 - - - - - [] ",
	}
	const alphabet = "  \t\r\f\v<>[]:-_019/@AZT`az{\xff\xef"
	rng, matches := rand.New(rand.NewPCG(1, 2)), 0
	const lines = 50_000
	for range lines {
		line := []byte(valid[rng.IntN(len(valid))])
		for range rng.IntN(4) {
			at := rng.IntN(len(line))
			line = slices.Replace(line, at, at+rng.IntN(2), []byte{alphabet[rng.IntN(len(alphabet))]}[:rng.IntN(2)]...)
		}
		line = line[:min(len(line), rng.IntN(200))]
		prefix := grammar.Find(line)
		if message, found := cutSyslog(line); found != (prefix != nil) || string(message) != string(line[len(prefix):]) {
			t.Fatalf("%q: got %q, %t; the prefix is %q", line, message, found, prefix)
		} else if found {
			matches++
		}
	}
	if matches < lines/4 || matches > lines*3/4 {
		t.Errorf("%d of %d lines have a prefix", matches, lines)
	}
}
