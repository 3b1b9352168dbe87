package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/broker/internal/commitlog/layout"
	"github.com/weirstream/weir/broker/internal/commitlog/segment"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// crashedDisk writes and syncs a log of n one-record batches, and returns its disk without a clean shutdown.
func crashedDisk(t *testing.T, n int, c Config) *env.MemFS {
	t.Helper()
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	l := openLog(t, d, "a", c, &fakeReplayer{})
	for i := range n {
		mustAppend(t, l, batchOf(0, int64(1000+i), fmt.Sprintf("value %d %s", i, strings.Repeat("x", 90))))
	}
	if err := l.Sync(); err != nil {
		t.Fatal(err)
	}
	disk, _ := fsys.Crash(env.KeepAll, 0)
	return disk
}

const firstSegment = dataDir + "/a-0/00000000000000000000"

func TestTornTailIsTruncated(t *testing.T) {
	one := batchOf(0, 5000, "one more")
	record.Batch(one).SetBaseOffset(10)
	badCRC := bytes.Clone(one)
	badCRC[len(badCRC)-1] ^= 1
	old := bytes.Clone(one)
	old[16] = 1
	huge := bytes.Clone(one)
	copy(huge[8:], []byte{0x7f, 0xff, 0xff, 0xff})
	negative := bytes.Clone(one)
	copy(negative[8:], []byte{0xff, 0xff, 0xff, 0xff})
	early := bytes.Clone(one)
	record.Batch(early).SetBaseOffset(3)
	for name, tail := range map[string][]byte{
		"part of a header":   one[:40],
		"one byte":           one[:1],
		"part of a body":     one[:len(one)-1],
		"zeroes":             make([]byte, 8192),
		"a few zeroes":       make([]byte, 20),
		"bad crc":            badCRC,
		"bad crc, then good": append(bytes.Clone(badCRC), one...),
		"old magic":          old,
		"huge length":        huge,
		"negative length":    negative,
		"offset went back":   early,
	} {
		t.Run(name, func(t *testing.T) {
			disk := crashedDisk(t, 10, Config{IndexIntervalBytes: 200})
			before, err := env.ReadFile(disk, firstSegment+segment.LogSuffix)
			if err != nil {
				t.Fatal(err)
			}
			rewrite(t, disk, firstSegment+segment.LogSuffix, func(b []byte) []byte { return append(b, tail...) })
			f := &fakeReplayer{}
			l := openLog(t, openDir(t, disk, DirOptions{}), "a", Config{}, f)
			if l.EndOffset() != 10 || l.SyncedOffset() != 10 || f.next != 10 {
				t.Errorf("log ends at %d, synced %d, replayer %d", l.EndOffset(), l.SyncedOffset(), f.next)
			}
			after, _ := disk.Crash(env.KeepNothing, 0)
			if data, err := env.ReadFile(after, firstSegment+segment.LogSuffix); err != nil || !bytes.Equal(data, before) {
				t.Errorf("%d bytes on disk, want %d (%v)", len(data), len(before), err)
			}
		})
	}
}

// strayFiles returns the contents of the log's -stray files by base offset.
func strayFiles(t *testing.T, fsys env.FS) map[int64]string {
	t.Helper()
	entries, err := fsys.ReadDir(dataDir + "/a-0")
	if err != nil {
		t.Fatal(err)
	}
	found := map[int64]string{}
	for _, e := range entries {
		base, suffix, ok := segment.ParseName(e.Name())
		if !ok || !strings.HasPrefix(suffix, segment.LogSuffix+".") || !strings.HasSuffix(suffix, layout.StraySuffix) {
			continue
		}
		data, err := env.ReadFile(fsys, dataDir+"/a-0/"+e.Name())
		if err != nil {
			t.Fatal(err)
		}
		found[base] += string(data)
	}
	return found
}

