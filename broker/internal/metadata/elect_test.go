package metadata_test

import (
	"errors"
	"testing"

	"github.com/weirstream/weir/broker/internal/metadata"
)

// TestUncleanElectionCandidate fences broker 1, the last ISR member. Broker 2 precedes broker 3 in the replica list.
func TestUncleanElectionCandidate(t *testing.T) {
	for name, c := range map[string]struct {
		emptied, caughtUp, added, alone bool
		older                           int16 // by how many levels
		want                            int32
	}{
		"the first replica":                           {want: 2},
		"not one that has lost its log":               {emptied: true, want: 3},
		"one that was in sync again":                  {emptied: true, caughtUp: true, want: 2},
		"not one that is just being added":            {added: true, want: 3},
		"an empty one if there is no other":           {emptied: true, alone: true, want: 2},
		"an empty one, as an older broker would":      {emptied: true, older: metadata.Level - metadata.LevelLostTails, want: 2},
		"one that is added, as an older broker would": {added: true, older: metadata.Level - metadata.LevelLostTails, want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			img, id := metadata.Empty(), metadata.PartitionID{Topic: metadata.ID{1}}
			apply := func(cmd metadata.Command) {
				t.Helper()
				var r metadata.Result
				if img, r = metadata.ApplyCommand(img, img.Version()+1, cmd); errors.Join(append(r.Items, r.Err)...) != nil {
					t.Fatalf("%+v: %+v", cmd, r)
				}
			}
			register := func(node int32, level int16, lost ...metadata.PartitionID) {
				apply(metadata.RegisterBroker{ClusterID: "c", Broker: metadata.Broker{ID: node, Level: level}, Lost: metadata.Lost{Logs: lost}})
			}
			inSync := func(isr ...int32) {
				p, _ := img.Partition("t", 0)
				want := metadata.ISRChange{Topic: id.Topic, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch, ISR: isr}
				apply(metadata.AlterISR{Broker: 1, Epoch: img.BrokerEpoch(1), Partitions: []metadata.ISRChange{want}})
			}
			register(1, metadata.Level-c.older)
			register(2, metadata.Level)
			register(3, metadata.Level)
			apply(metadata.CreateTopics{Topics: []metadata.NewTopic{{Name: "t", ID: id.Topic, Assignments: [][]int32{{1, 3}}}}})
			apply(metadata.Reassign{Partitions: []metadata.Reassignment{{Topic: id.Topic, Replicas: []int32{1, 2, 3}}}})
			if !c.added {
				inSync(1, 2, 3)
			}
			if c.emptied {
				register(2, metadata.Level, id)
			}
			if c.caughtUp {
				inSync(1, 2, 3)
			}
			inSync(1)
			if c.alone {
				apply(metadata.FenceBroker{ID: 3, Epoch: img.BrokerEpoch(3)})
			}
			apply(metadata.FenceBroker{ID: 1, Epoch: img.BrokerEpoch(1)})
			apply(metadata.ElectLeaders{Unclean: true, Partitions: []metadata.PartitionID{id}})
			if p, _ := img.Partition("t", 0); p.Leader != c.want {
				t.Errorf("broker %d leads, not %d", p.Leader, c.want)
			}
		})
	}
}
