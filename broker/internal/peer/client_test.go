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

// other is a broker at "b:1" that answers each request as a function says; nil ends the connection.
func other(t *testing.T, n *env.MemNetwork, answer func(key int16) []byte) {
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
			go serve(c, answer)
		}
	}()
}

func serve(c net.Conn, answer func(key int16) []byte) {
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
		body := answer(int16(binary.BigEndian.Uint16(frame)))
		if body == nil {
			return
		}
		out := binary.BigEndian.AppendUint32(nil, uint32(4+len(body)))
		if _, err := c.Write(append(append(out, frame[4:8]...), body...)); err != nil {
			return
		}
	}
}

func TestCallsTellWhatBecameOfThem(t *testing.T) {
	heard := peer.AppendAnswer(nil, peer.Heard{Index: 7}, nil)
	for name, c := range map[string]struct {
		answer    func(int16) []byte
		nobody    bool
		want      error
		unreached bool
		gone      bool
	}{
		"answered":        {answer: func(int16) []byte { return heard }},
		"refused":         {answer: func(int16) []byte { return peer.AppendAnswer(nil, nil, kerr.NotController) }, want: kerr.NotController},
		"nobody is there": {nobody: true, unreached: true, gone: true},
		"it ends":         {answer: func(int16) []byte { return nil }, gone: true},
		"it is slow":      {answer: func(int16) []byte { time.Sleep(time.Minute); return heard }, want: context.DeadlineExceeded},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := env.NewMemNetwork()
				if !c.nobody {
					other(t, n, c.answer)
				}
				e := env.Real()
				e.Net = n
				client := peer.NewClient(e)
				defer client.Close()
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				var got peer.Heard
				err := client.Call(ctx, "b:1", peer.KeyHeartbeat, peer.Heartbeat{Node: 1}, &got)
				if c.want != nil && !errors.Is(err, c.want) || errors.Is(err, peer.ErrUnreached) != c.unreached || peer.Gone(err) != c.gone {
					t.Errorf("%v: unreached %v, gone %v", err, errors.Is(err, peer.ErrUnreached), peer.Gone(err))
				}
				if fine := c.want == nil && !c.gone; fine != (err == nil) || fine && got.Index != 7 {
					t.Errorf("%+v, %v", got, err)
				}
				time.Sleep(2 * time.Minute) // the slow one ends
			})
		})
	}
}

// TestConnectionsAreUsedAgain, and those that ended meanwhile are not.
func TestConnectionsAreUsedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := env.NewMemNetwork()
		other(t, n, func(int16) []byte { return peer.AppendAnswer(nil, peer.Heard{}, nil) })
		e := env.Real()
		dials := 0
		e.Net = counting{n, &dials}
		client := peer.NewClient(e)
		defer client.Close()
		ask := func() {
			t.Helper()
			if err := client.Call(t.Context(), "b:1", peer.KeyHeartbeat, peer.Heartbeat{}, new(peer.Heard)); err != nil {
				t.Fatal(err)
			}
		}
		ask()
		ask()
		if dials != 1 {
			t.Errorf("%d connections for two requests", dials)
		}
		n.CutAll()
		synctest.Wait()
		ask()
		if dials != 2 {
			t.Errorf("%d connections, want a second after the first has broken", dials)
		}
	})
}

type counting struct {
	env.Network
	dials *int
}

func (c counting) Dial(ctx context.Context, addr string) (net.Conn, error) {
	*c.dials++
	return c.Network.Dial(ctx, addr)
}

func TestCopyRequestsAndAnswersAreReadAsWritten(t *testing.T) {
	id := peer.PartitionID{Topic: [16]byte{1, 2}, Index: 3}
	want := peer.CopyRequest{Node: 1, Epoch: 1 << 40, MaxWait: 500, MaxBytes: 1 << 20, Parts: []peer.CopyAsk{
		{PartitionID: id, LeaderEpoch: 4, Tail: isr.Tail{Epoch: -1, End: 0}, Synced: 0, Wants: true},
		{PartitionID: id, Leave: true},
	}}
	var got peer.CopyRequest
	text := want.Append(nil)
	if err := got.Read(text); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
	if err := got.Read(text[:len(text)-1]); err == nil {
		t.Error("a torn request is read")
	}
	part := peer.CopyPart{PartitionID: id, LeaderEpoch: 5, Code: 6, Parted: true, At: isr.Tail{Epoch: 2, End: 9}, HighWatermark: 8, LogStart: 1, Records: 3}
	answer, err := peer.ReadCopyAnswer(append(part.Append([]byte{0, 0}), "abc"...))
	if err != nil {
		t.Fatal(err)
	}
	if p, records, more, err := answer.Next(); p != part || string(records) != "abc" || !more || err != nil {
		t.Errorf("%+v with %q, %v, %v", p, records, more, err)
	}
	if _, _, more, err := answer.Next(); more || err != nil {
		t.Errorf("at the end: %v, %v", more, err)
	}
	if _, err := peer.ReadCopyAnswer([]byte{0, byte(kerr.NotController.Code)}); !errors.Is(err, kerr.NotController) {
		t.Error(err)
	}
}