// The data after the bad batch is saved for an operator if there is any sign that it was once durable.
func TestTheLogEndsAtTheFirstBadBatch(t *testing.T) {
	for _, row := range []struct {
		name       string
		segment    int64
		offset     int64 // offset of the bad batch
		hw         int64
		durability Durability
		stray      []int64 // segments that get a -stray file
	}{
		{"with segments after it", 4, 7, 0, Fsync, []int64{4, 8, 12, 16}},
		{"with segments after it, at a segment's start", 4, 4, 0, Fsync, []int64{4, 8, 12, 16}},
		{"with segments after it, in the page cache", 4, 7, 0, PageCache, []int64{4, 8, 12, 16}},
		{"below the high watermark", 16, 17, 18, Fsync, []int64{16}},
		{"at the high watermark", 16, 17, 17, Fsync, nil},
		{"below an unsynced high watermark", 16, 17, 18, PageCache, nil},
	} {
		t.Run(row.name, func(t *testing.T) {
			c := Config{SegmentBytes: 700, FileDeleteDelayMs: 1000, Durability: row.durability}
			disk := crashedDisk(t, 20, c)
			before, want := map[int64]string{}, map[int64]string{}
			for base := int64(0); base < 20; base += 4 {
				data, err := env.ReadFile(disk, dataDir+"/a-0/"+segment.Name(base, segment.LogSuffix))
				if err != nil {
					t.Fatal(err)
				}
				before[base] = string(data)
			}
			cut := len(before[row.segment]) / 4 * int(row.offset-row.segment) // all batches have the same size
			rewrite(t, disk, dataDir+"/a-0/"+segment.Name(row.segment, segment.LogSuffix), func(b []byte) []byte {
				b[cut+record.HeaderSize] ^= 1
				before[row.segment] = string(b)
				return b
			})
			for _, base := range row.stray {
				want[base] = before[base]
			}
			if len(want) > 0 {
				want[row.segment] = before[row.segment][cut:]
			}
			if err := env.WriteFile(disk, dataDir+"/"+layout.WatermarkFile, layout.EncodeOffsets(map[layout.TopicPartition]int64{{Topic: "a"}: row.hw})); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				d := openDir(t, disk, DirOptions{})
				l := openLog(t, d, "a", c, &fakeReplayer{})
				d.trash.Empty(true)
				if l.EndOffset() != row.offset {
					t.Fatalf("log ends at %d, not %d", l.EndOffset(), row.offset)
				}
				disk, _ = disk.Crash(env.KeepNothing, 0)
				if diff := cmp.Diff(want, strayFiles(t, disk)); diff != "" {
					t.Errorf("stray files: %s", diff)
				}
			}
			l := openLog(t, openDir(t, disk, DirOptions{}), "a", c, &fakeReplayer{})
			if first, _ := mustAppend(t, l, batchOf(0, 1, "next")); first != row.offset {
				t.Errorf("next offset is %d", first)
			}
		})
	}
}

// The index points at the damaged batch, so no earlier batch has been checked.
func TestDamageWhereRecoveryBegins(t *testing.T) {
	c := Config{IndexIntervalBytes: 100}
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	l := openLog(t, d, "a", c, nil)
	for range 10 {
		mustAppend(t, l, batchOf(0, 1, strings.Repeat("x", 200)))
	}
	if err := errors.Join(l.Sync(), d.Checkpoint()); err != nil {
		t.Fatal(err)
	}
	disk, _ := fsys.Crash(env.KeepAll, 0)
	rewrite(t, disk, firstSegment+segment.LogSuffix, func(b []byte) []byte { b[len(b)-1] ^= 1; return b })
	l = openLog(t, openDir(t, disk, DirOptions{}), "a", c, nil)
	if data, err := readAll(l, 0); l.EndOffset() != 9 || err != nil || len(data) != int(l.Size()) {
		t.Errorf("log ends at %d, %d bytes of %d, %v", l.EndOffset(), len(data), l.Size(), err)
	}
}

