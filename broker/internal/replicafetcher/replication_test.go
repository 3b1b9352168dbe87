package replicafetcher

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/commitlog"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/broker/internal/producer"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/internal/env"
)

// batch is one record as a leader has stored it.
func batch(offset int64, epoch int32) []byte {
	b := record.NewBuilder(record.Options{BaseOffset: offset, LeaderEpoch: epoch})
	b.Append(1, nil, []byte("v"), nil)
	return b.Build()
}

// move is what the leader answers to a request for records.
type move struct {
	part    peer.CopyPart
	records []byte
	whole   []byte // instead, for the whole request
	slow    bool   // it takes 20 s, in pieces
	silent  bool   // it never comes
}

func refusal(err *kerr.Error) move {
	return move{part: peer.CopyPart{LeaderEpoch: 5, Code: err.Code, Records: -1}}
}

// brings is an answer with records for who asked for an offset.
func brings(asked int64, records []byte) move {
	m := move{part: peer.CopyPart{LeaderEpoch: 5, HighWatermark: 5, Records: len(records)}, records: records}
	m.part.At.End = asked
	return m
}

// leader is broker 2. It answers by a script, notes which records it is asked for, and waits when the script is over.
type leader struct {
	t     *testing.T
	began time.Time

	serving sync.WaitGroup

	mu    sync.Mutex
	moves []move
	asked []string
}

func (l *leader) listen(n env.Network) {
	at, err := n.Listen(l.t.Context(), "b:1")
	if err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { _ = at.Close() })
	go func() {
		for {
			c, err := at.Accept()
			if err != nil {
				return
			}
			l.serving.Go(func() { l.serve(c) })
		}
	}()
}

// requests reads until the connection ends.
func (l *leader) requests(c net.Conn) <-chan []byte {
	frames := make(chan []byte)
	l.serving.Go(func() {
		defer close(frames)
		for {
			var head [4]byte
			if _, err := io.ReadFull(c, head[:]); err != nil {
				return
			}
			frame := make([]byte, binary.BigEndian.Uint32(head[:]))
			if _, err := io.ReadFull(c, frame); err != nil {
				return
			}
			frames <- frame
		}
	})
	return frames
}

func (l *leader) serve(c net.Conn) {
	frames := l.requests(c)
	defer func() {
		_ = c.Close()
		for range frames { // what was not answered
		}
	}()
	for frame, ok := <-frames; ok; {
		if int16(binary.BigEndian.Uint16(frame)) == peer.KeyIntroduce {
			_, _ = c.Write(append([]byte{0, 0, 0, 4}, frame[4:8]...)) // any answer shows that it lives
			frame, ok = <-frames
			continue
		}
		var r peer.CopyRequest
		if err := r.Read(frame[10+binary.BigEndian.Uint16(frame[8:]):]); err != nil {
			l.t.Error(err)
			return
		}
		body, m := l.answer(&r)
		id := frame[4:8]
		switch {
		case m.silent:
			for range frames { // until the follower has enough
			}
			return
		case body != nil:
			frame = nil
		default:
			select {
			case frame, ok = <-frames:
			case <-time.After(time.Duration(r.MaxWait) * time.Millisecond):
				frame = nil
			}
			body = []byte{0, 0}
		}
		out := append(binary.BigEndian.AppendUint32(nil, uint32(4+len(body))), id...)
		out = append(out, body...)
		for piece := range slices.Chunk(out, len(out)/5+1) {
			if m.slow {
				time.Sleep(4 * time.Second)
			}
			if _, err := c.Write(piece); err != nil {
				return
			}
		}
		if frame == nil {
			frame, ok = <-frames
		}
	}
}

// answer is what the script has for the partitions whose records are wanted, or nil: the request waits.
func (l *leader) answer(r *peer.CopyRequest) (body []byte, last move) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, ask := range r.Parts {
		if !ask.Wants {
			continue
		}
		l.asked = append(l.asked, fmt.Sprintf("%v: %d behind %d of epoch %d", time.Since(l.began), ask.Index, ask.Tail.End, ask.Tail.Epoch))
		at := slices.IndexFunc(l.moves, func(m move) bool { return m.part.Index == ask.Index })
		if at < 0 {
			continue
		}
		last = l.moves[at]
		l.moves = slices.Delete(l.moves, at, at+1)
		if last.whole != nil {
			return last.whole, last
		}
		if body == nil {
			body = []byte{0, 0}
		}
		last.part.PartitionID = ask.PartitionID
		body = append(last.part.Append(body), last.records...)
	}
	return body, last
}

