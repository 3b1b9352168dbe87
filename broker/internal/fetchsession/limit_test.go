package fetchsession

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/internal/testing/testkit"
)

// TestSessionMemoryIsBounded checks that a client that keeps adding partitions loses its session, and that one that keeps
// creating sessions gets no more.
func TestSessionMemoryIsBounded(t *testing.T) {
	testkit.Soak(t, "millions of partitions")
	id := int32(0)
	c := NewCache(DefaultSlots, DefaultEvictAfter, func() int32 { id++; return id })
	const step = 1 << 17
	request := func(id, epoch, from int32) Request {
		r := Request{ID: id, Epoch: epoch, Fetch: make([]Partition, step)}
		for i := range r.Fetch {
			r.Fetch[i].Key = Key{Topic: "t", Index: from + int32(i)}
		}
		return r
	}
	now := time.Unix(0, 0)
	grown, err := beginFetch(c, now, request(0, NewSession, 0))
	if err != nil || grown.ID == 0 {
		t.Fatalf("session %d, %v", grown.ID, err)
	}
	epoch := int32(1)
	for from := int32(step); err == nil && from <= MaxPartitions; from += step {
		_, err = beginFetch(c, now, request(grown.ID, epoch, from))
		epoch++
	}
	if !errors.Is(err, kerr.FetchSessionIDNotFound) || c.Partitions() != 0 || c.Len() != 0 {
		t.Errorf("%v with %d partitions in %d sessions", err, c.Partitions(), c.Len())
	}
	for range 9 {
		if _, err := beginFetch(c, now, request(0, NewSession, 0)); err != nil {
			t.Fatal(err)
		}
	}
	if c.Partitions() > MaxPartitions {
		t.Errorf("%d partitions are held", c.Partitions())
	}
	if f, err := beginFetch(c, now.Add(DefaultEvictAfter+1), request(0, NewSession, 0)); err != nil || f.ID == 0 {
		t.Errorf("abandoned sessions block a new one: session %d, %v", f.ID, err)
	}
}

// TestSessionsRejectOverlongTopicNames covers names that no topic can have, a few of which could exhaust memory.
func TestSessionsRejectOverlongTopicNames(t *testing.T) {
	id := int32(0)
	c := NewCache(DefaultSlots, DefaultEvictAfter, func() int32 { id++; return id })
	long := []Partition{{Key: Key{Topic: strings.Repeat("x", 250)}}}
	longest := []Partition{{Key: Key{Topic: strings.Repeat("x", 249)}}}
	now := time.Unix(0, 0)
	if f, err := beginFetch(c, now, Request{Fetch: long}); err != nil || f.ID != 0 || len(f.Partitions) != 1 {
		t.Errorf("session %d of %d partitions, %v", f.ID, len(f.Partitions), err)
	}
	if f, err := beginFetch(c, now, Request{Fetch: longest}); err != nil || f.ID != 1 {
		t.Errorf("session %d, %v", f.ID, err)
	}
	if _, err := beginFetch(c, now, Request{ID: 1, Epoch: 1, Fetch: long}); !errors.Is(err, kerr.FetchSessionIDNotFound) ||
		c.Partitions() != 0 {
		t.Errorf("%v with %d partitions", err, c.Partitions())
	}
}
