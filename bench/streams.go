package bench

import (
	"context"
	_ "embed" // for StreamsApp.java
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/bench/internal/topics"
	"github.com/weirstream/weir/bench/process"
)

//go:embed StreamsApp.java
var streamsJava []byte

// Input describes the input topic of a topology.
type Input struct {
	Topic   string
	Keys    int // distinct keys; every key occurs once before any repeats
	Records int
	Warm    int // warm-up records, committed before the measurement starts
}

// Fill writes the input: 100 B records in 4 partitions, with timestamps 2 ms apart.
func (in Input) Fill(ctx context.Context, addr string) error {
	const partitions = 4
	forever := "-1" // the timestamps are years old, so the retention check would delete the records
	if err := createTopic(ctx, addr, in.Topic, partitions, map[string]*string{"retention.ms": &forever}); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(in.Topic), kgo.MaxBufferedRecords(100_000))
	if err != nil {
		return err
	}
	defer client.Close()
	filler := strings.Repeat("x", 94)
	startedAt := time.UnixMilli(1_700_000_000_000)
	return topics.ProduceAll(ctx, client, in.Records, func(i int) *kgo.Record {
		key := (i * 7919) % in.Keys
		return &kgo.Record{
			Key: []byte("k" + strconv.Itoa(key)), Value: fmt.Appendf(nil, "%06d%s", key/10, filler),
			Timestamp: startedAt.Add(time.Duration(i) * 2 * time.Millisecond),
		}
	})
}

// StreamsRun configures the measurement of a streams application.
type StreamsRun struct {
	App     StreamsApp
	Ours    bool   // use Weir's streams instead of Kafka Streams
	Program string // path of the weir binary, which runs the topology if Ours is set
	Libs    string // directory of the Kafka Streams jars
	Memory  int    // GOMEMLIMIT for Weir in MiB; 0 means no limit

	// Warm and Records describe the input written by FillStreams. They apply if App has no Input.
	Warm    int // warm-up records, committed before the measurement starts
	Records int // total input records
}

// defaultInput returns the input of an application that specifies none.
func defaultInput(records, warm int) Input {
	return Input{Topic: "bench-in", Keys: 10_000, Records: records, Warm: warm}
}

// FillStreams writes the default input: n records of 100 B with 10,000 keys.
func FillStreams(ctx context.Context, addr string, n int) error {
	return defaultInput(n, 0).Fill(ctx, addr)
}

// Streams runs an application over its input. It returns the input records, elapsed time and application CPU time from
// the commit of the warm-up records to the end of the input.
func Streams(ctx context.Context, r StreamsRun) (*Result, error) {
	if r.App.Input.Topic == "" {
		r.App.Input = defaultInput(r.Records, r.Warm)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(r.App.Addr))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if err := createTopic(ctx, r.App.Addr, r.App.output(), 4, nil); err != nil {
		return nil, err
	}
	if err := os.MkdirAll(r.App.Dir, 0o750); err != nil {
		return nil, err
	}
	cmd, err := r.command(ctx)
	if err != nil {
		return nil, err
	}
	app, err := process.Start(filepath.Join(r.App.Dir, "app.log"), cmd)
	if err != nil {
		return nil, err
	}
	defer app.Stop()
	result, err := r.measure(ctx, admin, app)
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, app.Said())
	}
	app.Stop()
	return result, r.clean(ctx, admin)
}

// clean deletes the application's topics and its directory.
func (r *StreamsRun) clean(ctx context.Context, admin *kadm.Client) error {
	if err := topics.DeleteAll(ctx, admin, r.App.ID); err != nil {
		return err
	}
	return os.RemoveAll(r.App.Dir)
}

func (r *StreamsRun) command(ctx context.Context) (*exec.Cmd, error) {
	a := r.App
	arguments := []string{a.Topology, a.Guarantee, a.Addr, a.ID, filepath.Join(a.Dir, "state"), a.Input.Topic}
	if r.Ours {
		arguments = append([]string{"bench", "streams-app"}, arguments...)
		cmd := exec.Command(r.Program, arguments...) //nolint:gosec,noctx // Stop terminates it and waits
		if r.Memory > 0 {
			cmd.Env = append(os.Environ(), fmt.Sprintf("GOMEMLIMIT=%dMiB", r.Memory))
		}
		return cmd, nil
	}
	if r.Libs == "" {
		return nil, ErrNoKafka
	}
	source := filepath.Join(a.Dir, "StreamsApp.java")
	if err := os.WriteFile(source, streamsJava, 0o600); err != nil {
		return nil, err
	}
	classes := filepath.Join(r.Libs, "*") + string(os.PathListSeparator) + a.Dir
	compile := exec.CommandContext(ctx, "javac", "-cp", classes, "-d", a.Dir, source) //nolint:gosec // jars chosen by the user
	if out, err := compile.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("javac: %w: %s", err, out)
	}
	arguments = append([]string{"-Xmx1g", "-Dlog4j2.level=WARN", "-cp", classes, "StreamsApp"}, arguments...)
	return exec.Command("java", arguments...), nil //nolint:gosec,noctx // Stop terminates it and waits
}

// measure samples the application after the warm-up and at the end, judging its progress by its committed offsets.
func (r *StreamsRun) measure(ctx context.Context, admin *kadm.Client, app *process.Process) (*Result, error) {
	begin, err := r.awaitProgress(ctx, admin, app, func(done, _ int64) bool { return done >= int64(r.App.Input.Warm) })
	if err != nil {
		return nil, err
	}
	// Transaction markers and records that are not yet committed never exceed 1% of the input.
	end, err := r.awaitProgress(ctx, admin, app, func(done, left int64) bool {
		return done >= int64(r.App.Input.Records) && left <= int64(r.App.Input.Records)/100
	})
	if err != nil {
		return nil, err
	}
	if end.done == begin.done {
		return nil, errors.New("the application finished during the warm-up: use more records")
	}
	rss, err := process.Resident(app.PID())
	result := &Result{Records: end.done - begin.done, Bytes: (end.done - begin.done) * 100, Requests: 1, RSS: rss}
	result.setInterval(begin.Moment, end.Moment)
	return result, err
}

type progress struct {
	process.Moment
	done int64 // committed input records
}

// awaitProgress waits until reached returns true. Its argument done is the number of committed input records, and left
// is the application's lag over all topics that it reads.
func (r *StreamsRun) awaitProgress(
	ctx context.Context, admin *kadm.Client, app *process.Process, reached func(done, left int64) bool,
) (progress, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	for {
		select {
		case <-app.Done():
			return progress{}, errors.New("the application exited")
		case <-ctx.Done():
			return progress{}, context.Cause(ctx)
		case <-time.After(10 * time.Millisecond):
		}
		committed, err := admin.FetchOffsets(ctx, r.App.ID)
		if err != nil || len(committed) == 0 {
			continue // the group does not exist yet
		}
		var p progress
		if p.Moment, err = process.Mark(app.PID()); err != nil {
			return p, err
		}
		ends, err := admin.ListEndOffsets(ctx, committed.Offsets().TopicsSet().Topics()...)
		if err != nil {
			return p, err
		}
		left := int64(0)
		ends.Each(func(e kadm.ListedOffset) {
			at := int64(0)
			if c, ok := committed.Lookup(e.Topic, e.Partition); ok {
				at = max(0, c.At)
			}
			if e.Topic == r.App.Input.Topic {
				p.done += at
			}
			left += e.Offset - at
		})
		if reached(p.done, left) {
			return p, nil
		}
	}
}
