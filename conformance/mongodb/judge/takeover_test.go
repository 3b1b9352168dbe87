package judge

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

// TestTakeover replaces Kafka Connect with Weir's worker on the same internal topics. The sources continue from the judge's
// offsets: they do not copy again, and they send the changes that were made while no worker ran.
func TestTakeover(t *testing.T) {
	theirs, pid := judge.Start(t, "offset.flush.interval.ms=200")
	server := rig.StartMongoDB(t, 1)
	sources := map[string]config{
		"collection": watch("shop.orders"), "database": watch("shop"), "deployment": watch(""),
		"copied":    watch("shop.orders", config{"startup.mode": "copy_existing"}),
		"named":     watch("shop.orders", config{"offset.partition.name": "orders"}),
		"heartbeat": watch("shop.orders", config{"heartbeat.interval.ms": 100}),
	}
	write := func(id int) { insert(t, server, "shop.orders", bson.D{{Key: "_id", Value: id}}) }
	write(0)
	var topics []string
	for name, c := range sources {
		theirs.Create(name, source(server, c, config{"topic.prefix": name, "poll.await.time.ms": 100}))
		awaitRunning(t, theirs, name)
		topics = append(topics, name+".shop.orders")
	}
	theirs.AllRecords("copied.shop.orders")
	write(1)
	// All sources have the same token for an event.
	event := theirs.AllRecords(topics...)["collection.shop.orders"][0].Value
	token := string(regexp.MustCompile(`[0-9A-F]{20,}`).Find(event))
	for name := range sources {
		rig.Wait(t, "the offset of "+name, func() bool {
			_, offsets := theirs.Request("GET", "/connectors/"+name+"/offsets", nil)
			if name == "heartbeat" {
				runCommand(t.Context(), t, server, `admin {"appendOplogNote": 1, "data": {"for": "a new token"}}`)
				return strings.Contains(offsets, "HEARTBEAT") && regexp.MustCompile(`[0-9A-F]{20,}`).FindString(offsets) > token
			}
			return strings.Contains(offsets, token)
		})
	}
	if err := syscall.Kill(pid, syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	rig.Wait(t, "the end of Kafka Connect", func() bool {
		return exited(pid)
	})
	write(2)
	ours := cdc.WrapWorker(t, rig.StartWorkerOn(t, theirs.Cluster, "cdc"))
	write(3)
	all := ours.RecordsUntil(userTopics, func(all cdc.Topics) (missing []string) {
		for name := range sources {
			if !(variant{name: name}).has(all, `{"_id": 3}`) {
				missing = append(missing, name)
			}
		}
		return missing
	})
	for name := range sources {
		var keys []string
		for _, r := range all[name+".shop.orders"] {
			keys = append(keys, name+" "+string(r.Key))
		}
		var want []string
		for id := range 4 {
			if id > 0 || name == "copied" {
				want = append(want, fmt.Sprintf(`%s {"_id": %d}`, name, id))
			}
		}
		cdc.Equal(t, keys, want...)
	}
}

// exited reports whether a child process has ended. It remains a zombie until the test's cleanup waits for it.
func exited(pid int) bool {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	return err != nil || strings.Contains(string(status), "zombie")
}
