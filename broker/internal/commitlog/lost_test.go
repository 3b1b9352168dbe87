package commitlog

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"strings"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/internal/env"
)

// TestLostFilesAreReported removes files from a directory after a clean shutdown. Startup must log what is missing, and log
// nothing if nothing is.
func TestLostFilesAreReported(t *testing.T) {
	for _, c := range []struct {
		lost func(fsys *env.MemFS) error
		want string
	}{
		{func(*env.MemFS) error { return nil }, ""},
		{func(m *env.MemFS) error { return m.RemoveAll(dataDir + "/a-0") }, "partition directory is missing"},
		{func(m *env.MemFS) error { return m.Remove(firstSegment + ".log") }, "missing=" + firstSegment + ".log"},
	} {
		fsys := env.NewMemFS()
		d := openDir(t, fsys, DirOptions{})
		l := openLog(t, d, "a", Config{SegmentBytes: 1000, IndexIntervalBytes: 100}, nil)
		for i := range 50 {
			mustAppend(t, l, batchOf(0, int64(1000+i), "some value that takes up space"))
		}
		if err := errors.Join(l.Sync(), d.close(), c.lost(fsys)); err != nil {
			t.Fatal(err)
		}
		var logged bytes.Buffer
		d = openDir(t, fsys, DirOptions{Logger: slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))})
		openLog(t, d, "a", Config{}, nil)
		if got := logged.String(); !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("startup logged %q, want %q", got, c.want)
		}
	}
}

// A directory with logs but no meta.properties gets the file only after the caller has verified the cluster ID.
func TestMissingMetaIsWrittenOnlyByEnsureMeta(t *testing.T) {
	disk := crashedDisk(t, 3, Config{})
	if err := disk.Remove(dataDir + "/" + layout.MetaFile); err != nil {
		t.Fatal(err)
	}
	d := openDir(t, disk, DirOptions{ClusterID: "perhaps"})
	if _, err := disk.Stat(dataDir + "/" + layout.MetaFile); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("meta.properties was created too early: %v", err)
	}
	if err := d.EnsureMeta(); err != nil {
		t.Fatal(err)
	}
	data, err := env.ReadFile(disk, dataDir+"/"+layout.MetaFile)
	if err != nil || !strings.Contains(string(data), "cluster.id=perhaps") {
		t.Errorf("meta.properties has %q, %v", data, err)
	}
}

// Kafka's tools open the indexes along with the .log file.
func TestIndexFilesExistAfterFirstAppend(t *testing.T) {
	fsys := env.NewMemFS()
	l := openLog(t, openDir(t, fsys, DirOptions{}), "a", Config{}, nil)
	mustAppend(t, l, batchOf(0, 1000, "a"))
	for _, suffix := range []string{".log", ".index", ".timeindex"} {
		if _, err := fsys.Stat(firstSegment + suffix); err != nil {
			t.Error(err)
		}
	}
}

// If the process stops before the broker is registered, the next run must report the loss again.
func TestLossIsReportedUntilBrokerRegisters(t *testing.T) {
	const all, left = 9, 5
	for name, c := range map[string]struct {
		corrupt func(fsys *env.MemFS) error
		missing bool
		end     int64
	}{
		"a damaged batch": {func(fsys *env.MemFS) error {
			data, err := env.ReadFile(fsys, firstSegment+".log")
			if err != nil {
				return err
			}
			data[len(data)/all*left+70]++
			return env.WriteFile(fsys, firstSegment+".log", data)
		}, false, left},
		"no file":      {func(fsys *env.MemFS) error { return fsys.Remove(firstSegment + ".log") }, true, 0},
		"no directory": {func(fsys *env.MemFS) error { return fsys.RemoveAll(dataDir + "/a-0") }, true, 0},
	} {
		t.Run(name, func(t *testing.T) {
			disk := env.NewMemFS()
			d := openDir(t, disk, DirOptions{})
			l := openLog(t, d, "a", Config{}, nil)
			for i := range int64(all) {
				mustAppend(t, l, batchOf(0, i, "some value"))
			}
			l.SetHighWatermark(all)
			if err := errors.Join(l.Sync(), d.Checkpoint()); err != nil {
				t.Fatal(err)
			}
			disk, _ = disk.Crash(env.KeepNothing, 1)
			if err := c.corrupt(disk); err != nil {
				t.Fatal(err)
			}
			for run := range 4 {
				disk, _ = disk.Crash(env.KeepAll, 1)
				d = openDir(t, disk, DirOptions{})
				l = openLog(t, d, "a", Config{}, nil)
				l.SetHighWatermark(l.EndOffset())
				if known := run == 3; l.LostRecords() == known || l.Missing() != (c.missing && !known) || l.EndOffset() != c.end {
					t.Errorf("run %d: missing %v, lost records %v, ends at %d", run, l.Missing(), l.LostRecords(), l.EndOffset())
				}
				if point := d.recovery.Offsets[l.tp]; point > c.end {
					t.Errorf("run %d: recovery would start at %d, after the log's end %d", run, point, c.end)
				}
				if run == 2 {
					d.SetBrokerEpoch(1)
				}
				if err := d.Checkpoint(); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}
