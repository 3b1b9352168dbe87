// Package plan implements weir plan, which sizes a cluster for a workload.
package plan

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/config/units"
)

// Command returns weir plan.
func Command(c *cli.CLI) *cobra.Command {
	var w workload
	var records, retention, localRetention, benchFile string
	cmd := &cobra.Command{
		Use: "plan", Short: "Size a cluster for a workload", Args: cli.Args(cobra.NoArgs),
		Long: "Turns a workload into partitions, brokers, disk and network, and shows the arithmetic. To use the speed of a\n" +
			"broker on this machine: weir bench produce --acks -1 -o json | weir plan --bench - ...",
	}
	f := cmd.Flags()
	f.StringVar(&records, "records", "", "records a day, such as 500M, or with a period, such as 20k/s, 1M/min or 50M/h")
	amounts := []struct {
		to    *float64
		name  string
		parse func(string) (int64, bool)
		text  *string
	}{
		{&w.recordSize, "size", units.ParseBytes, f.String("size", "1kB", "average size of a record in bytes, after compression")},
		{&w.brokerSpeed, "broker-speed", units.ParseRate, f.String("broker-speed", "200MB", "bytes per second that one broker can write")},
		{&w.consumerSpeed, "consumer-speed", units.ParseRate, f.String("consumer-speed", "10MB", "bytes per second that one consumer can process")},
		{&w.disk, "disk", units.ParseBytes, f.String("disk", "4TB", "bytes of the largest disk that a broker may have")},
		{&w.network, "network", units.ParseRate, f.String("network", "1.25GB", "bytes per second of a broker's network; 1.25GB is 10 Gbit/s")},
	}
	f.Float64Var(&w.peak, "peak", 3, "the peak rate as a multiple of the average")
	f.StringVar(&retention, "retention", "7d", "how long records are kept, such as 7d or 12h")
	f.StringVar(&localRetention, "local-retention", "", "use tiered storage, and keep records on disk for this long, such as 1d")
	f.IntVarP(&w.replicas, "replicas", "r", 3, "replication factor")
	f.IntVar(&w.groups, "groups", 1, "consumer groups that read every record")
	f.StringVar(&benchFile, "bench", "", "take --broker-speed from the JSON output of weir bench produce; - for standard input")
	cmd.RunE = func(*cobra.Command, []string) (err error) {
		var ok bool
		if w.recordsPerDay, ok = parseRecordsPerDay(records); !ok {
			return cli.Usagef("--records %q: want %s", records, f.Lookup("records").Usage)
		}
		for _, a := range amounts {
			n, ok := a.parse(*a.text)
			if *a.to = float64(n); !ok || n == 0 {
				return cli.Usagef("--%s %q: want %s, such as %s", a.name, *a.text, strings.Split(f.Lookup(a.name).Usage, ";")[0], f.Lookup(a.name).DefValue)
			}
		}
		if w.retention, err = parseRetention("--retention", retention); err != nil {
			return err
		}
		if f.Changed("local-retention") {
			if w.localRetention, err = parseRetention("--local-retention", localRetention); err != nil {
				return err
			}
		}
		if err := w.check(); err != nil {
			return err
		}
		if benchFile != "" {
			if w.brokerSpeed, err = readSpeed(benchFile, c.In); err != nil {
				return fmt.Errorf("--bench %s: %w; want the output of weir bench produce -o json", benchFile, err)
			}
		}
		return printSizing(c, w.size())
	}
	return cmd
}

func (w *workload) check() error {
	switch {
	case w.peak < 1 || w.peak > 86400 || math.IsNaN(w.peak):
		return cli.Usagef("--peak %g: want a multiple of the average rate, at least 1", w.peak)
	case w.replicas < 1 || w.replicas > 100 || w.groups < 0:
		return cli.Usagef("want 1 to 100 replicas, and 0 or more groups")
	case w.localRetention > w.retention:
		return cli.Usagef("--local-retention is longer than --retention, which includes the time on disk")
	case w.recordsPerDay*w.recordSize*max(w.retention.Hours()/24, 1)*float64(w.replicas) > 1e18:
		return cli.Usagef("this workload stores more than an exabyte; check the units of --records and --size")
	}
	return nil
}

// recordRate matches a number, whose commas must separate thousands, a multiplier and a period.
var recordRate = regexp.MustCompile(`^((?:\d{1,3}(?:,\d{3})+|\d*)(?:\.\d+)?) ?((?i:[kmgtp]i?)?)(?:/(\w+))?$`)

// parseRecordsPerDay parses a number of records, which is for a day unless it names another period.
func parseRecordsPerDay(text string) (float64, bool) {
	m := recordRate.FindStringSubmatch(text)
	if m == nil {
		return 0, false
	}
	n, _ := strconv.ParseFloat(strings.ReplaceAll(m[1], ",", ""), 64) // 0 if there are no digits
	multiplier, _ := units.ParseBytes("1" + m[2])
	periods := map[string]float64{"s": 86400, "min": 1440, "h": 24, "d": 1, "day": 1, "": 1}[m[3]]
	return n * float64(multiplier) * periods, n > 0 && periods > 0
}

// parseRetention parses a duration, which may also be a number of days.
func parseRetention(flag, text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if days, ok := strings.CutSuffix(text, "d"); ok {
		var n uint64
		n, err = strconv.ParseUint(days, 10, 16)
		d = time.Duration(n) * 24 * time.Hour
	}
	if err != nil || d <= 0 {
		return 0, cli.Usagef("%s %s: want a duration such as 7d or 12h", flag, text)
	}
	return d, nil
}

// readSpeed returns the bytes per second in the result of a benchmark.
func readSpeed(file string, in io.Reader) (float64, error) {
	if file != "-" {
		text, err := os.ReadFile(filepath.Clean(file))
		if err != nil {
			return 0, err
		}
		in = strings.NewReader(string(text))
	}
	var result struct {
		Bytes   float64 `json:"bytes"`
		Seconds float64 `json:"seconds"`
	}
	if err := json.NewDecoder(in).Decode(&result); err != nil {
		return 0, err
	}
	if result.Bytes <= 0 || result.Seconds <= 0 {
		return 0, errors.New("it has no bytes and seconds")
	}
	return result.Bytes / result.Seconds, nil
}

func printSizing(c *cli.CLI, s sizing) error {
	var rows [][]string
	for _, step := range s.Steps {
		rows = append(rows, []string{step.Name, step.Result, step.Arithmetic})
	}
	return c.Print(s, []string{"WHAT", "RESULT", "ARITHMETIC"}, rows)
}
