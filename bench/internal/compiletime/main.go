// Command compiletime measures how long the compiler takes for a stream app after an edit, with everything else in the build cache.
//
//	go run ./bench/internal/compiletime [CHECKOUT...]
//
// It compiles two examples and generated apps of growing size in each checkout of Weir, by turns. The default is the current directory.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

const rounds = 3

// app is a main package. Its source replaces or adds the file edit.go in its directory.
type app struct{ name, dir, source string }

func main() {
	checkouts := os.Args[1:]
	if len(checkouts) == 0 {
		checkouts = []string{"."}
	}
	apps := []app{{"wordcount", "examples/wordcount", "package main\n"}, {"shop-stats", "examples/shop-stats", "package main\n"}}
	for _, parts := range []int{1, 5, 10} {
		apps = append(apps, app{fmt.Sprintf("%d operators, %d types", 10*parts, 4*parts), "examples/generated", generate(parts)})
	}
	for _, a := range apps {
		times := make([][]time.Duration, len(checkouts))
		for range rounds + 1 {
			for i, checkout := range checkouts {
				cpu, err := compile(checkout, a)
				if err != nil {
					fmt.Fprintf(os.Stderr, "compile %s in %s: %v\n", a.name, checkout, err)
					os.Exit(1)
				}
				times[i] = append(times[i], cpu)
			}
		}
		row := fmt.Appendf(nil, "%-24s", a.name)
		for _, all := range times {
			row = fmt.Appendf(row, " %6.1f CPU s", slices.Sorted(slices.Values(all[1:]))[rounds/2].Seconds()) // the first round fills the cache
		}
		_, _ = fmt.Fprintf(os.Stdout, "%s\n", row)
	}
}

// compile returns the CPU time for compiling a changed app, without linking it.
func compile(checkout string, a app) (time.Duration, error) {
	tmp, err := os.MkdirTemp("", "compiletime")
	if err != nil {
		return 0, err
	}
	defer func() { _ = os.RemoveAll(tmp) }()
	edited, err := filepath.Abs(filepath.Join(checkout, a.dir, "edit.go"))
	if err != nil {
		return 0, err
	}
	source, overlay := filepath.Join(tmp, "edit.go"), filepath.Join(tmp, "overlay.json")
	replace, _ := json.Marshal(map[string]any{"Replace": map[string]string{edited: source}}) // strings always encode
	for name, text := range map[string][]byte{source: fmt.Appendf(nil, "%s\nconst _ = %d\n", a.source, time.Now().UnixNano()), overlay: replace} {
		if err := os.WriteFile(name, text, 0o600); err != nil {
			return 0, err
		}
	}
	cmd := exec.Command("go", "list", "-export", "-overlay", overlay, "./"+a.dir) //nolint:gosec // the benchmark's own apps
	cmd.Dir, cmd.Stderr = checkout, os.Stderr
	if err := cmd.Run(); err != nil {
		return 0, err
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), nil
}

// part has ten operators, and four types of its own. The compiler shares code between types of the same shape, so each has
// another field. # stands for the number of the part.
const part = `
type (
	key# struct{ ID# int64 }
	event# struct{ Key key#; Amount# int64 }
	row# struct{ Name# string }
	total# struct{ Sum# int64 }
)

func part#(b *streams.Builder) {
	events := streams.From(b, "events#", serde.String(), serde.JSON[event#]()).Filter(func(_ string, e event#) bool { return e.Amount# > 0 })
	rows := streams.TableFrom(b, "rows#", serde.JSON[key#](), serde.JSON[row#]())
	keyed := streams.SelectKey(events, func(_ string, e event#) key# { return e.Key })
	joined := streams.JoinTable(keyed, rows, func(_ key#, e event#, _ row#) total# { return total#{e.Amount#} })
	streams.GroupByKey(joined).WindowedBy(streams.Tumbling(time.Minute)).
		Reduce(func(a, b total#) total# { return total#{a.Sum# + b.Sum#} }).
		ToStream().To("totals#", serde.TimeWindowed(serde.JSON[key#](), time.Minute), serde.JSON[total#]())
}
`

func generate(parts int) string {
	source, calls := `package main

import (
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)
`, ""
	for i := range parts {
		source += strings.ReplaceAll(part, "#", fmt.Sprint(i))
		calls += fmt.Sprintf("\tpart%d(b)\n", i)
	}
	return source + "\nfunc main() {\n\tb := streams.NewBuilder()\n" + calls + "}\n"
}
