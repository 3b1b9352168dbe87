package data

import (
	"bytes"
	"encoding/binary"
	"errors"
	"runtime/debug"
	"slices"
	"testing"
	"time"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// readySignal receives a value when a response is ready.
type readySignal chan struct{}

// Ready implements route.Waiter.
func (s readySignal) Ready() { s <- struct{}{} }

// Apart from its frame, a request allocates nothing, whether its response is immediate or delayed.
func TestProduceAndFetchAllocateNothing(t *testing.T) {
	h := newHarness(t, env.RealFS(), t.TempDir())
	id := h.topic("t", 4)
	for i := range int32(4) {
		h.mustProduce(id, i, batch(50, 100))
	}
	session := fetchFrom(13, "t", id, 0, 0, 1, 2, 3)
	session.SessionEpoch = 0
	fullFetch := session.AppendTo(nil)
	w := wire.NewWriter(discard{}, h.env.Clock, new(wire.Buffers), time.Minute)
	s := &route.Session{Listener: "PLAINTEXT"}
	var out wire.Out
	write := func(resp route.Response) {
		if err := errors.Join(resp.Respond(&out), w.Write(&out)); err != nil {
			t.Fatal(err)
		}
		out.Reset()
	}
	handle := func(key, version int16, body []byte) {
		resp, pending, err := h.table[key].Start(t.Context(), s, version, body)
		if err != nil || pending != nil {
			t.Fatalf("%v, pending %v", err, pending != nil)
		}
		write(resp)
	}
	handle(1, 13, fullFetch)
	session.SessionID = h.ids
	session.Topics = nil
	requests := map[string]func(){}
	for name, c := range map[string]struct {
		key, version int16
		body         []byte
	}{
		"produce by name":         {0, 7, produceTo(7, 1, "t", id, 0, batch(100, 100)).AppendTo(nil)},
		"produce by id, acks=all": {0, 13, produceTo(13, -1, "t", id, 1, batch(100, 100)).AppendTo(nil)},
		"fetch by name":           {1, 11, fetchFrom(11, "t", id, 0, 0, 1, 2, 3).AppendTo(nil)},
		"fetch by id":             {1, 13, fetchFrom(13, "t", id, 0, 0, 1, 2, 3).AppendTo(nil)},
	} {
		scratch := make([]byte, len(c.body))
		requests[name] = func() {
			copy(scratch, c.body) // batches are stamped in place
			handle(c.key, c.version, scratch)
		}
	}
	epoch, next := uint32(0), session.AppendTo(nil)
	requests["fetch in a session"] = func() {
		const at = 4 + 4 + 4 + 4 + 1 + 4 // position of the session epoch
		epoch++
		binary.BigEndian.PutUint32(next[at:], epoch)
		handle(1, 13, next)
	}
	ready := make(readySignal, 1)
	wait := func(maxWait int32, index int32, wake func(resp route.Response)) func() {
		const placeholder = 0x1122334455667788
		req := fetchFrom(13, "t", id, placeholder, index, 3)
		req.MaxWaitMillis = maxWait
		req.Topics[0].Partitions[1].FetchOffset = 50 // the log end offset
		body := req.AppendTo(nil)
		offset := body[bytes.Index(body, binary.BigEndian.AppendUint64(nil, placeholder)):]
		p, _ := h.Partition("t", index)
		return func() {
			binary.BigEndian.PutUint64(offset, uint64(p.HighWatermark()))
			resp, pending, err := h.table[1].Start(t.Context(), s, 13, body)
			if err != nil || pending == nil {
				t.Fatalf("fetch was not delayed: %v", err)
			}
			pending.Wait(ready)
			wake(resp)
			<-ready
			write(resp)
		}
	}
	more := produceTo(13, 1, "t", id, 2, batch(1, 100)).AppendTo(nil)
	scratch := make([]byte, len(more))
	requests["fetch that waits for data"] = wait(60_000, 2, func(route.Response) {
		copy(scratch, more)
		handle(0, 13, scratch)
	})
	requests["fetch that times out"] = wait(1, 2, func(route.Response) {})
	requests["fetch that is completed early"] = wait(60_000, 2, func(resp route.Response) {
		if p, ok := resp.(route.LongPoll); ok {
			p.ForceComplete()
		}
	})
	for name, request := range requests {
		for range testkit.Size(10, 100) {
			request()
		}
		if raceDetector() { // with -race, sync.Pool drops items at random
			continue
		}
		if n := testing.AllocsPerRun(testkit.Size(40, 500), request); n >= 1 {
			t.Errorf("%s: %v allocations", name, n)
		}
	}
}

// raceDetector reports whether this test was built with -race.
func raceDetector() bool {
	info, _ := debug.ReadBuildInfo()
	return info != nil && slices.ContainsFunc(info.Settings, func(s debug.BuildSetting) bool { return s.Key == "-race" && s.Value == "true" })
}