// Kafka's compaction leaves no placeholder batch at the end of a segment.
func TestCompactionHolesAreNotDamage(t *testing.T) {
	c := Config{SegmentBytes: 700, FileDeleteDelayMs: 1, Compact: true}
	beyond := dataDir + "/a-0/00000000000000000008" + segment.LogSuffix
	for _, row := range []struct {
		name    string
		compact bool
		cleaned int64 // the cleaner offset in the checkpoint
		damage  bool
		end     int64
		stray   bool // the segment beyond the hole
	}{
		{"below the cleaner's offset", true, 8, false, 20, false},
		{"below the cleaner's offset, with compaction since disabled", false, 8, false, 20, false},
		{"above it", true, 4, false, 7, true},
		{"in a log that is not compacted", false, 0, false, 7, true},
		{"below the cleaner's offset, after damage", true, 8, true, 7, true},
	} {
		t.Run(row.name, func(t *testing.T) {
			disk := crashedDisk(t, 20, c)
			rewrite(t, disk, dataDir+"/a-0/00000000000000000004"+segment.LogSuffix, func(b []byte) []byte {
				for at := 0; ; {
					one, _, err := record.Split(b[at:])
					if err != nil {
						t.Fatal(err)
					}
					if one.BaseOffset() == 7 {
						if row.damage {
							at += 20
						}
						return b[:at]
					}
					at += len(one)
				}
			})
			if err := env.WriteFileAtomic(disk, dataDir+"/"+layout.CleanerFile, layout.EncodeOffsets(map[layout.TopicPartition]int64{{Topic: "a"}: row.cleaned})); err != nil {
				t.Fatal(err)
			}
			c := c
			c.Compact = row.compact
			for start := range 2 {
				d := openDir(t, disk, DirOptions{})
				f := &fakeReplayer{}
				l := openLog(t, d, "a", c, f)
				d.trash.Empty(true)
				if l.EndOffset() != row.end || f.next != row.end || f.problem != "" {
					t.Fatalf("start %d: the log ends at %d, the replayer at %d %s", start, l.EndOffset(), f.next, f.problem)
				}
				disk, _ = disk.Crash(env.KeepAll, 0)
				if _, err := disk.Stat(beyond); (err != nil) != row.stray || (strayFiles(t, disk)[8] != "") != row.stray {
					t.Fatalf("start %d: %v", start, err)
				}
			}
		})
	}
}

func TestCorruptIndexIsRebuilt(t *testing.T) {
	for name, change := range map[string]func([]byte) []byte{
		"missing":        nil,
		"empty":          func([]byte) []byte { return nil },
		"zeroes":         func(b []byte) []byte { return make([]byte, len(b)) },
		"garbage":        func(b []byte) []byte { return bytes.Repeat([]byte{0xab}, len(b)) },
		"half an entry":  func(b []byte) []byte { return b[:len(b)-5] },
		"hole of zeroes": func(b []byte) []byte { clear(b[len(b)/3 : len(b)/2]); return b },
		"too long":       func(b []byte) []byte { return append(b, b...) },
		"shifted":        func(b []byte) []byte { b[7]++; return b },
	} {
		for _, clean := range []bool{true, false} {
			for _, suffix := range []string{segment.IndexSuffix, segment.TimeSuffix} {
				t.Run(fmt.Sprintf("%s%s clean=%v", name, suffix, clean), func(t *testing.T) {
					c := Config{SegmentBytes: 3000, IndexIntervalBytes: 300}
					disk := crashedDisk(t, 100, c)
					d := openDir(t, disk, DirOptions{})
					openLog(t, d, "a", c, nil)
					if err := d.Checkpoint(); err != nil {
						t.Fatal(err)
					}
					if clean {
						if err := d.close(); err != nil {
							t.Fatal(err)
						}
					}
					disk, _ = disk.Crash(env.KeepAll, 0)
					for _, base := range []string{firstSegment, dataDir + "/a-0/00000000000000000090"} {
						if change == nil {
							_ = disk.Remove(base + suffix)
						} else if _, err := disk.Stat(base + suffix); err == nil {
							rewrite(t, disk, base+suffix, change)
						}
					}
					l := openLog(t, openDir(t, disk, DirOptions{}), "a", c, nil)
					if l.EndOffset() != 100 {
						t.Fatalf("log ends at %d", l.EndOffset())
					}
					checkLookups(t, l, 100)
				})
			}
		}
	}
}

