package peer_test

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/isr"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/internal/env"
)

// fakeBroker starts a broker at "b:1" that responds with the given function. A nil response closes the connection.
func fakeBroker(t *testing.T, n *env.MemNetwork, response func(key int16) []byte) {
	t.Helper()
	l, err := n.Listen(t.Context(), "b:1")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go serve(c, response)
		}
	}()
}

func serve(c net.Conn, response func(key int16) []byte) {
	defer c.Close()
	for {
		var size [4]byte
		if _, err := io.ReadFull(c, size[:]); err != nil {
			return
		}
		frame := make([]byte, binary.BigEndian.Uint32(size[:]))
		if _, err := io.ReadFull(c, frame); err != nil {
			return
		}
		body := response(int16(binary.BigEndian.Uint16(frame)))
		if body == nil {
			return
		}
		out := binary.BigEndian.AppendUint32(nil, uint32(4+len(body)))
		if _, err := c.Write(append(append(out, frame[4:8]...), body...)); err != nil {
			return
		}
	}
}

func TestCallErrors(t *testing.T) {
	success := peer.AppendResponse(nil, peer.HeartbeatResponse{Index: 7}, nil)
	for name, c := range map[string]struct {
		response    func(int16) []byte
		noListener  bool
		want        error
		unreachable bool
		gone        bool
	}{
		"success":           {response: func(int16) []byte { return success }},
		"refused":           {response: func(int16) []byte { return peer.AppendResponse(nil, nil, kerr.NotController) }, want: kerr.NotController},
		"no listener":       {noListener: true, unreachable: true, gone: true},
		"connection closed": {response: func(int16) []byte { return nil }, gone: true},
		"slow broker":       {response: func(int16) []byte { time.Sleep(time.Minute); return success }, want: context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := env.NewMemNetwork()
				if !c.noListener {
					fakeBroker(t, n, c.response)
				}
				e := env.Real()
				e.Net = n
				client := peer.NewClient(e, peer.Options{})
				defer client.Close()
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				var got peer.HeartbeatResponse
				err := client.Call(ctx, "b:1", peer.KeyHeartbeat, peer.Heartbeat{Node: 1}, &got)
				if c.want != nil && !errors.Is(err, c.want) || errors.Is(err, peer.ErrUnreachable) != c.unreachable || peer.IsGone(err) != c.gone {
					t.Errorf("%v: unreached %v, gone %v", err, errors.Is(err, peer.ErrUnreachable), peer.IsGone(err))
				}
				if fine := c.want == nil && !c.gone; fine != (err == nil) || fine && got.Index != 7 {
					t.Errorf("%+v, %v", got, err)
				}
				time.Sleep(2 * time.Minute) // let the slow handler finish
			})
		})
	}
}

// TestConnectionsAreReused also checks that closed connections are not.
func TestConnectionsAreReused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := env.NewMemNetwork()
		fakeBroker(t, n, func(int16) []byte { return peer.AppendResponse(nil, peer.HeartbeatResponse{}, nil) })
		e := env.Real()
		dials := 0
		e.Net = countingNetwork{n, &dials}
		client := peer.NewClient(e, peer.Options{})
		defer client.Close()
		call := func() {
			t.Helper()
			if err := client.Call(t.Context(), "b:1", peer.KeyHeartbeat, peer.Heartbeat{}, new(peer.HeartbeatResponse)); err != nil {
				t.Fatal(err)
			}
		}
		call()
		call()
		if dials != 1 {
			t.Errorf("%d connections for two requests", dials)
		}
		n.ResetAll()
		synctest.Wait()
		call()
		if dials != 2 {
			t.Errorf("%d connections, want a second after the first has broken", dials)
		}
	})
}

type countingNetwork struct {
	env.Network
	dials *int
}

func (c countingNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	*c.dials++
	return c.Network.Dial(ctx, addr)
}

