package data

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/compress"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/record"
	"github.com/weirstream/weir/broker/internal/wire"
	"github.com/weirstream/weir/internal/env"
)

// firstFetched returns the first partition of a Fetch response.
func firstFetched(resp *kmsg.FetchResponse) kmsg.FetchResponseTopicPartition {
	return resp.Topics[0].Partitions[0]
}

// mustProduce appends batches to a topic by id and fails the test on an error.
func (h *harness) mustProduce(id [16]byte, index int32, batches ...[]byte) {
	h.Helper()
	for _, b := range batches {
		if p := firstProduced(roundTrip[*kmsg.ProduceResponse](h, produceTo(13, 1, "", id, index, b))); p.ErrorCode != 0 {
			h.Fatalf("%+v", p)
		}
	}
}

func TestFetchReturnsWhatWasProducedInEveryVersion(t *testing.T) {
	withHarness(t, func(h *harness) {
		id := h.topic("t", 2)
		first, second := batch(3, 10), batch(2, 100_000) // one is buffered, the other spliced from its file
		h.mustProduce(id, 0, first, second)
		h.mustProduce(id, 1, batch(1, 5))
		for version := int16(4); version <= 18; version++ {
			for _, isolation := range []int8{0, 1} {
				req := fetchFrom(version, "t", id, 0, 0, 1)
				req.IsolationLevel = isolation
				got := roundTrip[*kmsg.FetchResponse](h, req)
				p := firstFetched(got)
				if p.ErrorCode != 0 || p.HighWatermark != 5 || p.LastStableOffset != 5 || len(p.RecordBatches) != len(first)+len(second) {
					h.Fatalf("version %d: code %d, high watermark %d, %d bytes", version, p.ErrorCode, p.HighWatermark, len(p.RecordBatches))
				}
				b, rest, _ := record.Split(p.RecordBatches)
				if b.BaseOffset() != 0 || b.LeaderEpoch() != 3 || b.Check() != nil || record.Batch(rest).BaseOffset() != 3 ||
					record.Batch(rest).Check() != nil {
					h.Fatalf("version %d: the batches differ from what was produced", version)
				}
				if len(got.Topics[0].Partitions) != 2 || got.Topics[0].Partitions[1].HighWatermark != 1 {
					h.Fatalf("version %d: %+v", version, got.Topics[0].Partitions[1])
				}
			}
		}
	})
}

func TestFetchErrorsArePerPartition(t *testing.T) {
	withHarness(t, func(h *harness) {
		id := h.topic("t", 1)
		h.mustProduce(id, 0, batch(3, 10))
		fenced, ahead := fetchFrom(12, "t", id, 0, 0), fetchFrom(12, "t", id, 0, 0)
		fenced.Topics[0].Partitions[0].CurrentLeaderEpoch = 2
		ahead.Topics[0].Partitions[0].CurrentLeaderEpoch = 9
		for name, c := range map[string]struct {
			req   *kmsg.FetchRequest
			want  *kerr.Error
			after time.Duration
		}{
			"unknown topic":     {req: fetchFrom(12, "none", id, 0, 0), want: kerr.UnknownTopicOrPartition},
			"unknown id":        {req: fetchFrom(13, "", [16]byte{99}, 0, 0), want: kerr.UnknownTopicID},
			"unknown partition": {req: fetchFrom(12, "t", id, 0, 7), want: kerr.UnknownTopicOrPartition},
			"beyond the end":    {req: fetchFrom(12, "t", id, 4, 0), want: kerr.OffsetOutOfRange},
			"before the start":  {req: fetchFrom(12, "t", id, -1, 0), want: kerr.OffsetOutOfRange},
			"old epoch":         {req: fenced, want: kerr.FencedLeaderEpoch},
			"new epoch":         {req: ahead, want: kerr.UnknownLeaderEpoch, after: time.Minute}, // waits for this broker to learn the epoch
		} {
			c.req.MaxWaitMillis = 60_000
			start := time.Now()
			p := firstFetched(roundTrip[*kmsg.FetchResponse](h, c.req))
			if p.ErrorCode != c.want.Code || p.HighWatermark != -1 || len(p.RecordBatches) != 0 || time.Since(start) != c.after {
				h.Errorf("%s: %+v after %v, want %v after %v", name, p, time.Since(start), c.want, c.after)
			}
		}
		replica := fetchFrom(12, "t", id, 0, 0)
		replica.ReplicaID = 1
		if got := roundTrip[*kmsg.FetchResponse](h, replica); got.ErrorCode != kerr.ClusterAuthorizationFailed.Code {
			h.Errorf("replica id from a client: %+v", got)
		}
		tagged := fetchFrom(15, "t", id, 0, 0)
		tagged.ReplicaState.ID = 1
		if got := roundTrip[*kmsg.FetchResponse](h, tagged); got.ErrorCode != kerr.ClusterAuthorizationFailed.Code {
			h.Errorf("replica id from a client, in a tag: %+v", got)
		}
	})
}