// checkLookups finds each of n one-record batches by offset and by timestamp 1000+i.
func checkLookups(t *testing.T, l *Log, n int64) {
	t.Helper()
	for o := range n {
		r, err := l.Read(o, n, 1, true)
		if err != nil || r.Len() == 0 {
			t.Fatalf("read at %d: %d bytes, %v", o, r.Len(), err)
		}
		head := make([]byte, record.HeaderSize)
		if _, err := r.ReadAt(head, 0); err != nil || record.Batch(head).BaseOffset() != o {
			t.Errorf("read at %d gives %d, %v", o, record.Batch(head).BaseOffset(), err)
		}
		r.Release()
		found, ok, err := l.OffsetForTime(1000+o, n)
		if err != nil || !ok || found.Offset != o {
			t.Errorf("timestamp %d is at %d, %v, %v", 1000+o, found.Offset, ok, err)
		}
	}
}

// countLogReads counts the bytes read from .log files.
func countLogReads(fsys *env.MemFS, read *int) {
	fsys.OnOp(func(op env.Op) error {
		if op.Kind == env.OpRead && strings.HasSuffix(op.Name, segment.LogSuffix) {
			*read += op.Bytes
		}
		return nil
	})
}

func TestRecoveryReadsOnlyFromTheRecoveryPoint(t *testing.T) {
	fsys := env.NewMemFS()
	d := openDir(t, fsys, DirOptions{})
	c := Config{IndexIntervalBytes: 4096}
	l := openLog(t, d, "a", c, nil)
	payload := strings.Repeat("x", 4000)
	for ts := range int64(500) {
		mustAppend(t, l, batchOf(0, ts, payload))
	}
	if err := errors.Join(l.Sync(), d.Checkpoint()); err != nil {
		t.Fatal(err)
	}
	if l.RecoveryPoint() != 500 {
		t.Fatalf("recovery point is %d", l.RecoveryPoint())
	}
	mustAppend(t, l, batchOf(0, 1, payload))
	disk, _ := fsys.Crash(env.KeepAll, 0)
	read := 0
	countLogReads(disk, &read)
	l = openLog(t, openDir(t, disk, DirOptions{}), "a", c, nil)
	if l.EndOffset() != 501 || read > 64<<10 {
		t.Errorf("log ends at %d after reading %d bytes of %d", l.EndOffset(), read, l.Size())
	}
}

func TestPageCacheRecoveryDoesNotWaitForSync(t *testing.T) {
	for durability, want := range map[Durability]int64{Fsync: 10, PageCache: 0} {
		disk := crashedDisk(t, 10, Config{})
		d := openDir(t, disk, DirOptions{})
		l := openLog(t, d, "a", Config{Durability: durability}, &fakeReplayer{})
		if l.EndOffset() != 10 || l.SyncedOffset() != want {
			t.Errorf("durability %d: the log ends at %d and is synced up to %d, want 10 and %d", durability, l.EndOffset(), l.SyncedOffset(), want)
		}
		if err := d.sync(d.takeQueue()); err != nil || l.SyncedOffset() != 10 {
			t.Errorf("durability %d: the syncer leaves it synced up to %d, %v", durability, l.SyncedOffset(), err)
		}
	}
}

func TestCleanShutdownSkipsScan(t *testing.T) {
	disk := crashedDisk(t, 2000, Config{IndexIntervalBytes: 4096})
	d := openDir(t, disk, DirOptions{})
	openLog(t, d, "a", Config{}, &fakeReplayer{})
	d.MarkRecovered()
	d.SetBrokerEpoch(42)
	if err := d.close(); err != nil {
		t.Fatal(err)
	}
	read := 0
	countLogReads(disk, &read)
	d = openDir(t, disk, DirOptions{})
	if !d.clean.Load() || d.epoch != 42 {
		t.Errorf("clean %v, epoch %d", d.clean.Load(), d.epoch)
	}
	f := &fakeReplayer{}
	l := openLog(t, d, "a", Config{}, f)
	if l.EndOffset() != 2000 || f.next != 2000 || read > 32<<10 {
		t.Errorf("log ends at %d, replayer at %d, %d bytes read", l.EndOffset(), f.next, read)
	}
	disk, _ = disk.Crash(env.KeepAll, 0)
	if openDir(t, disk, DirOptions{}).clean.Load() {
		t.Error("the clean shutdown marker still exists after startup")
	}
}

