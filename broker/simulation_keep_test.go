package broker_test

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// keepOnFailure opens the log. If the test fails, the log and each broker's disk are written to a directory that is kept,
// because a seed does not determine the scheduling of goroutines and may pass the next time.
func (w *world) keepOnFailure(printLog bool) {
	w.output = testkit.KeptLog(w.t, "cluster.log")
	if printLog {
		w.output = io.MultiWriter(w.output, os.Stderr)
	}
	w.log = slog.New(slog.NewTextHandler(w.output, nil))
	w.t.Cleanup(func() {
		if !w.t.Failed() {
			return
		}
		dir := testkit.Dir(w.t)
		for i, m := range w.nodes {
			disk, _ := m.disk.Crash(env.KeepAll, 0) // a copy has no faults, and no broker that still writes
			if err := exportDir(disk, "/", filepath.Join(dir, fmt.Sprint("broker", i+1))); err != nil {
				w.t.Logf("cannot keep the disk of broker %d: %v", i+1, err)
			}
		}
		w.t.Logf("wrote the brokers' disks to %s", dir)
	})
}

// exportDir copies a directory of a simulated disk to the real one.
func exportDir(disk *env.MemFS, from, to string) error {
	entries, err := disk.ReadDir(from)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(to, 0o750); err != nil {
		return err
	}
	for _, entry := range entries {
		export := exportFile
		if entry.IsDir() {
			export = exportDir
		}
		if err := export(disk, filepath.Join(from, entry.Name()), filepath.Join(to, entry.Name())); err != nil {
			return err
		}
	}
	return nil
}

func exportFile(disk *env.MemFS, from, to string) error {
	data, err := env.ReadFile(disk, from)
	if err != nil {
		return err
	}
	return os.WriteFile(to, data, 0o600)
}
