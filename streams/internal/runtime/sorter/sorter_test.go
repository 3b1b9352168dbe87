package sorter

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"sort"
	"strings"
	"testing"

	"github.com/weirstream/weir/streams/internal/host"
	"github.com/weirstream/weir/streams/internal/watermark"
	"github.com/weirstream/weir/streams/processor"
)

// disk makes files in memory.
type disk struct {
	open int
	err  error // of every read
	full bool
}

type file struct {
	d *disk
	b []byte
}

var errDisk = errors.New("disk failure")

func (d *disk) create() (File, error) {
	d.open++
	return &file{d: d}, nil
}

func (f *file) Close() error { f.d.open--; return nil }

func (f *file) ReadAt(p []byte, at int64) (int, error) {
	if f.d.err != nil {
		return 0, f.d.err
	}
	return bytes.NewReader(f.b).ReadAt(p, at)
}

func (f *file) WriteAt(p []byte, _ int64) (int, error) {
	if f.d.full {
		return 0, errDisk
	}
	f.b = append(f.b, p...)
	return len(p), nil
}

// interleave returns a partition that some writers have filled in turns, and the stamp of each record. A value names its writer.
func interleave(r *rand.Rand, n int) (log []processor.Message, times []Stamp) {
	clocks, sent, offset := []int64{-1, -1, -1}, make([]int64, 3), int64(0)
	for len(log) < n {
		w := r.IntN(len(clocks))
		for range 1 + r.IntN(20) {
			clocks[w], offset = clocks[w]+r.Int64N(3), offset+1+r.Int64N(2)
			m := processor.Message{Topic: "t", Partition: 2, Offset: offset, Key: fmt.Append(nil, r.IntN(30)), Value: []byte{byte(w)}, Timestamp: r.Int64N(99)}
			if r.IntN(4) == 0 {
				m.Key, m.Headers = nil, []processor.Header{{Key: "h", Value: []byte{}}, {Key: "null"}}
			}
			sent[w] += r.Int64N(200)
			at := Position{clocks[w], string(AppendIndex(nil, sent[w]))}
			log, times = append(log, m), append(times, Stamp{at, m.Timestamp + 1})
		}
	}
	return log, times
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestRecordsComeInOrderFromMemoryAndFiles(t *testing.T) {
	for seed := range uint64(50) {
		r, d := rand.New(rand.NewPCG(seed, 1)), &disk{}
		log, times := interleave(r, 300)
		s, order := New(Cursor{}, 200<<r.IntN(11), d.create), make([]int, len(log))
		for i := range log {
			order[i] = i
			must(t, s.Add(&log[i], times[i]))
		}
		slices.SortStableFunc(order, func(a, b int) int { return times[a].Compare(times[b].Position) })
		for _, key := range []string{"3", "17", "none"} {
			want := slices.IndexFunc(order, func(i int) bool { return string(log[i].Key) == key })
			if got, err := s.Oldest([]byte(key)); err != nil || (got == nil) != (want < 0) || got != nil && got.Offset != log[order[want]].Offset {
				t.Fatalf("seed %d: the oldest record of %s is %+v, %v", seed, key, got, err)
			}
		}
		for _, i := range order {
			if m, own, err := s.Pop(); err != nil || !reflect.DeepEqual(m, log[i]) || own != times[i] {
				t.Fatalf("seed %d: got %+v, %v, want %+v", seed, m, err, log[i])
			}
			if m, err := s.Oldest(log[i].Key); err != nil || m != nil && m.Offset == log[i].Offset {
				t.Fatalf("seed %d: the oldest record is %+v after it was returned; %v", seed, m, err)
			}
		}
		if s.Len() != 0 || d.open != 0 {
			t.Fatalf("seed %d: %d records and %d files are left", seed, s.Len(), d.open)
		}
	}
}

// Records are taken at any moment, so many come late. A restart continues from the position and the cursor.
func TestEachRecordIsReturnedOnceAcrossRestarts(t *testing.T) {
	for seed := range uint64(300) {
		r, d := rand.New(rand.NewPCG(seed, 2)), &disk{}
		log, times := interleave(r, 200)
		s, cursor, next, returned, last := New(Cursor{}, 4000, d.create), Cursor{}, 0, map[int64]int{}, map[byte]int64{}
		for next < len(log) || s.Len() > 0 {
			caughtUp := next == len(log) || log[next].Offset >= cursor.Limit()
			switch n := r.IntN(60); {
			case n == 0 && s.Len() > 0:
				position := s.First().Offset
				must(t, s.Close())
				s, next = New(cursor, 4000, d.create), slices.IndexFunc(log, func(m processor.Message) bool { return m.Offset >= position })
			case n < 5:
				s.Seal(int64(next))
			case n < 12 && caughtUp && (s.Len() == 0 || s.First().Offset >= cursor.Limit()):
				if s.Reset() {
					cursor = Cursor{}
				}
			case n < 30 && next < len(log):
				if !cursor.Covers(times[next].Position, log[next].Offset) {
					must(t, s.Add(&log[next], times[next]))
				}
				next++
			case s.Len() > 0 && caughtUp:
				m, _, err := s.Pop()
				if returned[m.Offset]++; err != nil || m.Offset <= last[m.Value[0]] {
					t.Fatalf("seed %d: offset %d follows %d of the same writer; %v", seed, m.Offset, last[m.Value[0]], err)
				}
				cursor, last[m.Value[0]] = s.Cursor(), m.Offset
			}
		}
		if len(returned) != len(log) || d.open != 0 {
			t.Fatalf("seed %d: %d of %d records, and %d open files", seed, len(returned), len(log), d.open)
		}
	}
}

// keyedLog returns records of few keys whose times go back and forth.
func keyedLog(r *rand.Rand, n int) (log []processor.Message) {
	for i := range int64(n) {
		log = append(log, processor.Message{Offset: i, Key: fmt.Append(nil, r.IntN(12)), Timestamp: i + r.Int64N(60)})
	}
	return log
}

// As of each time, the last returned change of a key is the last one in the log that is not later.
func TestOlderChangeMovesEarlierOnesOfItsKey(t *testing.T) {
	for seed := range uint64(100) {
		r, d := rand.New(rand.NewPCG(seed, 4)), &disk{}
		log, s, got := keyedLog(r, 200), New(Cursor{}, 200<<r.IntN(11), d.create), map[string]int64{}
		s.KeepKeyOrder()
		for i := range log {
			must(t, s.Add(&log[i], At(log[i].Timestamp)))
		}
		for now := range int64(260) {
			for s.Len() > 0 && s.Next().Time <= now {
				m, _, err := s.Pop()
				must(t, err)
				got[string(m.Key)] = m.Offset
			}
			want := map[string]int64{}
			for _, m := range log {
				if m.Timestamp <= now {
					want[string(m.Key)] = m.Offset
				}
			}
			if !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d: as of %d the offsets are %v, want %v", seed, now, got, want)
			}
		}
		if s.Len() != 0 || d.open != 0 || len(s.keys.newest) > 0 {
			t.Fatalf("seed %d: %d records, %d files and %d keys are left", seed, s.Len(), d.open, len(s.keys.newest))
		}
	}
}