// A log that has not been recovered since a crash must not be marked as clean.
func TestShutdownIsCleanOnlyAfterFullRecovery(t *testing.T) {
	open := func(t *testing.T, d *Dir) { openLog(t, d, "a", Config{}, &fakeReplayer{}) }
	fail := func(t *testing.T, d *Dir) {
		disk, ok := d.disk.FS.(*env.MemFS)
		if !ok {
			t.Fatal("no disk in memory")
		}
		disk.OnOp(env.FailNth(env.OpOpen, 1, syscall.EMFILE))
		if _, err := d.Open("a", 0, topicID("a"), Config{}, &fakeReplayer{}); !errors.Is(err, syscall.EMFILE) {
			t.Fatalf("open: %v", err)
		}
		disk.OnOp(nil)
	}
	recovered := func(_ *testing.T, d *Dir) { d.MarkRecovered() }
	type step = func(*testing.T, *Dir)
	for name, row := range map[string]struct {
		before, run []step // the first run after a crash, and the run after that
		clean       bool
	}{
		"nothing was opened":                    {run: nil},
		"a log was opened, perhaps not all":     {run: []step{open}},
		"Open failed":                           {run: []step{fail}},
		"all was recovered":                     {run: []step{open, recovered}, clean: true},
		"the second attempt succeeds":           {run: []step{fail, open, recovered}, clean: true},
		"nothing was opened after a clean stop": {before: []step{open, recovered}, clean: true},
		"Open failed after a clean stop":        {before: []step{open, recovered}, run: []step{fail}},
		"a retry after that succeeded":          {before: []step{open, recovered}, run: []step{fail, open, recovered}, clean: true},
	} {
		t.Run(name, func(t *testing.T) {
			disk := crashedDisk(t, 10, Config{})
			for _, run := range [][]step{row.before, row.run} {
				d := openDir(t, disk, DirOptions{})
				for _, do := range run {
					do(t, d)
				}
				if err := d.close(); err != nil {
					t.Fatal(err)
				}
			}
			if clean := openDir(t, disk, DirOptions{}).clean.Load(); clean != row.clean {
				t.Errorf("clean %v, want %v", clean, row.clean)
			}
		})
	}
}

func TestACorruptRecoveryCheckpointMeansFullRecovery(t *testing.T) {
	for _, text := range []string{"", "garbage", "0\n2\na 0 5\n", "1\n0\n", "0\n1\na zero 5\n", "0\n1\na 0 -5\n", "\x00\x00"} {
		disk := crashedDisk(t, 10, Config{})
		if err := env.WriteFile(disk, dataDir+"/"+layout.RecoveryFile, []byte(text)); err != nil {
			t.Fatal(err)
		}
		l := openLog(t, openDir(t, disk, DirOptions{}), "a", Config{}, nil)
		if l.EndOffset() != 10 {
			t.Errorf("%q: log ends at %d", text, l.EndOffset())
		}
	}
}

func TestCorruptSnapshotFallsBackToOlderOne(t *testing.T) {
	c := Config{SegmentBytes: 700}
	disk := crashedDisk(t, 20, c)
	d := openDir(t, disk, DirOptions{})
	openLog(t, d, "a", c, &fakeReplayer{})
	if err := d.close(); err != nil {
		t.Fatal(err)
	}
	names := []string{"00000000000000000020", "00000000000000000016"}
	for i := range names {
		rewrite(t, disk, dataDir+"/a-0/"+names[i]+segment.SnapshotSuffix, func(b []byte) []byte { b[3] ^= 1; return b })
		disk, _ = disk.Crash(env.KeepAll, 0)
		if err := env.WriteFile(disk, dataDir+"/a-0/00000000000000000555"+segment.SnapshotSuffix, []byte("stray")); err != nil {
			t.Fatal(err)
		}
		f := &fakeReplayer{}
		openLog(t, openDir(t, disk, DirOptions{}), "a", c, f)
		if f.next != 20 || f.problem != "" {
			t.Errorf("replayer at %d %s", f.next, f.problem)
		}
		for _, gone := range []string{names[i], "00000000000000000555"} {
			if _, err := disk.Stat(dataDir + "/a-0/" + gone + segment.SnapshotSuffix); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("snapshot %s is still there: %v", gone, err)
			}
		}
	}
}

