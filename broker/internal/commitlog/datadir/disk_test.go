package datadir

import (
	"bytes"
	"log/slog"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstream/weir/internal/env"
)

const capacity = 64 << 20 // of which a sixty-fourth is reserved

// fullDisk returns a disk with no free space except the reserve, and its log output.
func fullDisk(t *testing.T) (*env.MemFS, *Disk, *bytes.Buffer) {
	t.Helper()
	fsys, logged := env.NewMemFS(), new(bytes.Buffer)
	fsys.SetCapacity(capacity)
	d := NewDisk(fsys, "/", slog.New(slog.NewTextHandler(logged, nil)))
	v, err := fsys.Volume("/")
	if err != nil {
		t.Fatal(err)
	}
	d.Init(v)
	f, err := fsys.OpenFile("/filler", os.O_RDWR|os.O_CREATE, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.(env.Preallocator).Preallocate(capacity - fsys.Used()); err != nil || d.Full() {
		t.Fatalf("full %v, %v", d.Full(), err)
	}
	return fsys, d, logged
}

func write(t *testing.T, d *Disk, name string, size int) error {
	t.Helper()
	f, err := d.OpenFile(name, os.O_RDWR|os.O_CREATE, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	_, err = f.WriteAt(make([]byte, size), 0)
	return err
}

func TestReserveIsReleasedOnFullDisk(t *testing.T) {
	fsys, d, logged := fullDisk(t)
	if err := write(t, d, "/a.cleaned", 1); !env.IsNoSpace(err) || d.Full() {
		t.Errorf("a compaction on a full disk: %v, producers are refused: %v", err, d.Full())
	}
	if err := write(t, d, "/a.log", 1000); err != nil || !d.Full() {
		t.Fatalf("the first write on a full disk: %v, full %v", err, d.Full())
	}
	if err := write(t, d, "/b", 1<<20); !env.IsNoSpace(err) {
		t.Errorf("more than the reserve: %v", err)
	}
	if err := d.Remove("/b"); err != nil {
		t.Fatal(err)
	}
	if d.Recover() || !d.Full() {
		t.Error("recovered without free space")
	}
	if err := fsys.Remove("/filler"); err != nil {
		t.Fatal(err)
	}
	if !d.Recover() || d.Full() || d.Recover() {
		t.Error("producers are rejected although there is space")
	}
	if _, err := fsys.Stat("/.weir_reserve"); err != nil || fsys.Used() != capacity/reserveDivisor+1000 {
		t.Errorf("the reserve was not restored: %d bytes used, %v", fsys.Used(), err)
	}
	if lines := strings.Count(logged.String(), "\n"); lines != 2 {
		t.Errorf("logged %d lines:\n%s", lines, logged)
	}
}

func TestInternalRecordsCannotUseLastQuarter(t *testing.T) {
	_, d, _ := fullDisk(t)
	d.RecordAppend(capacity) // before the disk is full
	if err := write(t, d, "/a.log", 1); err != nil || d.Exhausted() {
		t.Fatalf("exhausted %v, %v", d.Exhausted(), err)
	}
	d.RecordAppend(capacity/reserveDivisor/4*3 + 1)
	if !d.Exhausted() {
		t.Error("internal records can use the whole reserve")
	}
}

func TestEveryAllocatingOperationUsesReserve(t *testing.T) {
	for name, do := range map[string]func(d *Disk) error{
		"create": func(d *Disk) error { return write(t, d, "/a", 0) },
		"mkdir":  func(d *Disk) error { return d.MkdirAll("/a", 0o750) },
		"rename": func(d *Disk) error { return d.Rename("/filler", "/a") },
	} {
		fsys, d, _ := fullDisk(t)
		freed := false
		fsys.OnOp(func(op env.Op) error {
			if freed = freed || op.Kind == env.OpRemove; !freed && op.Kind.Changes() {
				return syscall.ENOSPC
			}
			return nil
		})
		if err := do(d); err != nil || !d.Full() {
			t.Errorf("%s: %v, full %v", name, err, d.Full())
		}
	}
}

func TestAWritableFileKeepsItsDescriptorForSendfile(t *testing.T) {
	f, err := (&Disk{FS: env.RealFS()}).OpenFile(t.TempDir()+"/0.log", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if o, ok := f.(env.OSFile); !ok || o.OSFile() == nil {
		t.Error("the file has no descriptor")
	}
}