// Between restarts, compaction may remove the changes that a later one has replaced. A late change that would overtake has to wait.
func TestKeysKeepTheirOrderAcrossRestartsAndCompaction(t *testing.T) {
	for seed := range uint64(150) {
		r, d := rand.New(rand.NewPCG(seed, 5)), &disk{}
		log, cursor, next, last, returned := keyedLog(r, 150), Cursor{}, 0, map[string]int64{}, map[int64]bool{}
		s := New(cursor, 4000, d.create)
		for s.KeepKeyOrder(); next < len(log) || s.Len() > 0; s.KeepKeyOrder() {
			caughtUp := next == len(log) || log[next].Offset >= cursor.Limit()
			if caughtUp {
				must(t, s.Move())
			}
			switch n := r.IntN(60); {
			case n < 2 && s.Len() > 0:
				position, cleaned := s.First().Offset, r.Int64N(200)*int64(seed%2)
				must(t, s.Close())
				log = slices.DeleteFunc(slices.Clone(log), func(m processor.Message) bool {
					return slices.ContainsFunc(log, func(later processor.Message) bool {
						return later.Offset > m.Offset && later.Offset < cleaned && bytes.Equal(later.Key, m.Key)
					})
				})
				s, next = New(cursor, 4000, d.create), sort.Search(len(log), func(i int) bool { return log[i].Offset >= position })
			case n < 6:
				s.Seal(int64(next))
			case n < 45 && next < len(log):
				m := &log[next]
				if caughtUp && s.HasPassed(m.Timestamp) && s.Overtakes(m.Key, m.Timestamp) {
					continue
				}
				if next++; cursor.Covers(Position{Time: m.Timestamp}, m.Offset) {
					s.Skip(m, m.Timestamp)
				} else {
					must(t, s.Add(m, At(m.Timestamp)))
				}
			case s.Len() > 0 && caughtUp:
				m, _, err := s.Pop()
				if before, ok := last[string(m.Key)]; err != nil || ok && m.Offset <= before {
					t.Fatalf("seed %d: offset %d follows %d of the same key; %v", seed, m.Offset, before, err)
				}
				cursor, last[string(m.Key)], returned[m.Offset] = s.Cursor(), m.Offset, true
			}
		}
		if i := slices.IndexFunc(log, func(m processor.Message) bool { return !returned[m.Offset] }); i >= 0 || d.open != 0 {
			t.Fatalf("seed %d: record %d was not returned, or %d files are open", seed, i, d.open)
		}
	}
}