// Their producer may not have received the acknowledgment, and may retry.
func TestReplayerSeesDeletedRecordsStillOnDisk(t *testing.T) {
	disk := crashedDisk(t, 3, Config{})
	d := openDir(t, disk, DirOptions{})
	l := openLog(t, d, "a", Config{}, nil)
	if err := errors.Join(l.Sync(), l.SetStartOffset(3)); err != nil {
		t.Fatal(err)
	}
	disk, _ = disk.Crash(env.KeepNothing, 0)
	f := &fakeReplayer{}
	l = openLog(t, openDir(t, disk, DirOptions{}), "a", Config{}, f)
	if l.StartOffset() != 3 || l.EndOffset() != 3 || f.next != 3 {
		t.Errorf("log is %d to %d, replayer at %d", l.StartOffset(), l.EndOffset(), f.next)
	}
}

func TestLeftoverFilesAreRemoved(t *testing.T) {
	c := Config{}
	disk := crashedDisk(t, 3, c)
	for _, name := range []string{"00000000000000000000.log.deleted", "00000000000000000000.log.cleaned", "00000000000000000009.index", "leader-epoch-checkpoint.tmp"} {
		if err := env.WriteFile(disk, dataDir+"/a-0/"+name, []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	if err := disk.MkdirAll(dataDir+"/b-0.0123-delete", 0o750); err != nil {
		t.Fatal(err)
	}
	d := openDir(t, disk, DirOptions{})
	l := openLog(t, d, "a", c, nil)
	live := dataDir + "/a-0/leader-epoch-checkpoint.tmp" // of this process, under a name that was left over
	if err := env.WriteFile(disk, live, []byte("x")); err != nil {
		t.Fatal(err)
	}
	d.trash.Empty(false)
	if err := disk.Remove(live); err != nil {
		t.Error(err)
	}
	entries, err := disk.ReadDir(dataDir + "/a-0")
	if err != nil || len(entries) != 4 || l.EndOffset() != 3 {
		t.Errorf("left %v, %v", entries, err)
	}
	if _, err := disk.Stat(dataDir + "/b-0.0123-delete"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("deleted log is still there: %v", err)
	}
}

func TestLogEndingBeforeStartOffsetRestartsThere(t *testing.T) {
	disk := crashedDisk(t, 3, Config{})
	if err := env.WriteFile(disk, dataDir+"/"+layout.StartFile, []byte("0\n1\na 0 50\n")); err != nil {
		t.Fatal(err)
	}
	d := openDir(t, disk, DirOptions{})
	l := openLog(t, d, "a", Config{}, &fakeReplayer{})
	if l.StartOffset() != 50 || l.EndOffset() != 50 {
		t.Fatalf("log is %d to %d", l.StartOffset(), l.EndOffset())
	}
	mustAppend(t, l, batchOf(0, 1, "x"))
	if err := d.close(); err != nil {
		t.Fatal(err)
	}
	l = openLog(t, openDir(t, disk, DirOptions{}), "a", Config{}, &fakeReplayer{})
	if l.StartOffset() != 50 || l.EndOffset() != 51 {
		t.Errorf("log is %d to %d", l.StartOffset(), l.EndOffset())
	}
}

func TestAnUnreadableSegmentFailsTheOpenOnly(t *testing.T) {
	failure := errors.New("input/output error")
	for _, kind := range []env.OpKind{env.OpRead, env.OpOpen, env.OpList} {
		for nth := 1; nth < 9; nth++ {
			disk := crashedDisk(t, 3, Config{})
			d := openDir(t, disk, DirOptions{})
			disk.OnOp(env.FailNth(kind, nth, failure))
			l, err := d.Open("a", 0, topicID("a"), Config{}, &fakeReplayer{})
			disk.OnOp(nil)
			if err != nil {
				if !errors.Is(err, failure) {
					t.Errorf("%s %d: %v", kind, nth, err)
				}
				if d.Err() != nil {
					continue // the sync of what was recovered needed the file
				}
				l = openLog(t, d, "a", Config{}, nil)
			}
			if l.EndOffset() != 3 {
				t.Errorf("%s %d: log ends at %d", kind, nth, l.EndOffset())
			}
		}
	}
}