// lagging is broker 1 with partitions that follow broker 2 in epoch 5. Each has five records of epoch 3.
type lagging struct {
	*Followers
	disk       *env.MemFS
	net        env.Network
	partitions []*partition.Partition
	said       *strings.Builder
}

// follow runs a follower of a leader with a script for so long, and returns it with what the leader was asked.
func follow(t *testing.T, partitions int, d time.Duration, during func(f *lagging), script ...move) (*lagging, []string) {
	t.Helper()
	e := env.Real()
	f := &lagging{disk: env.NewMemFS(), said: new(strings.Builder)}
	f.net = env.NewMemNetwork()
	e.Net, e.FS = f.net, f.disk
	dir, err := commitlog.OpenDir(e, "/data", commitlog.DirOptions{NodeID: 1})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = dir.Run(ctx) }) // a broken disk is the test's
	client := peer.NewClient(e)
	f.Followers = New(Options{
		NodeID: 1, Clock: e.Clock, Logger: slog.New(slog.NewTextHandler(f.said, nil)), Peers: client,
		Address: func(int32) string { return "b:1" }, Epoch: func() int64 { return 7 },
		Level: func(int32) int16 { return peer.KnowsCheckpoint - 1 },
	})
	running.Go(func() { _ = f.Run(ctx) }) // returns nil
	for i := range int32(partitions) {
		producers := producer.New()
		log, err := dir.Open("t", i, [16]byte{1}, commitlog.Config{}, producers)
		if err != nil {
			t.Fatal(err)
		}
		for offset := range int64(5) {
			if err := log.AppendAsFollower(batch(offset, 3)); err != nil {
				t.Fatal(err)
			}
		}
		p := partition.New(partition.Options{Topic: "t", Index: i, TopicID: [16]byte{1}, NodeID: 1, Log: log, Producers: producers, Env: e})
		p.Follow(2, 5)
		f.partitions = append(f.partitions, p)
	}
	l := &leader{t: t, began: time.Now(), moves: script}
	l.listen(e.Net)
	if during != nil {
		during(f)
	}
	for _, p := range f.partitions {
		f.Follow(ctx, p, 2, 5)
	}
	time.Sleep(d)
	cancel()
	running.Wait()
	client.Close()
	l.serving.Wait()
	synctest.Wait()
	return f, l.asked
}