func TestFetchRespectsByteLimits(t *testing.T) {
	withHarness(t, func(h *harness) {
		id := h.topic("t", 3)
		one := batch(1, 1000)
		for i := range int32(3) {
			h.mustProduce(id, i, batch(1, 1000), batch(1, 1000), batch(1, 1000))
		}
		sizes := func(req *kmsg.FetchRequest) (n []int) {
			for _, p := range roundTrip[*kmsg.FetchResponse](h, req).Topics[0].Partitions {
				n = append(n, len(p.RecordBatches)/len(one))
			}
			return n
		}
		tiny := fetchFrom(12, "t", id, 0, 0, 1, 2)
		tiny.MaxBytes = 1
		if got := sizes(tiny); got[0] != 1 || got[1] != 0 || got[2] != 0 {
			h.Errorf("1 byte: %v batches", got)
		}
		total := fetchFrom(12, "t", id, 0, 0, 1, 2)
		total.MaxBytes = int32(4 * len(one))
		if got := sizes(total); got[0] != 3 || got[1] != 1 || got[2] != 0 {
			h.Errorf("limit of four batches: %v batches", got)
		}
		each := fetchFrom(12, "t", id, 0, 0, 1, 2)
		for i := range each.Topics[0].Partitions {
			each.Topics[0].Partitions[i].PartitionMaxBytes = int32(2 * len(one))
		}
		if got := sizes(each); got[0] != 2 || got[1] != 2 || got[2] != 2 {
			h.Errorf("limit of two batches per partition: %v batches", got)
		}
		end := fetchFrom(12, "t", id, 3, 0)
		if got := sizes(end); got[0] != 0 {
			h.Errorf("at the end: %v batches", got)
		}
	})
}

// Since 4.0, Kafka returns zstd batches to any Fetch version: some consumers with zstd support use versions below 10 (KAFKA-18269).
func TestOldClientsGetZstd(t *testing.T) {
	withHarness(t, func(h *harness) {
		id := h.topic("t", 1)
		packed := batch(10, 100, record.Options{Codec: compress.Zstd})
		h.mustProduce(id, 0, packed)
		for version := int16(4); version < 12; version++ {
			p := firstFetched(roundTrip[*kmsg.FetchResponse](h, fetchFrom(version, "t", id, 0, 0)))
			if p.ErrorCode != 0 || len(p.RecordBatches) != len(packed) {
				h.Errorf("version %d: code %d, %d bytes", version, p.ErrorCode, len(p.RecordBatches))
			}
		}
	})
}

func TestAFetchWaitsForData(t *testing.T) {
	withHarness(t, func(h *harness) {
		id := h.topic("t", 2)
		wait := fetchFrom(13, "t", id, 0, 0, 1)
		wait.MaxWaitMillis = 500
		start := time.Now()
		if p := firstFetched(roundTrip[*kmsg.FetchResponse](h, wait)); p.ErrorCode != 0 || time.Since(start) != 500*time.Millisecond {
			h.Errorf("without data: %+v after %v", p, time.Since(start))
		}
		wait.MaxWaitMillis = 60_000
		c := h.start(wait)
		synctest.Wait()
		if c.done() {
			h.Fatal("responded without data")
		}
		h.mustProduce(id, 1, batch(1, 10))
		got := awaitResponse[*kmsg.FetchResponse](h, c)
		if n := len(got.Topics[0].Partitions[1].RecordBatches); n == 0 {
			h.Errorf("woken without data: %+v", got)
		}
		more := fetchFrom(13, "t", id, 0, 0, 1)
		more.MaxWaitMillis, more.MinBytes = 60_000, 3000
		c = h.start(more)
		for i := range int32(4) {
			synctest.Wait()
			if c.done() != (i == 3) {
				h.Fatalf("after %d batches of 1000: done %v", i, c.done())
			}
			h.mustProduce(id, i%2, batch(1, 1000))
		}
		awaitResponse[*kmsg.FetchResponse](h, c)
	})
}