func TestReplicaFetchRoundTrip(t *testing.T) {
	id := peer.PartitionID{Topic: [16]byte{1, 2}, Index: 3}
	want := peer.ReplicaFetchRequest{Node: 1, Epoch: 1 << 40, MaxWait: 500, MaxBytes: 1 << 20, Partitions: []peer.ReplicaFetchPartition{
		{PartitionID: id, LeaderEpoch: 4, Tail: isr.Tail{Epoch: -1, End: 0}, Synced: 0, WantRecords: true},
		{PartitionID: id, Remove: true},
	}}
	var got peer.ReplicaFetchRequest
	text := want.Append(nil)
	if err := got.Read(text); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	if err := got.Read(text[:len(text)-1]); err == nil {
		t.Error("a truncated request was decoded")
	}
	part := peer.ReplicaFetchResult{PartitionID: id, LeaderEpoch: 5, Code: 6, Diverged: true, At: isr.Tail{Epoch: 2, End: 9}, HighWatermark: 8, LogStart: 1, Records: 3}
	response, err := peer.ReadReplicaFetchResponse(append(part.Append([]byte{0, 0}), "abc"...))
	if err != nil {
		t.Fatal(err)
	}
	if p, records, more, err := response.Next(); p != part || string(records) != "abc" || !more || err != nil {
		t.Errorf("%+v with %q, %v, %v", p, records, more, err)
	}
	if _, _, more, err := response.Next(); more || err != nil {
		t.Errorf("at the end: %v, %v", more, err)
	}
	if _, err := peer.ReadReplicaFetchResponse([]byte{0, byte(kerr.NotController.Code)}); !errors.Is(err, kerr.NotController) {
		t.Error(err)
	}
}

func TestConnectionOutlivesItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, e, dials, responses := env.NewMemNetwork(), env.Real(), 0, int64(0)
		fakeBroker(t, n, func(int16) []byte {
			time.Sleep(2 * time.Second)
			responses++
			return peer.AppendResponse(nil, peer.HeartbeatResponse{Index: responses}, nil)
		})
		e.Net = countingNetwork{n, &dials}
		client := peer.NewClient(e, peer.Options{})
		defer client.Close()
		var got peer.HeartbeatResponse
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := client.Call(ctx, "b:1", peer.KeyHeartbeat, peer.Heartbeat{}, &got); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		if err := client.Call(t.Context(), "b:1", peer.KeyHeartbeat, peer.Heartbeat{}, &got); err != nil || got.Index != 2 || dials != 1 {
			t.Errorf("got response %d with %d connections: %v", got.Index, dials, err)
		}
	})
}

// distantNetwork takes a second for each connection.
type distantNetwork struct{ env.Network }

func (n distantNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if !env.Sleep(ctx, env.RealClock(), time.Second) {
		return nil, ctx.Err()
	}
	return n.Network.Dial(ctx, addr)
}

func TestRequestTakesAConnectionThatIsReleasedWhileItDials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const responseTime = 100 * time.Millisecond
		n := env.NewMemNetwork()
		fakeBroker(t, n, func(int16) []byte {
			time.Sleep(responseTime)
			return peer.AppendResponse(nil, struct{}{}, nil)
		})
		e := env.Real()
		e.Net = distantNetwork{n}
		client := peer.NewClient(e, peer.Options{})
		defer client.Close()
		if err := client.Probe(t.Context(), "b:1", 900*time.Millisecond, peer.KeyIdentify, struct{}{}, new(struct{})); err == nil {
			t.Error("a probe has waited too long for the TCP handshake")
		}
		call := func() {
			if err := client.Call(t.Context(), "b:1", peer.KeyIdentify, struct{}{}, new(struct{})); err != nil {
				t.Error(err)
			}
		}
		call()
		go call()
		synctest.Wait()
		began := time.Now()
		if call(); time.Since(began) != 2*responseTime {
			t.Errorf("the request took %v", time.Since(began))
		}
	})
}
