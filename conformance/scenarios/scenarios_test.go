package scenarios

import (
	"flag"
	"os"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	first = flag.Uint64("seed", 1, "the first seed")
	count = flag.Uint64("seeds", 2500, "how many seeds")
	file  = flag.String("file", "", "a file with one scenario to run instead")
)

// TestScenarios compares the output of Weir and Kafka Streams.
func TestScenarios(t *testing.T) {
	k := startKafka(t)
	if *file != "" {
		text, err := os.ReadFile(*file)
		if err != nil {
			t.Fatal(err)
		}
		for one := range strings.SplitSeq(string(text), "\n.\n") {
			s := parse(one)
			t.Logf("\n%s%s%s", s, diff(runOnWeir(s), k.run(s)), strings.Join(k.explain(s), "\n"))
		}
		return
	}
	why, seed := map[string]int{}, *first
	end, limited := t.Deadline()
	for ; seed < *first+*count; seed++ {
		if limited && time.Until(end) < time.Minute {
			break // report the results so far
		}
		s := generate(seed)
		if k.agrees(s) {
			continue
		}
		known := k.explain(s)
		for _, w := range known {
			why[w]++
		}
		if known == nil {
			s = k.shrink(s)
			t.Errorf("differs, see: go test ./scenarios -seed %d -seeds 1\n%s%s", seed, s, diff(runOnWeir(s), k.run(s)))
		}
	}
	t.Logf("%d scenarios; those that differ, by cause:", seed-*first)
	for w, n := range why {
		t.Logf("%5d %s", n, w)
	}
}

// agrees reports whether both produce the same output. Any two errors count as equal.
func (k *kafka) agrees(s *scenario) bool {
	ours := make(chan []string, 1)
	go func() { ours <- runOnWeir(s) }()
	theirs := k.run(s)
	return same(<-ours, theirs)
}

func same(weir, kafka []string) bool {
	return slices.EqualFunc(weir, kafka, func(a, b string) bool {
		return a == b || strings.Contains(a, " ! ") && strings.Contains(b, " ! ")
	})
}

// diff shows both outputs as a diff. It marks lines that only Kafka Streams has with k,
// and those that only Weir has with w.
func diff(weir, kafka []string) string {
	// The standard longest common subsequence algorithm.
	lcs := make([][]int, len(weir)+1)
	for i := range lcs {
		lcs[i] = make([]int, len(kafka)+1)
	}
	for i, w := range slices.Backward(weir) {
		for j, k := range slices.Backward(kafka) {
			if w == k {
				lcs[i][j] = lcs[i+1][j+1] + 1
			} else {
				lcs[i][j] = max(lcs[i+1][j], lcs[i][j+1])
			}
		}
	}
	var b strings.Builder
	for i, j := 0, 0; i < len(weir) || j < len(kafka); {
		switch {
		case i < len(weir) && j < len(kafka) && weir[i] == kafka[j]:
			b.WriteString("    " + weir[i] + "\n")
			i, j = i+1, j+1
		case j < len(kafka) && (i == len(weir) || lcs[i][j+1] >= lcs[i+1][j]):
			b.WriteString("  k " + kafka[j] + "\n")
			j++
		default:
			b.WriteString("  w " + weir[i] + "\n")
			i++
		}
	}
	return b.String()
}