// TestAFollowerActsOnWhatItsLeaderSays: the leader answers, and the follower asks again in time, from the right place.
func TestAFollowerActsOnWhatItsLeaderSays(t *testing.T) {
	parts := move{part: peer.CopyPart{LeaderEpoch: 5, Parted: true, Records: -1}}
	parts.part.At.Epoch, parts.part.At.End = 3, 2
	later := brings(5, nil)
	later.part.LogStart = 9
	old := brings(5, batch(5, 4))
	old.part.LeaderEpoch = 4
	broken := batch(5, 5)
	broken[len(broken)-1]++
	cut := brings(5, batch(5, 5))
	cut.records = cut.records[:20]
	slow := brings(5, batch(5, 5))
	slow.slow = true
	crowd := move{whole: []byte{0, 0}} // to what was told while the first one was on its way
	for range 6 {
		no := refusal(kerr.UnknownLeaderEpoch)
		no.part.PartitionID = peer.PartitionID{Topic: [16]byte{1}}
		crowd.whole = no.part.Append(crowd.whole)
	}
	const first = "0s: 0 behind 5 of epoch 3"
	for name, c := range map[string]struct {
		script []move
		want   []string
	}{
		"here are records":             {[]move{brings(5, batch(5, 5))}, []string{"0s: 0 behind 6 of epoch 5"}},
		"I do not lead":                {[]move{refusal(kerr.NotLeaderForPartition)}, []string{"~10ms: 0 behind 5 of epoch 3"}},
		"your epoch is over":           {[]move{refusal(kerr.FencedLeaderEpoch)}, []string{"~10ms: 0 behind 5 of epoch 3"}},
		"that offset is out of range":  {[]move{refusal(kerr.OffsetOutOfRange)}, []string{"~10ms: 0 behind 5 of epoch 3"}},
		"no, again and again":          {slices.Repeat([]move{refusal(kerr.UnknownLeaderEpoch)}, 3), []string{"~10ms: 0 behind 5 of epoch 3", "~30ms: 0 behind 5 of epoch 3", "~70ms: 0 behind 5 of epoch 3"}},
		"no, many times at once":       {[]move{crowd}, []string{"~10ms: 0 behind 5 of epoch 3"}},
		"our logs part earlier":        {[]move{parts}, []string{"0s: 0 behind 2 of epoch 3"}},
		"mine begins later":            {[]move{later}, []string{"0s: 0 behind 9 of epoch -1"}},
		"records of an earlier leader": {[]move{old}, nil},
		"records from another place":   {[]move{brings(4, batch(4, 5))}, []string{"0s: 0 behind 5 of epoch 3"}},
		"a damaged batch":              {[]move{brings(5, broken)}, []string{"~10ms: 0 behind 5 of epoch 3"}},
		"your life is over":            {[]move{{whole: binary.BigEndian.AppendUint16(nil, uint16(kerr.StaleBrokerEpoch.Code))}}, []string{"50ms: 0 behind 5 of epoch 3"}},
		"half a sentence":              {[]move{cut}, []string{"50ms: 0 behind 5 of epoch 3"}},
		"nothing":                      {[]move{{silent: true}}, []string{"5.55s: 0 behind 5 of epoch 3"}},
		"records, slowly":              {[]move{slow}, []string{"20s: 0 behind 6 of epoch 5"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f, asked := follow(t, 1, 25*time.Second, nil, c.script...)
				if diff := diffWithJitter(append([]string{first}, c.want...), asked); diff != "" {
					t.Errorf("%s%s", diff, f.said)
				}
			})
		})
	}
}

// diffWithJitter compares lines that begin with a time. A wanted time that is marked with "~" may be off by 20%.
func diffWithJitter(want, got []string) string {
	got = slices.Clone(got)
	for i := range min(len(want), len(got)) {
		wantTime, _, _ := strings.Cut(want[i], ":")
		gotTime, request, _ := strings.Cut(got[i], ":")
		if nominal, ok := strings.CutPrefix(wantTime, "~"); ok {
			w, _ := time.ParseDuration(nominal)
			if g, _ := time.ParseDuration(gotTime); (g - w).Abs() <= w/5 {
				got[i] = wantTime + ":" + request
			}
		}
	}
	return cmp.Diff(want, got)
}

// TestABadPartitionHoldsUpNoOther: a batch of one is damaged at the leader, for good. People are told so, once.
func TestABadPartitionHoldsUpNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		broken := batch(5, 5)
		broken[len(broken)-1]++
		good := brings(5, batch(5, 5))
		good.part.Index = 1
		f, _ := follow(t, 2, 10*time.Second, nil, append(slices.Repeat([]move{brings(5, broken)}, 20), good)...)
		if a, b := f.partitions[0].EndOffset(), f.partitions[1].EndOffset(); a != 5 || b != 6 {
			t.Errorf("the logs end at %d and %d", a, b)
		}
		if n := strings.Count(f.said.String(), "cannot be copied"); n != 1 {
			t.Errorf("told %d times: %s", n, f.said)
		}
	})
}

// TestAFullDiskIsWaitedFor: the follower goes on when there is room.
func TestAFullDiskIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		script := slices.Repeat([]move{brings(5, batch(5, 5))}, 20)
		f, asked := follow(t, 1, 20*time.Second, func(f *lagging) {
			f.disk.OnOp(func(op env.Op) error {
				if op.Kind == env.OpWrite {
					return syscall.ENOSPC
				}
				return nil
			})
			time.AfterFunc(5*time.Second, func() { f.disk.OnOp(nil) })
		}, script...)
		if end := f.partitions[0].EndOffset(); end != 6 || len(asked) < 3 {
			t.Errorf("the log ends at %d: %s%s", end, strings.Join(asked, "\n"), f.said)
		}
	})
}

