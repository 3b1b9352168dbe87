package backupspeed

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/conformance/rig"
)

var (
	megabytes = flag.Int64("megabytes", 0, "the size of the topic that TestSpeed copies; 0 skips it")
	rounds    = flag.Int("repeat", 3, "the rounds of TestSpeed on each store")
)

const (
	topic      = "events"
	partitions = 12
	recordSize = 1000
	objectSize = 8 << 20
	transfers  = 4 // parallel requests of the plain copy to MinIO
)

// store is where one round keeps its backup, and its plain copy of the broker's segments.
type store struct {
	args     []string // the location, with its flags
	pid      int      // of its server, or 0
	put, get func()   // the plain copy into the store, and from there to files
	clear    func()   // deletes the files of the plain copy, so that a round needs less space
}

// TestSpeed compares weir backup run --once and weir backup restore with plain copies of the same bytes.
func TestSpeed(t *testing.T) {
	if *megabytes == 0 {
		t.Skip("-megabytes is not set")
	}
	source := startBroker(t)
	source.createTopic(t, partitions)
	fill(t, source.client)
	segments, err := filepath.Glob(filepath.Join(source.dir, topic+"-*", "*.log"))
	if check(t, err); len(segments) < partitions {
		t.Fatalf("%s has only the segments %v", source.dir, segments)
	}
	for _, kind := range []struct {
		name string
		open func(*testing.T, []string) store
	}{{"directory", openDirectory}, {"minio", openMinIO}} {
		t.Run(kind.name, func(t *testing.T) {
			ratios := map[string][]float64{}
			for i := range *rounds {
				t.Run(fmt.Sprint("round ", i), func(t *testing.T) {
					backup, restore := runRound(t, source, kind.open(t, segments))
					ratios["backup"], ratios["restore"] = append(ratios["backup"], backup), append(ratios["restore"], restore)
				})
			}
			for command, all := range ratios {
				slices.Sort(all)
				median := (all[(len(all)-1)/2] + all[len(all)/2]) / 2
				if t.Logf("%s: %.2f times the speed of the plain copy, the median of %.2f", command, median, all); median < 0.5 {
					t.Errorf("%s: want at least 0.5 times", command)
				}
			}
		})
	}
}

func records() int64 { return *megabytes * 1e6 / recordSize }

func fill(t *testing.T, producer *kgo.Client) {
	ctx, fail := context.WithCancelCause(t.Context())
	defer fail(nil)
	noise := make([]byte, 1<<20+recordSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise) // it cannot fail
	for n := range records() {
		r := &kgo.Record{Topic: topic, Partition: int32(n / 160 % partitions), Value: noise[rand.N(1<<20):][:recordSize]}
		producer.Produce(ctx, r, func(_ *kgo.Record, err error) {
			if err != nil {
				fail(err)
			}
		})
	}
	_ = producer.Flush(ctx) // its error is that of ctx
	check(t, context.Cause(ctx))
}

// runRound returns the speeds of the two commands, as ratios to the plain copies.
func runRound(t *testing.T, source broker, s store) (backup, restore float64) {
	put, get := timeCopy(t, "plain copy to the store", s.put), timeCopy(t, "plain copy from the store", s.get)
	s.clear()
	backup = put / timeCommand(t, source, s, "run", "--once")
	target := startBroker(t)
	restore = get / timeCommand(t, target, s, "restore")
	ends, err := kadm.NewClient(target.client).ListEndOffsets(t.Context(), topic)
	check(t, err)
	var restored int64
	if ends.Each(func(o kadm.ListedOffset) { restored += o.Offset }); restored != records() {
		t.Fatalf("restored %d of %d records", restored, records())
	}
	return backup, restore
}

// timeCopy returns the seconds that a copy takes.
func timeCopy(t *testing.T, name string, run func()) float64 {
	syscall.Sync() // or its fsyncs would wait for the writes of an earlier step
	began := time.Now()
	run()
	seconds := time.Since(began).Seconds()
	t.Logf("%s: %.2f s, %.0f MB/s; load %s", name, seconds, float64(*megabytes)/seconds, load(t))
	return seconds
}