func TestDelayedFetchFailsWhenTopicIsDeleted(t *testing.T) {
	withHarness(t, func(h *harness) {
		for version, want := range map[int16]*kerr.Error{12: kerr.UnknownTopicOrPartition, 13: kerr.UnknownTopicID} {
			id := h.topic("t", 1)
			wait := fetchFrom(version, "t", id, 0, 0)
			wait.MaxWaitMillis = 60_000
			c := h.start(wait)
			synctest.Wait()
			h.remove("t", id)
			if p := firstFetched(awaitResponse[*kmsg.FetchResponse](h, c)); p.ErrorCode != want.Code {
				h.Errorf("version %d: %+v", version, p)
			}
			if err := h.dir.Delete("t", 0); err != nil {
				h.Fatal(err)
			}
		}
	})
}

func TestForcedCompletionIsImmediateAndIdempotent(t *testing.T) {
	withHarness(t, func(h *harness) {
		id := h.topic("t", 1)
		wait := fetchFrom(13, "t", id, 0, 0)
		wait.MaxWaitMillis = 60_000
		c := h.start(wait)
		start := time.Now()
		c.resp.(route.LongPoll).ForceComplete()
		c.resp.(route.LongPoll).ForceComplete()
		if p := firstFetched(awaitResponse[*kmsg.FetchResponse](h, c)); p.ErrorCode != 0 || time.Since(start) > 0 {
			h.Errorf("%+v after %v", p, time.Since(start))
		}
		immediate := h.start(fetchFrom(13, "t", id, 0, 0))
		immediate.resp.(route.LongPoll).ForceComplete()
		awaitResponse[*kmsg.FetchResponse](h, immediate)
	})
}

func TestIncrementalFetchReturnsOnlyChanges(t *testing.T) {
	withHarness(t, func(h *harness) {
		id := h.topic("t", 3)
		full := fetchFrom(13, "t", id, 0, 0, 1, 2)
		full.SessionEpoch = 0
		got := roundTrip[*kmsg.FetchResponse](h, full)
		session := got.SessionID
		if session == 0 || len(got.Topics[0].Partitions) != 3 {
			h.Fatalf("%+v", got)
		}
		next := func(epoch int32, change func(*kmsg.FetchRequest)) *kmsg.FetchResponse {
			req := fetchFrom(13, "t", id, 0)
			req.Topics, req.SessionID, req.SessionEpoch = nil, session, epoch
			if change != nil {
				change(req)
			}
			return roundTrip[*kmsg.FetchResponse](h, req)
		}
		if got = next(1, nil); len(got.Topics) != 0 || got.SessionID != session {
			h.Errorf("nothing changed: %+v", got)
		}
		h.mustProduce(id, 1, batch(1, 10))
		if got = next(2, nil); len(got.Topics) != 1 || len(got.Topics[0].Partitions) != 1 || got.Topics[0].Partitions[0].Partition != 1 {
			h.Errorf("one partition changed: %+v", got)
		}
		if got = next(2, nil); got.ErrorCode != kerr.InvalidFetchSessionEpoch.Code {
			h.Errorf("a repeated epoch: %+v", got)
		}
		session++
		if got = next(3, nil); got.ErrorCode != kerr.FetchSessionIDNotFound.Code {
			h.Errorf("another session: %+v", got)
		}
		session--
		if got = next(3, func(req *kmsg.FetchRequest) {
			forget := kmsg.NewFetchRequestForgottenTopic()
			forget.TopicID, forget.Partitions = id, []int32{1, 2}
			req.ForgottenTopics = append(req.ForgottenTopics, forget)
		}); len(got.Topics) != 0 || got.SessionID != session {
			h.Errorf("after forgetting: %+v", got)
		}
	})
}