// TestALeaderIsLookedForWhenSomebodyAsks: its connection has not ended yet where it has died this instant.
func TestALeaderIsLookedForWhenSomebodyAsks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var before, after []int32
		var dead atomic.Bool
		follow(t, 1, 10*time.Second, func(f *lagging) {
			address := f.o.Address
			f.o.Address = func(node int32) string {
				if dead.Load() {
					return "nobody:1"
				}
				return address(node)
			}
			time.AfterFunc(1100*time.Millisecond, func() { before = f.Vanished(t.Context()) }) // between two answers
			time.AfterFunc(1200*time.Millisecond, func() {
				dead.Store(true)
				after = f.Vanished(t.Context())
				dead.Store(false)
			})
		})
		if len(before) > 0 || !slices.Equal(after, []int32{2}) {
			t.Errorf("vanished: %v before its death, %v after it", before, after)
		}
	})
}

// TestALookWaitsForADyingLeaderAlone: a killed process closes its sockets one by one, and its clients may be the first to notice.
func TestALookWaitsForADyingLeaderAlone(t *testing.T) {
	for name, c := range map[string]struct {
		closes time.Duration // after so long its port is closed; 0 for a leader that answers
		takes  time.Duration
		gone   []int32
	}{
		"it lives": {},
		"it dies":  {closes: 30 * time.Millisecond, takes: 30 * time.Millisecond, gone: []int32{2}},
		"it hangs": {closes: time.Second, takes: lastBreath},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var gone []int32
				var took time.Duration
				follow(t, 1, 10*time.Second, func(f *lagging) {
					var addr atomic.Pointer[string]
					addr.Store(new("b:1"))
					f.o.Address = func(int32) string { return *addr.Load() }
					time.AfterFunc(1100*time.Millisecond, func() { // between two answers
						if c.closes > 0 {
							silentAt(t, f.net, "b:2", c.closes)
							addr.Store(new("b:2"))
						}
						began := time.Now()
						gone = f.Vanished(t.Context())
						took = time.Since(began)
					})
				})
				if !slices.Equal(gone, c.gone) || took != c.takes {
					t.Errorf("vanished: %v after %v, want %v after %v", gone, took, c.gone, c.takes)
				}
			})
		})
	}
}

// silentAt takes one connection at an address, answers nothing, and ends it after a while.
func silentAt(t *testing.T, n env.Network, addr string, closes time.Duration) {
	t.Helper()
	at, err := n.Listen(t.Context(), addr)
	if err != nil {
		t.Error(err)
		return
	}
	go func() {
		defer at.Close()
		if c, err := at.Accept(); err == nil {
			time.AfterFunc(closes, func() { _ = c.Close() })
			_, _ = io.Copy(io.Discard, c) // until either side closes
		}
	}()
}

// TestALeaderThatIsGoneIsKnown before the metadata says so, and for a while only.
func TestALeaderThatIsGoneIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var soon, late []int32
		follow(t, 1, 25*time.Second, func(f *lagging) {
			f.o.Address = func(int32) string { return "nobody:1" }
			time.AfterFunc(time.Second, func() { soon = f.Vanished(t.Context()) })
			time.AfterFunc(20*time.Second, func() { late = f.Vanished(t.Context()) })
		})
		if !slices.Equal(soon, []int32{2}) || len(late) > 0 {
			t.Errorf("vanished: %v after a second, %v after 20", soon, late)
		}
	})
}

// TestAFollowerErasesNothingOnItsOwnVerdict: only the leader knows whether its log is whole, so that the follower's is dispensable.
func TestAFollowerErasesNothingOnItsOwnVerdict(t *testing.T) {
	watermark := move{part: peer.CopyPart{LeaderEpoch: 5, HighWatermark: 9, Purged: 9, Records: -1}}
	records := brings(5, batch(8, 5))
	records.part.Purged = 9
	for name, c := range map[string]struct {
		last  move
		end   int64
		saved bool
	}{"a watermark": {watermark, 5, false}, "records": {records, 0, true}} {
		synctest.Test(t, func(t *testing.T) {
			f, _ := follow(t, 1, time.Second, nil, brings(5, nil), c.last)
			files, err := f.disk.ReadDir("/data/t-0")
			saved := slices.ContainsFunc(files, func(e fs.DirEntry) bool { return strings.HasSuffix(e.Name(), "-stray") })
			if p := f.partitions[0]; err != nil || p.EndOffset() != c.end || saved != c.saved || p.PurgedOffset() != 0 {
				t.Errorf("after %s past a purge the log ends at %d, saved: %t, %v", name, p.EndOffset(), saved, err)
			}
		})
	}
}
