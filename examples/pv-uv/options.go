package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"
	_ "time/tzdata" // for -zone on machines without a time zone database

	"github.com/weirstream/weir/examples/pv-uv/internal/display"
	"github.com/weirstream/weir/streams"
)

// options are the flags.
type options struct {
	inputs                         []string // files and patterns, or only "-"; none for generated traffic
	cluster, uv, data, http, query string
	beacon, origins                string
	window, grace                  time.Duration
	zone                           *time.Location // nil without daily figures
	once, json, join               bool
	charts                         bool // the topology also counts the periods of the page
	browsers                       bool // it also counts the views that browsers send
	rate                           int
	guarantee                      streams.Guarantee
}

// errUsage reports an invalid command line. The flag package has already printed the details.
var errUsage = errors.New("invalid flags")

func parseOptions(args []string, stderr io.Writer) (options, error) {
	var o options
	f := flag.NewFlagSet("pv-uv", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.Func("input", "access log or pattern such as '/var/log/nginx/*.log', optionally gzipped; may be repeated; "+
		"- for standard input (default: generated traffic)", o.addInput)
	f.DurationVar(&o.window, "window", time.Minute, "window size")
	o.grace = streams.Forever
	f.Func("grace", "how far out of order a line may be, such as 5m; older windows are then forgotten (default: no limit)", func(s string) (err error) {
		o.grace, err = time.ParseDuration(s)
		return err
	})
	f.Func("zone", "also count per day in this time zone, such as Asia/Shanghai, and rank the pages of each day", o.setZone)
	f.BoolVar(&o.once, "once", false, "count the input as it is and stop, instead of following it")
	f.BoolVar(&o.json, "json", false, "write one JSON object per line instead of tables")
	f.StringVar(&o.cluster, "brokers", "", "Kafka brokers as host:port,... (default: an embedded broker)")
	f.StringVar(&o.uv, "uv", "exact", "how unique visitors are counted: exact or hll")
	f.TextVar(&o.guarantee, "guarantee", streams.ExactlyOnceV2, "processing guarantee: at_least_once or exactly_once_v2")
	f.StringVar(&o.data, "data", "", "data directory, reused by the next run (default: weir/pv-uv in the user's data directory)")
	f.IntVar(&o.rate, "rate", -1, "lines per second; 0 is unlimited; -1 is 10 for generated live traffic and otherwise unlimited")
	f.StringVar(&o.http, "http", "127.0.0.1:0", "listen address of the charts page, or off")
	f.StringVar(&o.beacon, "beacon", "", "host:port on which to take views from browsers, without a login, instead of generating traffic")
	f.StringVar(&o.origins, "origins", "", "the sites whose pages may send views to -beacon, such as https://example.com,https://example.org")
	f.StringVar(&o.query, "query", "", "host:port on which to serve the counts to other instances and to weir streams query")
	f.BoolVar(&o.join, "join", false, "only count, as one more instance of the run that has the same -input or -beacon, -window, -grace, -uv and -zone")
	err := f.Parse(args)
	for err == nil && f.NArg() > 0 && len(o.inputs) > 0 { // a shell has expanded a pattern
		o.inputs = append(o.inputs, f.Arg(0))
		err = f.Parse(f.Args()[1:])
	}
	if err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return o, err
		}
		return o, errUsage
	}
	o.charts, o.browsers = !o.once, !o.once && len(o.inputs) == 0
	if err := o.checkCombination(); err != nil {
		return o, err
	}
	return o, o.check(f.Args())
}

func (o *options) checkCombination() error {
	switch {
	case o.join && (o.cluster == "" || o.data == "" || o.once):
		return errors.New("-join needs -brokers and its own -data, and does not take -once")
	case len(o.inputs) > 1 && slices.Contains(o.inputs, "-"):
		return errors.New("-input -: standard input cannot be combined with files")
	case o.beacon != "" && !o.browsers:
		return errors.New("-beacon counts live views instead of a log; leave out -input and -once")
	case o.origins != "" && o.beacon == "":
		return errors.New("-origins needs -beacon")
	}
	return nil
}

// periods returns those that the topology counts for the web page.
func (o *options) periods() []display.Period {
	if !o.charts {
		return nil
	}
	return display.Periods(o.window, o.grace, o.zone)
}

func (o *options) check(rest []string) error {
	switch {
	case len(rest) > 0:
		return fmt.Errorf("%q is not a flag; specify a log with -input", rest[0])
	case o.window < time.Millisecond || o.window%time.Millisecond != 0:
		return fmt.Errorf("-window %s: want whole milliseconds, at least one", o.window)
	case o.grace < 0 || o.grace != streams.Forever && o.grace%time.Millisecond != 0:
		return fmt.Errorf("-grace %s: want whole milliseconds, at least 0", o.grace)
	case o.uv != "exact" && o.uv != "hll":
		return fmt.Errorf("-uv %s: want exact or hll", o.uv)
	}
	if o.rate < 0 {
		o.rate = 0
		if len(o.inputs) == 0 && !o.once {
			o.rate = 10
		}
	}
	if o.data != "" {
		return nil
	}
	base := os.Getenv("XDG_DATA_HOME")
	if base == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return errors.New("no home directory to keep data in; specify a directory with -data")
		}
		base = filepath.Join(home, ".local", "share")
	}
	o.data = filepath.Join(base, "weir", "pv-uv")
	return nil
}

// addInput adds a value of -input. An empty one stands for the default.
func (o *options) addInput(input string) error {
	if input != "" {
		o.inputs = append(o.inputs, input)
	}
	return nil
}

// setZone parses the value of -zone.
func (o *options) setZone(name string) (err error) {
	if name == "" || name == "Local" { // the local zone can differ between instances
		return errors.New("want the name of a time zone, such as Asia/Shanghai or UTC")
	}
	o.zone, err = time.LoadLocation(name)
	return err
}
