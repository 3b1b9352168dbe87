//go:build integration

package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// wantUnfound checks how many segments broker 0 keeps aside.
func (s tieredSite) wantUnfound(segments int) {
	s.t.Helper()
	const node = 0
	var all []string
	if len(s.files(node, "", "t-0")) > 0 {
		all = s.files(node, "t-0", "-unfound-stray")
	}
	dirs := s.files(node, "", "-unfound-stray")
	for _, dir := range dirs {
		all = slices.Concat(all, s.files(node, dir, ".log"), s.files(node, dir, "-unfound-stray"))
	}
	if len(all) != segments || segments == 0 && len(dirs) > 0 {
		s.t.Fatalf("broker %d keeps %v in %v, want %d segments", node, all, dirs, segments)
	}
}

func (s tieredSite) wantInSync(node int32) {
	s.t.Helper()
	topics, err := s.admin.ListTopics(s.t.Context(), "t")
	if s.check(err); !slices.Contains(topics["t"].Partitions[0].ISR, node) {
		s.t.Fatalf("broker %d is not in sync: %+v", node, topics["t"].Partitions[0])
	}
}

// onSiteWithAbsentFollower runs a test in which broker 1 leads t and has offloaded the offsets before 8, and the store is down.
// Broker 0 has stopped with the offsets before 5.
func onSiteWithAbsentFollower(t *testing.T, test func(t *testing.T, s tieredSite)) {
	t.Helper()
	onTieredSite(t, 3, nil, func(t *testing.T, s tieredSite) { //nolint:thelper // the test itself
		s.place("t", 1)
		s.place("t", 1, 0)
		s.set("local.retention.bytes=-2")
		s.write(1, 0, 5)
		s.settle()
		s.stops[0]()
		s.set("local.retention.bytes=1")
		s.write(1, 5, 9)
		s.settle()
		s.wantOnDisk(8, 1)
		s.bucket.fail()
		test(t, s)
	})
}

func TestFollowerThatFellBehindJoinsDuringAnOutage(t *testing.T) {
	onSiteWithAbsentFollower(t, func(t *testing.T, s tieredSite) {
		s.start(0)
		s.settle()
		s.wantInSync(0)
		s.restart()
		s.settle()
		if s.wantUnfound(5); !strings.Contains(fmt.Sprint(s.report().Problems), "-unfound") {
			t.Errorf("problems: %v", s.report().Problems)
		}
		s.bucket.heal()
		s.settle()
		s.wantUnfound(0)
		s.place("t", 0)
		s.settle()
		if s.wantRecords(0, 0, 9); len(s.report().Problems) > 0 {
			t.Errorf("problems: %v", s.report().Problems)
		}
	})
}

func TestReplicaThatWasMovedWhileItsBrokerWasDownIsSearchedFor(t *testing.T) {
	onSiteWithAbsentFollower(t, func(_ *testing.T, s tieredSite) {
		s.place("t", 1, 2)
		s.start(0)
		s.settle()
		s.wantUnfound(5)
		s.bucket.heal()
		s.settle()
		s.wantUnfound(0)
	})
}

func TestMovedReplicaKeepsTheSegmentsThatItHadSetAside(t *testing.T) {
	onSiteWithAbsentFollower(t, func(_ *testing.T, s tieredSite) {
		s.start(0)
		s.settle()
		s.place("t", 1, 2)
		s.restart()
		s.settle()
		s.wantUnfound(6)
		s.bucket.heal()
		s.settle()
		s.wantUnfound(0)
	})
}

func TestUnfoundSegmentsGoWithTheirRecords(t *testing.T) {
	for name, deleteAll := range map[string]func(s tieredSite){
		"topic":     func(s tieredSite) { s.dial(1).delete("t") },
		"retention": func(s tieredSite) { s.set("retention.bytes=1") },
		"tiering off": func(s tieredSite) {
			s.bucket.heal()
			s.set("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		},
	} {
		t.Run(name, func(t *testing.T) {
			onSiteWithAbsentFollower(t, func(t *testing.T, s tieredSite) {
				s.useStore(0, "s3://other")
				s.wantUnfound(5)
				deletion := &kmsg.DeleteRecordsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{{
					Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}},
				}}}
				wantCode(t, "deletion", call[*kmsg.DeleteRecordsResponse](s.dial(1), deletion).Topics[0].Partitions[0].ErrorCode, nil)
				s.settle()
				s.wantUnfound(3)
				deleteAll(s)
				s.settle()
				s.wantUnfound(0)
			})
		})
	}
}

func TestFollowerWithStaleMetadataKeepsWhatItsLeaderOffloads(t *testing.T) {
	onTieredSite(t, 3, nil, func(t *testing.T, s tieredSite) {
		s.set("remote.storage.enable=false", "remote.log.delete.on.disable=true")
		quorum := &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{{
			Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}},
		}}}
		controller := int(call[*kmsg.DescribeQuorumResponse](s.dial(0), quorum).Topics[0].Partitions[0].LeaderID)
		leader, follower := (controller+1)%3, (controller+2)%3
		s.place("t", int32(leader))
		s.place("t", int32(leader), int32(follower))
		s.write(leader, 0, 5)
		separate := func(blocked bool) {
			a, b := fmt.Sprint("n", controller), fmt.Sprint("n", follower)
			s.net.SetBlocked(a, b, blocked)
			s.net.SetBlocked(b, a, blocked)
		}
		separate(true)
		enable := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "remote.storage.enable", Value: new("true")}},
		}}}
		wantCode(t, "enable", call[*kmsg.IncrementalAlterConfigsResponse](s.dial(leader), enable).Resources[0].ErrorCode, nil)
		time.Sleep(4 * time.Second)
		s.wantOnDisk(4, leader)
		s.wantOnDisk(0, follower)
		separate(false)
		s.settle()
		s.settle()
		s.wantOnDisk(4, follower)
	})
}
