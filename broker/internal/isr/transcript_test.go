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

// TestTranscripts runs a partition led by broker 1. Each output shows the high watermark and the followers it waits for.
//
//	lead      starts an epoch: epoch=, replicas=(1,2,3), isr=, end=, synced=, high=, min= (min ISR), pagecache
//	progress  sets end= and synced= of the leader's log
//	fetched   records a follower fetch: id=, end=, synced=, broker-epoch= (default 1)
//	wait      advances the clock by seconds=; MaxLag is 10 seconds
//	propose   prints the ISR proposal: live=(1,2,3) are the unfenced brokers, all with broker-epoch= (default 1)
//	update    applies metadata: epoch= (partition epoch), isr=
//	truncate  takes two logs as epoch:end pairs and prints each truncation of the follower
func TestTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata/transcripts", func(t *testing.T, path string) {
		var s Set
		now := time.Unix(0, 0)
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			output := ""
			switch d.Cmd {
			case "lead":
				state := metadata.Partition{Leader: 1, LeaderEpoch: number[int32](t, d, "epoch"), Replicas: brokers(t, d, "replicas"), ISR: brokers(t, d, "isr")}
				config := Config{Synced: !d.HasArg("pagecache"), MinInSync: max(1, number[int](t, d, "min")), MaxLag: 10 * time.Second}
				s = NewSet(1, state, progress(t, d), number[int64](t, d, "high"), config, now)
			case "progress":
				s.SetLeaderProgress(progress(t, d))
			case "fetched":
				if err := s.RecordFetch(number[int32](t, d, "id"), max(1, number[int64](t, d, "broker-epoch")), progress(t, d), now); err != nil {
					output = err.Error() + "\n"
				}
			case "wait":
				now = now.Add(time.Duration(number[int](t, d, "seconds")) * time.Second)
			case "propose":
				live, brokerEpoch := brokers(t, d, "live"), max(1, number[int64](t, d, "broker-epoch"))
				output = "no ISR change\n"
				brokerEpochOf := func(id int32) int64 {
					if slices.Contains(live, id) {
						return brokerEpoch
					}
					return 0
				}
				if proposed := s.ProposeISR(now, brokerEpochOf); proposed != nil {
					output = fmt.Sprintf("proposes ISR %v to replace %v\n", proposed, s.state.ISR)
				}
			case "update":
				state := s.state
				state.PartitionEpoch, state.ISR = number[int32](t, d, "epoch"), brokers(t, d, "isr")
				s.Update(state, now)
			case "truncate":
				return runTruncation(t, d)
			default:
				t.Fatalf("unknown command %s", d.Cmd)
			}
			var waits []int32
			for _, f := range s.followers {
				if f.counted {
					waits = append(waits, f.id)
				}
			}
			output += fmt.Sprintf("high watermark %d, waits for %v", s.HighWatermark(), waits)
			if !s.HasMinISR() {
				output += ", under min ISR"
			}
			return output + "\n"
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

// tails models a log as the ordered end offsets of its epochs.
type tails []Tail

// EpochEnd implements History.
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

// tail returns the end of the log.
func (l tails) tail() Tail {
	if len(l) == 0 {
		return Tail{Epoch: -1}
	}
	return l[len(l)-1]
}

// truncate returns the log truncated to end.
func (l tails) truncate(end int64) tails {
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

func runTruncation(t *testing.T, d *datadriven.TestData) string {
	t.Helper()
	first, second, _ := strings.Cut(d.Input, "\n")
	leader, follower := readTails(t, strings.TrimPrefix(first, "leader")), readTails(t, strings.TrimPrefix(second, "follower"))
	output := ""
	for {
		at, diverged, err := FindDivergence(leader, follower.tail())
		if err != nil {
			return output + err.Error() + "\n"
		}
		if !diverged {
			return output + fmt.Sprintf("resumes at %d\n", follower.tail().End)
		}
		end := TruncationOffset(follower, follower.tail().End, at)
		output += fmt.Sprintf("epoch %d ends at %d: truncates from %d to %d\n", at.Epoch, at.End, follower.tail().End, end)
		if end >= follower.tail().End {
			t.Fatal("the truncation did not shorten the log")
		}
		follower = follower.truncate(end)
	}
}
