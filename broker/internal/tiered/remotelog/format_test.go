package remotelog

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/broker/internal/tiered/format"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/objectstore"
)

type noMeter struct{}

func (noMeter) Mark(int64) {}

// TestVersion1IsReadable reads objects as users' buckets have them, which must never be regenerated. Offset N has the value N and
// the timestamp 1000+N. The first two segments are in a page, and offset 1 is aborted by the marker at 3.
func TestVersion1IsReadable(t *testing.T) {
	store := objectstore.Dir{FS: env.RealFS(), Path: filepath.Join("testdata", "v1")}
	const name = "00000000000000000003-00000000000000aa.manifest"
	var m format.Manifest
	if data, err := store.Get(t.Context(), name); err != nil || format.Decode(name, data, &m) != nil {
		t.Fatal("cannot read the manifest", err)
	}
	r := NewReader(Options{Store: store, Clock: env.RealClock(), CacheBytes: 1 << 20, Bytes: noMeter{}, Errors: noMeter{}})
	defer r.Close()
	l := &Log{RemoteLog: m.Head, Reader: r, Waiter: noWaiter{}}
	var got []string
	for offset := l.Start; offset < l.End; {
		read, aborted, err := l.Read(Query{Query: segment.Query{From: offset, UpTo: l.End, MinOne: true}, LocalStart: l.End})
		if Await(t.Context(), err) {
			continue
		}
		b := make(record.Batch, read.Len())
		if _, readErr := read.ReadAt(b, 0); errors.Join(err, readErr, b.Intact()) != nil {
			t.Fatal(offset, err, readErr)
		}
		read.Release()
		got, offset = append(got, fmt.Sprint(b.BaseOffset(), b.MaxTimestamp(), l.EpochAt(offset), len(aborted))), b.NextOffset()
	}
	if want := "0 1000 0 0, 1 1001 0 1, 2 1002 0 1, 3 1003 0 1, 4 1004 2 0, 5 1005 2 0"; strings.Join(got, ", ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

func TestDecodeRejectsOtherObjects(t *testing.T) {
	good, err := format.Encode("a.page", format.Page{})
	if err != nil {
		t.Fatal(err)
	}
	for want, data := range map[string]string{
		"no header": "<html>", "later version": strings.Replace(string(good), " 1 ", " 2 ", 1), "checksum": string(good),
	} {
		if err := format.Decode("b.page", []byte(data), new(format.Page)); !errors.Is(err, format.ErrDamaged) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", want, err)
		}
	}
}

func TestMissingObjectIsNotDamageWithStaleMetadata(t *testing.T) {
	r := NewReader(Options{
		Store: objectstore.Dir{FS: env.NewMemFS(), Path: "/"}, Clock: env.RealClock(), CacheBytes: 1 << 20, Errors: noMeter{},
		ConfirmMissing: func(context.Context) error { return errors.New("no controller") },
	})
	defer r.Close()
	l := &Log{Reader: r, Waiter: noWaiter{}}
	l.Manifest = "gone"
	if _, err := l.LoadManifest(t.Context()); !errors.Is(err, ErrStore) {
		t.Error(err)
	}
}
