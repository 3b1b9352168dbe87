package metadata

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestOnlyTheLeaderReplacesTheHeadThatItKnows(t *testing.T) {
	img := Empty().edit()
	img.put(&Topic{Name: "t", ID: ID{1}, Partitions: []*Partition{{Leader: 1, LeaderEpoch: 4, Replicas: []int32{1}, ISR: []int32{1}}}})
	for _, step := range []struct {
		topic         byte
		epoch         int32
		previous, seq int64
		want          error
	}{
		{1, 4, 0, 1, nil},
		{1, 4, 0, 1, kerr.InvalidUpdateVersion},
		{1, 4, 1, 1, kerr.InvalidUpdateVersion},
		{1, 3, 1, 2, kerr.NotLeaderForPartition},
		{2, 4, 1, 2, kerr.UnknownTopicID},
		{1, 4, 1, 7, nil},
	} {
		c := SetRemoteLog{PartitionID: PartitionID{Topic: ID{step.topic}}, LeaderEpoch: step.epoch, Previous: step.previous, Log: RemoteLog{Seq: step.seq}}
		next, r := c.apply(img, 0)
		if changed := len(Diff(img, next).Changed) == 1; !errors.Is(r.Err, step.want) || changed != (step.want == nil) {
			t.Errorf("%+v: %v, changed: %t", step, r.Err, changed)
		}
		img = next
	}
}

func TestEpochsFollowTheRemoteLog(t *testing.T) {
	r := RemoteLog{Start: 5, End: 25}
	r.AddEpochs([]EpochStart{{0, 0}, {1, 3}, {3, 10}, {4, 25}})
	r.End = 40
	r.AddEpochs([]EpochStart{{3, 20}, {4, 25}, {7, 35}})
	if got := fmt.Sprint(r.Epochs, r.WithStart(12).Epochs, r.WithStart(41)); got != fmt.Sprint("[{1 5} {3 10} {4 25} {7 35}] [{3 12} {4 25} {7 35}] ", RemoteLog{Start: 41, End: 41}) {
		t.Error(got)
	}
	for epoch, want := range []string{"0 5", "1 10", "1 10", "3 25", "4 30", "4 30"} {
		if got := fmt.Sprint(r.EpochEnd(int32(epoch), 30)); got != want {
			t.Errorf("epoch %d: %s, want %s", epoch, got, want)
		}
	}
}
