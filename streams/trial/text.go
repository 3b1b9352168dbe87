package trial

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/weirstream/weir/internal/schema/readable"
)

// The limits of the text. JSON has all.
const (
	maxValue = 300
	maxSteps = 60
)

// String returns the report as text for people.
func (r *Report) String() string {
	var b strings.Builder
	from := "nothing"
	if !r.From.IsZero() {
		from = "the state of " + r.From.UTC().Format(time.RFC3339)
	}
	fmt.Fprintf(&b, "Trial of %s from %s, up to %s\n\n", r.App, from, r.To.UTC().Format(time.RFC3339))
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(table, "OUTPUT\tROWS\tEQUAL\tCHANGED\tADDED\tMISSING\tPENDING") // a builder never fails
	for _, o := range r.Outputs {
		rows := map[bool]string{true: "last of each key", false: "all records"}[o.ByKey]
		_, _ = fmt.Fprintf(table, "%s\t%s\t%d\t%d\t%d\t%d\t%d\n", o.Topic, rows, o.Equal, o.Changed, o.Added, o.Missing, o.Pending)
	}
	_ = table.Flush()
	if slices.ContainsFunc(r.Outputs, func(o Output) bool { return o.Pending > 0 }) {
		b.WriteString("\nPending rows show no difference so far, but production was still working on them.\n")
	}
	for _, o := range r.Outputs {
		o.writeExamples(&b)
	}
	for _, h := range r.Histories {
		h.write(&b)
	}
	if len(r.Caveats) > 0 {
		b.WriteString("\nWhat the trial cannot know:\n  - " + strings.Join(r.Caveats, "\n  - ") + "\n")
	}
	if r.Kept != "" {
		fmt.Fprintf(&b, "\nTo look at the results, run: weir server --console --data %s\nProduction's are in the topics %sNAME.\n", r.Kept, productionPrefix)
	}
	return b.String()
}

// short returns text on one line that cannot disturb a terminal.
func short(text string) string {
	if len(text) > maxValue {
		text = string(readable.Prefix([]byte(text), maxValue)) + "…"
	}
	return strings.NewReplacer("\n", `\n`, "\r", `\r`, "\t", `\t`).Replace(readable.Escape(text))
}

func (o Output) writeExamples(b *strings.Builder) {
	if !o.differs() && o.Unknown == 0 {
		return
	}
	b.WriteString("\n" + o.Topic + map[bool]string{true: " (these rows can differ without a change)"}[o.Unknown > 0] + "\n")
	for _, e := range o.Examples {
		if e.Kind == "pending" {
			continue
		}
		fmt.Fprintf(b, "  %s %s%s\n", e.Kind, short(e.Key), map[bool]string{true: " (projected from production's state, since it was still working on it)"}[e.Projected])
		for _, f := range e.Fields {
			fmt.Fprintf(b, "    %s: %s -> %s\n", short(f.Name), short(cmp.Or(f.Production, "(none)")), short(cmp.Or(f.Trial, "(none)")))
		}
		if len(e.Fields) == 0 && e.Kind != "added" {
			fmt.Fprintf(b, "    production: %s\n", short(e.Production))
		}
		if len(e.Fields) == 0 && e.Kind != "missing" {
			fmt.Fprintf(b, "    trial:      %s\n", short(e.Trial))
		}
		if e.Kind == "changed" && e.Production == e.Trial && len(e.Fields) == 0 {
			b.WriteString("    only the encoding differs, such as the id of the schema\n")
		}
	}
}

func (h *History) write(b *strings.Builder) {
	fmt.Fprintf(b, "\nHistory of %s in %s\n", short(h.Key), h.Topic)
	first := max(0, len(h.Steps)-maxSteps)
	if first > 0 {
		fmt.Fprintf(b, "       %d earlier steps are only in the JSON\n", first)
	}
	for i, s := range h.Steps[first:] {
		what := s.Operator
		if s.Kind == "input" || s.Kind == "in flight" {
			what = fmt.Sprintf("%s-%d, offset %d", s.Topic, s.Partition, s.Offset)
		}
		fmt.Fprintf(b, "  %3d  %-7s  %s", first+i+1, s.Kind, cmp.Or(what, s.Topic))
		if len(s.From) > 0 {
			var numbers []string
			for _, from := range s.From {
				numbers = append(numbers, strconv.Itoa(from+1))
			}
			b.WriteString(", from " + short(strings.Join(numbers, " and ")))
		}
		if len(s.Through) > 0 {
			b.WriteString(", through " + strings.Join(s.Through, ", "))
		}
		if b.WriteString("\n"); s.Key+s.Value != "" {
			fmt.Fprintf(b, "                %s = %s\n", short(s.Key), short(s.Value))
		}
	}
	for _, end := range h.Ends {
		b.WriteString("  Note: " + end + ".\n")
	}
}