func TestMoveReturnsDiskErrors(t *testing.T) {
	d := &disk{}
	s, row := New(Cursor{}, chunk, d.create), &processor.Message{Key: []byte("k"), Value: make([]byte, chunk)}
	s.KeepKeyOrder()
	must(t, s.Add(row, At(9)))
	must(t, s.Add(&processor.Message{Offset: 1, Key: row.Key}, At(1)))
	d.full = true
	if _, _, err := s.Pop(); !errors.Is(errors.Join(err, s.Close()), errDisk) || d.open != 0 {
		t.Errorf("got %v with %d open files", err, d.open)
	}
}

func TestSorterWithFilesIsLarge(t *testing.T) {
	log, times := interleave(rand.New(rand.NewPCG(1, 3)), 100)
	inMemory, spilled := New(Cursor{}, 1<<20, nil), New(Cursor{}, 1000, new(disk).create)
	for i := range log {
		must(t, errors.Join(inMemory.Add(&log[i], times[i]), spilled.Add(&log[i], times[i])))
	}
	if inMemory.Large() || !spilled.Large() {
		t.Errorf("in memory: %t, with files: %t", inMemory.Large(), spilled.Large())
	}
}

func TestDiskErrorsAreReturned(t *testing.T) {
	big := &processor.Message{Value: make([]byte, chunk)}
	for name, create := range map[string]func() (File, error){
		"create": func() (File, error) { return nil, errDisk }, "write": (&disk{full: true}).create, "read": (&disk{err: errDisk}).create,
	} {
		if err := New(Cursor{}, 1, create).Add(big, At(1)); !errors.Is(err, errDisk) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	d := &disk{}
	s := New(Cursor{}, chunk+1000, d.create)
	must(t, errors.Join(s.Add(big, At(1)), s.Add(big, At(2))))
	d.err = errDisk
	_, oldest := s.Oldest(nil)
	if _, _, err := s.Pop(); !errors.Is(err, errDisk) || !errors.Is(oldest, errDisk) {
		t.Errorf("got %v and %v", err, oldest)
	}
	record := appendRecord(nil, Position{1, "origin"}, &entry{Message: processor.Message{Key: []byte("key")}})
	for n := 4; n < len(record); n++ {
		if _, err := decodeRecord(record[4:n], new(entry)); err == nil {
			t.Errorf("the first %d bytes of a record were read", n)
		}
	}
}

func TestStampTravelsInAHeader(t *testing.T) {
	own := []processor.Header{{Key: "h"}}
	for _, want := range []Stamp{{Position{-1, ""}, 0}, {Position{5, "\x00a"}, 5}, {Position{9, "b"}, 7}} {
		o := host.Outgoing{Timestamp: 5, Headers: own, OrderTime: want.OrderTime}
		new(Stamper).Stamp(&o, want.Time, []byte(want.Origin))
		m := processor.Message{Timestamp: 5, Headers: o.Headers}
		if got := TakeStamp(&m); got != want || !reflect.DeepEqual(m.Headers, own) {
			t.Errorf("got %+v and %+v, want %+v", got, m, want)
		}
	}
	format5 := processor.Message{Timestamp: 5, Headers: []processor.Header{{Key: "__streams.time", Value: []byte{18}}}}
	if got, plain := TakeStamp(&format5), TakeStamp(&processor.Message{Timestamp: 5}); got != At(9) || plain != At(5) {
		t.Errorf("got %+v and %+v", got, plain)
	}
}

func TestOriginsAreInTheOrderOfTheirParts(t *testing.T) {
	source := func(c Class, topic string, partition int32, offset int64) string {
		return string(AppendIndex([]byte(SourceOrigin(c, topic, partition)), offset))
	}
	due := func(rank int, start int64, key string) string {
		return string(AppendDueOrigin(nil, &host.DueResult{Place: watermark.Place{Rank: rank}, Start: start, Key: []byte(key)}))
	}
	origins := []string{
		source(Rows, "z", 9, 9), source(Records, "a", 0, 0), source(Records, "a", 0, 255), source(Records, "a", 0, 256), source(Records, "a", 1, 0),
		source(Records, "a", 256, 0), source(Records, "a-b", 0, 0), due(0, 9, "z"), due(1, 0, ""), due(1, 0, "a"), due(1, 0, "a\x00"), due(1, 0, "a\x01"),
		due(1, 256, "a"), due(2, 0, strings.Repeat("a", 9999)),
	}
	for i := 1; i < len(origins); i++ {
		if caused := string(AppendIndex([]byte(origins[i-1]), 1<<40)); caused >= origins[i] || len(origins[i]) > 300 {
			t.Errorf("%q is not before %.40q", caused, origins[i])
		}
	}
}
