package replicafetcher

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
)

// deleting answers one request to delete records.
func (l *leader) deleting(c net.Conn, answer func(q peer.Delete) peer.Deleted) {
	defer func() { _ = c.Close() }()
	for frame := range l.requests(c) {
		var q peer.Delete
		if err := json.Unmarshal(frame[10+binary.BigEndian.Uint16(frame[8:]):], &q); err != nil {
			l.t.Error(err)
			return
		}
		body := peer.AppendAnswer(nil, answer(q), nil)
		out := append(binary.BigEndian.AppendUint32(nil, uint32(4+len(body))), frame[4:8]...)
		if _, err := c.Write(append(out, body...)); err != nil {
			return
		}
	}
}

// TestDeletionsWaitForTheFollowers in service, for as long as the client does.
func TestDeletionsWaitForTheFollowers(t *testing.T) {
	const patience = 990 * time.Millisecond
	no := &peer.Refusal{Code: kerr.UnknownLeaderEpoch.Code}
	for name, c := range map[string]struct {
		answers  []*peer.Refusal // of the follower, the last one for ever
		leaves   time.Duration   // when the follower leaves service
		follows  bool            // another broker leads
		want     error
		takes    time.Duration
		requests int
	}{
		"the follower does it":       {answers: []*peer.Refusal{nil}, requests: 1},
		"it does not know the epoch": {answers: []*peer.Refusal{no, no, nil}, takes: 2 * retry, requests: 3},
		"it never does":              {answers: []*peer.Refusal{no}, want: kerr.RequestTimedOut, takes: patience, requests: 20},
		"it is out of service":       {answers: []*peer.Refusal{no}, leaves: 70 * time.Millisecond, takes: 2 * retry, requests: 2},
		"this broker leads no more":  {answers: []*peer.Refusal{no}, follows: true, want: kerr.NotLeaderForPartition},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var asked []peer.Deletion
				var got error
				var took time.Duration
				follow(t, 1, 10*time.Second, func(f *lagging) {
					p, began := f.partitions[0], time.Now()
					if !c.follows {
						p.Lead(metadata.Partition{Leader: 1, LeaderEpoch: 6, Replicas: []int32{1, 2}, ISR: []int32{1, 2}})
					}
					at, err := f.net.Listen(t.Context(), "c:1")
					if err != nil {
						t.Fatal(err)
					}
					defer func() { _ = at.Close() }()
					l := &leader{t: t}
					l.serving.Go(func() {
						for conn, err := at.Accept(); err == nil; conn, err = at.Accept() {
							l.serving.Go(func() {
								l.deleting(conn, func(q peer.Delete) peer.Deleted {
									asked = append(asked, q.Parts...)
									return peer.Deleted{Errs: c.answers[min(len(asked), len(c.answers))-1:][:1]}
								})
							})
						}
					})
					f.o.Address = func(int32) string { return "c:1" }
					f.o.Replicas = func(peer.PartitionID) []int32 {
						if c.leaves > 0 && time.Since(began) > c.leaves {
							return nil
						}
						return []int32{2}
					}
					ctx, cancel := context.WithTimeout(t.Context(), patience)
					defer cancel()
					got = f.Delete(ctx, f.partitions)[0]
					took = time.Since(began)
					f.o.Peers.Close()
				})
				if !errors.Is(got, c.want) || took != c.takes || len(asked) != c.requests {
					t.Errorf("%v after %v and %d requests", got, took, len(asked))
				}
				if slices.ContainsFunc(asked, func(d peer.Deletion) bool { return d.LeaderEpoch != 6 || d.Start != 0 || d.Topic != [16]byte{1} }) {
					t.Error(asked)
				}
			})
		})
	}
}
