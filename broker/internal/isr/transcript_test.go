package isr

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// TestTranscripts has broker 1 lead a partition. Each answer shows the high watermark and whom it waits for.
//
//	lead     epoch=, replicas=(1,2,3), isr=, end=, synced=, high=; min= in sync; pagecache
//	own      end= and synced= of the leader's log
//	fetched  id=, end=, synced=; life= of the broker, or 1
//	wait     so many seconds; a follower may be behind for 10
//	review   live=(1,2,3): the in-sync set to ask the controller for; life= of all, or 1
//	update   epoch= of the partition, isr=
//	part     two logs as epochs that end at an offset: where the follower cuts its own, again and again
func TestTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata/transcripts", func(t *testing.T, path string) {
		var s Set
		now := time.Unix(0, 0)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			said := ""
			switch d.Cmd {
			case "lead":
				state := metadata.Partition{Leader: 1, LeaderEpoch: number[int32](t, d, "epoch"), Replicas: brokers(t, d, "replicas"), ISR: brokers(t, d, "isr")}
				rules := Rules{Synced: !d.HasArg("pagecache"), MinInSync: max(1, number[int](t, d, "min")), MaxLag: 10 * time.Second}
				s = Lead(1, state, progress(t, d), number[int64](t, d, "high"), rules, now)
			case "own":
				s.Own(progress(t, d))
			case "fetched":
				if err := s.Fetched(number[int32](t, d, "id"), max(1, number[int64](t, d, "life")), progress(t, d), now); err != nil {
					said = err.Error() + "\n"
				}
			case "wait":
				now = now.Add(time.Duration(number[int](t, d, "seconds")) * time.Second)
			case "review":
				live, life := brokers(t, d, "live"), max(1, number[int64](t, d, "life"))
				said = "asks for nothing\n"
				lives := func(id int32) int64 {
					if slices.Contains(live, id) {
						return life
					}
					return 0
				}
				if ask := s.Review(now, lives); ask != nil {
					said = fmt.Sprintf("asks for %v in place of %v\n", ask, s.state.ISR)
				}
			case "update":
				state := s.state
				state.PartitionEpoch, state.ISR = number[int32](t, d, "epoch"), brokers(t, d, "isr")
				s.Update(state, now)
			case "part":
				return part(t, d)
			default:
				t.Fatalf("unknown command %s", d.Cmd)
			}
			var waits []int32
			for _, f := range s.followers {
				if f.counts {
					waits = append(waits, f.id)
				}
			}
			said += fmt.Sprintf("high watermark %d, waits for %v", s.HighWatermark(), waits)
			if !s.Enough() {
				said += ", too few in sync"
			}
			return said + "\n"
		})
	})
}

func number[T int | int32 | int64](t *testing.T, d *datadriven.TestData, key string) (n T) {
	t.Helper()
	if d.HasArg(key) {
		var v int64
		d.ScanArgs(t, key, &v)
		n = T(v)
	}
	return n
}

func brokers(t *testing.T, d *datadriven.TestData, key string) []int32 {
	t.Helper()
	arg, ok := d.Arg(key)
	if !ok {
		t.Fatalf("%s: %s is missing", d.Pos, key)
	}
	ids := make([]int32, len(arg.Vals))
	for i := range ids {
		if _, err := fmt.Sscan(arg.Vals[i], &ids[i]); err != nil {
			t.Fatal(err)
		}
	}
	return ids
}

func progress(t *testing.T, d *datadriven.TestData) Progress {
	t.Helper()
	return Progress{End: number[int64](t, d, "end"), Synced: number[int64](t, d, "synced")}
}

// tails is a log as the ends of its epochs, in order.
type tails []Tail

// EpochEnd is that of a log.
func (l tails) EpochEnd(epoch int32) (int32, int64) {
	n := slices.IndexFunc(l, func(t Tail) bool { return t.Epoch > epoch })
	switch {
	case len(l) == 0 || epoch < 0 || n < 0 && epoch > l[len(l)-1].Epoch:
		return -1, -1
	case n < 0:
		n = len(l)
	case n == 0:
		return epoch, 0
	}
	return l[n-1].Epoch, l[n-1].End
}

// tail is the end of the log.
func (l tails) tail() Tail {
	if len(l) == 0 {
		return Tail{Epoch: -1}
	}
	return l[len(l)-1]
}

// cut ends the log at an offset.
func (l tails) cut(end int64) tails {
	var out tails
	begin := int64(0)
	for _, t := range l {
		if begin < end {
			out = append(out, Tail{t.Epoch, min(t.End, end)})
		}
		begin = t.End
	}
	return out
}

func readTails(t *testing.T, text string) (l tails) {
	t.Helper()
	for field := range strings.FieldsSeq(text) {
		var e Tail
		if _, err := fmt.Sscanf(field, "%d:%d", &e.Epoch, &e.End); err != nil {
			t.Fatal(field, err)
		}
		l = append(l, e)
	}
	return l
}

func part(t *testing.T, d *datadriven.TestData) string {
	t.Helper()
	first, second, _ := strings.Cut(d.Input, "\n")
	leader, follower := readTails(t, strings.TrimPrefix(first, "leader")), readTails(t, strings.TrimPrefix(second, "follower"))
	said := ""
	for {
		at, parted, err := Parting(leader, follower.tail())
		if err != nil {
			return said + err.Error() + "\n"
		}
		if !parted {
			return said + fmt.Sprintf("goes on at %d\n", follower.tail().End)
		}
		end := Cut(follower, follower.tail().End, at)
		said += fmt.Sprintf("epoch %d ends at %d: cuts from %d to %d\n", at.Epoch, at.End, follower.tail().End, end)
		if end >= follower.tail().End {
			t.Fatal("a cut that does not shorten the log")
		}
		follower = follower.cut(end)
	}
}
