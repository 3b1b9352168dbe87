package admin_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/admin"
	"github.com/weirstream/weir/broker/internal/commitlog"
)

func TestPartitionsStayInTheirLogDirectory(t *testing.T) {
	c := newCluster(t)
	c.LogDirs = func() []admin.LogDir {
		return []admin.LogDir{{Path: "/d", Partitions: []admin.LogSize{{Topic: "a", Partition: 1}}}, {Path: "/bad", Err: commitlog.ErrOffline}}
	}
	move := func(dir string, partition int32) string {
		t.Helper()
		resp := roundTrip[*kmsg.AlterReplicaLogDirsResponse](t, admin.AlterReplicaLogDirs(c.Deps), client(), &kmsg.AlterReplicaLogDirsRequest{Version: 2, Dirs: []kmsg.AlterReplicaLogDirsRequestDir{
			{Dir: dir, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "a", Partitions: []int32{partition}}}},
		}})
		if len(resp.Topics) != 1 || resp.Topics[0].Topic != "a" || resp.Topics[0].Partitions[0].Partition != partition {
			t.Fatalf("%+v", resp)
		}
		return code(resp.Topics[0].Partitions[0].ErrorCode)
	}
	for _, tc := range []struct {
		dir       string
		partition int32
		want      string
	}{
		{"/d", 1, ""}, {"/d", 0, "UNKNOWN_TOPIC_OR_PARTITION"}, {"/e", 1, "LOG_DIR_NOT_FOUND"}, {"/bad", 1, "KAFKA_STORAGE_ERROR"},
	} {
		if got := move(tc.dir, tc.partition); got != tc.want {
			t.Errorf("%s %d: %q, want %q", tc.dir, tc.partition, got, tc.want)
		}
	}
	c.Authorizer = denyTopic("")
	if got := move("/d", 1); got != "CLUSTER_AUTHORIZATION_FAILED" {
		t.Error(got)
	}
}