func TestLargeRangesGoFromTheFileToTheSocket(t *testing.T) {
	h := newHarness(t, env.RealFS(), t.TempDir())
	id := h.topic("t", 2)
	large, small := batch(20, 100_000), batch(2, 10)
	h.mustProduce(id, 0, small, large, small)
	h.mustProduce(id, 1, large)
	l, err := env.RealNetwork().Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	got := make(chan []byte, 1)
	go func() {
		conn, err := l.Accept()
		if err != nil {
			got <- nil
			return
		}
		all, _ := io.ReadAll(conn)
		_ = conn.Close()
		got <- all
	}()
	conn, err := env.RealNetwork().Dial(t.Context(), l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	h.start(fetchFrom(12, "t", id, 0, 0, 1)).writeTo(conn)
	_ = conn.Close()
	var resp kmsg.FetchResponse
	resp.Version = 12
	if err := resp.ReadFrom((<-got)[8:]); err != nil {
		t.Fatal(err)
	}
	parts := resp.Topics[0].Partitions
	if !bytes.HasSuffix(parts[0].RecordBatches, small[21:]) || len(parts[0].RecordBatches) != 2*len(small)+len(large) ||
		record.Batch(parts[1].RecordBatches).Check() != nil || len(parts[1].RecordBatches) != len(large) {
		t.Errorf("%d and %d bytes", len(parts[0].RecordBatches), len(parts[1].RecordBatches))
	}
}

func TestTruncatedFetchIsRejected(t *testing.T) {
	for version := int16(4); version <= 18; version++ {
		body := fetchFrom(version, "t", [16]byte{1}, 5, 0, 1, 2).AppendTo(nil)
		for cut := range body {
			var req fetchRequest
			if err := req.read(version, body[:cut], metadata.Empty()); !errors.Is(err, wire.ErrMalformed) {
				t.Fatalf("version %d: %d of %d bytes: %v", version, cut, len(body), err)
			}
		}
	}
}

// An oversized request is rejected as soon as it reaches the limit, not after it has been fully decoded.
func TestRequestsWithTooManyPartitionsAreRejected(t *testing.T) {
	many, forget := fetchFrom(7, "t", [16]byte{}, 0), fetchFrom(7, "t", [16]byte{}, 0)
	for i := range int32(3 * maxPartitions) {
		many.Topics[0].Partitions = append(many.Topics[0].Partitions, kmsg.FetchRequestTopicPartition{Partition: i})
	}
	forget.ForgottenTopics = []kmsg.FetchRequestForgottenTopic{{Topic: "t", Partitions: make([]int32, 3*maxPartitions)}}
	produce := produceTo(9, 1, "t", [16]byte{}, 0, nil)
	produce.Topics[0].Partitions = make([]kmsg.ProduceRequestTopicPartition, 3*maxPartitions)
	for name, read := range map[string]func() (kept int, err error){
		"fetched": func() (int, error) {
			var req fetchRequest
			err := req.read(7, many.AppendTo(nil), metadata.Empty())
			return len(req.session.Fetch), err
		},
		"forgotten": func() (int, error) {
			var req fetchRequest
			err := req.read(7, forget.AppendTo(nil), metadata.Empty())
			return len(req.session.Forget), err
		},
		"produced to": func() (int, error) {
			pr := newProduce(9)
			err := pr.read(produce.AppendTo(nil))
			return len(pr.parts), err
		},
	} {
		if kept, err := read(); err == nil || !strings.Contains(err.Error(), "too many partitions") || kept > maxPartitions+1 {
			t.Errorf("%s: %d partitions are kept, %v", name, kept, err)
		}
	}
}

func newProduce(version int16) *produce { return &produce{version: version, image: metadata.Empty()} }

func FuzzFetch(f *testing.F) {
	for _, version := range []int16{4, 11, 12, 18} {
		f.Add(version, fetchFrom(version, "t", [16]byte{1}, 5, 0, 1).AppendTo(nil))
	}
	f.Fuzz(func(t *testing.T, version int16, body []byte) {
		if version < 4 || version > 18 {
			return
		}
		var q fetchRequest
		err := q.read(version, body, metadata.Empty())
		req := kmsg.NewPtrFetchRequest()
		req.Version = version
		if err != nil || req.ReadFrom(body) != nil {
			return
		}
		got, want := map[int32]bool{}, map[int32]bool{} // a duplicate partition is read once
		for _, p := range q.session.Fetch {
			got[p.Index] = true
		}
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				want[p.Partition] = true
			}
		}
		if !maps.Equal(got, want) {
			t.Errorf("read partitions %v, kmsg %v", got, want)
		}
	})
}

// discard is a connection that discards all writes.
type discard struct{ net.Conn }

func (discard) Write(p []byte) (int, error)      { return len(p), nil }
func (discard) SetWriteDeadline(time.Time) error { return nil }

func BenchmarkFetch(b *testing.B) {
	for name, size := range map[string]int{"gathered": 100, "spliced": 5000} {
		b.Run(name, func(b *testing.B) {
			h := newHarness(b, env.RealFS(), b.TempDir())
			id := h.topic("t", 4)
			for i := range int32(4) {
				h.mustProduce(id, i, batch(50, size))
			}
			body := fetchFrom(13, "t", id, 0, 0, 1, 2, 3).AppendTo(nil)
			w := wire.NewWriter(discard{}, h.env.Clock, new(wire.Buffers), time.Minute)
			s := &route.Session{Listener: "PLAINTEXT"}
			var out wire.Out
			b.SetBytes(int64(4 * 50 * size))
			b.ReportAllocs()
			for b.Loop() {
				resp, _, err := h.table[1].Start(b.Context(), s, 13, body)
				if err != nil {
					b.Fatal(err)
				}
				if err := errors.Join(resp.Respond(&out), w.Write(&out)); err != nil {
					b.Fatal(err)
				}
				out.Reset()
			}
		})
	}
}