// timeCommand returns the seconds that a subcommand of weir backup takes, including its start, and checks its memory.
func timeCommand(t *testing.T, b broker, s store, args ...string) float64 {
	serverCPU := func() (broker, store time.Duration) {
		if s.pid != 0 {
			store = rig.CPUTime(t, s.pid)
		}
		return rig.CPUTime(t, b.PID()), store
	}
	var output bytes.Buffer
	cmd := exec.CommandContext(t.Context(), rig.Binary(), slices.Concat([]string{"backup"}, args, s.args, []string{"-b", b.addr})...)
	cmd.Stdout, cmd.Stderr = &output, &output
	brokerBefore, storeBefore := serverCPU()
	var peak int64
	seconds := timeCopy(t, "weir backup "+args[0], func() {
		check(t, cmd.Start())
		watched := make(chan int64)
		go func() { watched <- watchMemory(cmd.Process.Pid) }()
		err := cmd.Wait()
		if peak = <-watched; err != nil {
			t.Fatalf("%v: %s", err, &output)
		}
	})
	brokerAfter, storeAfter := serverCPU()
	t.Logf("  peak memory %d MB; CPU seconds: user %.2f, system %.2f, broker %.2f, store %.2f", peak/1e6, cmd.ProcessState.UserTime().Seconds(),
		cmd.ProcessState.SystemTime().Seconds(), (brokerAfter - brokerBefore).Seconds(), (storeAfter - storeBefore).Seconds())
	if peak == 0 || peak > 256e6 {
		t.Error("want a peak of at most 256 MB")
	}
	return seconds
}

// watchMemory returns the most resident bytes of a process once it has exited. The figure in its rusage would include the test's own peak.
func watchMemory(pid int) (peak int64) {
	for pattern := regexp.MustCompile(`VmHWM:\s*(\d+)`); ; time.Sleep(10 * time.Millisecond) {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid)) // it is gone with the process
		match := pattern.FindSubmatch(status)
		if match == nil {
			return peak
		}
		kib, _ := strconv.ParseInt(string(match[1]), 10, 64) // it has only digits
		peak = kib << 10
	}
}

func writeFile(name string, from io.Reader) error {
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := io.Copy(f, from); err != nil {
		return err
	}
	return f.Sync()
}

// openDirectory's plain copy is that of cp, with an fsync of each file.
func openDirectory(t *testing.T, segments []string) store {
	copyFiles := func(files []string) (copies []string) {
		dir := t.TempDir()
		for i, name := range files {
			from, err := os.Open(name)
			check(t, err)
			copies = append(copies, filepath.Join(dir, strconv.Itoa(i)))
			check(t, writeFile(copies[i], from))
			check(t, from.Close())
		}
		return copies
	}
	var stored, fetched []string
	return store{
		args: []string{t.TempDir()},
		put:  func() { stored = copyFiles(segments) },
		get:  func() { fetched = copyFiles(stored) },
		clear: func() {
			for _, name := range append(stored, fetched...) {
				check(t, os.Remove(name))
			}
		},
	}
}

// openMinIO's plain copy sends no checksums. It writes each object that it gets to a file, with an fsync, as a broker must.
func openMinIO(t *testing.T, segments []string) store {
	client, pid := startMinIO(t)
	var objects []*io.SectionReader
	for _, name := range segments {
		f, err := os.Open(name)
		check(t, err)
		t.Cleanup(func() { _ = f.Close() })
		size, err := f.Seek(0, io.SeekEnd)
		check(t, err)
		for at := int64(0); at < size; at += objectSize {
			objects = append(objects, io.NewSectionReader(f, at, min(objectSize, size-at)))
		}
	}
	forEach := func(transfer func(name string, content *io.SectionReader) error) func() {
		return func() {
			var group errgroup.Group
			group.SetLimit(transfers)
			for i, content := range objects {
				group.Go(func() error { return transfer(strconv.Itoa(i), content) })
			}
			check(t, group.Wait())
		}
	}
	dir := t.TempDir()
	return store{
		args: []string{"s3://" + bucket + "/weir", "--s3-endpoint", client.EndpointURL().String()},
		pid:  pid,
		put: forEach(func(name string, content *io.SectionReader) error {
			_, err := client.PutObject(t.Context(), bucket, name, content, content.Size(), "", "", minio.PutObjectOptions{DisableContentSha256: true})
			return err
		}),
		get: forEach(func(name string, _ *io.SectionReader) error {
			body, _, _, err := client.GetObject(t.Context(), bucket, name, minio.GetObjectOptions{})
			if err != nil {
				return err
			}
			defer body.Close()
			return writeFile(filepath.Join(dir, name), body)
		}),
		clear: func() { check(t, os.RemoveAll(dir)) },
	}
}
