package judge

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"strconv"
	"testing"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

var paceChanges = flag.Int("pace", 0, "number of changes in the speed comparison with MongoDB's connector, a multiple of 1000; 0 skips it")

// TestPace compares the speed of the sources, with their default settings and JSON as text.
func TestPace(t *testing.T) {
	if *paceChanges == 0 {
		t.Skip("set -pace to a number of changes")
	}
	cdc.Pace{
		Judge: judge, Changes: *paceChanges, Singles: min(*paceChanges, 5000), MinRatio: 4, MaxMemory: 128, AnyLatency: true, Start: startWorkload,
		Backlogs: []cdc.Backlog{backlog("snapshot", "copy_existing"), backlog("backlog", "timestamp")},
	}.Compare(t)
}

// items returns n documents of about 200 bytes.
func items(first, n int) []bson.D {
	all := make([]bson.D, n)
	price, _ := bson.ParseDecimal128("19.90") // it is valid
	for i := range all {
		id := first + i
		all[i] = bson.D{
			{Key: "_id", Value: id},
			{Key: "name", Value: fmt.Sprint("item ", id)},
			{Key: "seller", Value: bson.NewObjectID()},
			{Key: "price", Value: price},
			{Key: "weight", Value: float64(id) / 7},
			{Key: "stock", Value: 10},
			{Key: "at", Value: time.Now()},
			{Key: "tags", Value: bson.A{"new", "sale"}},
			{Key: "place", Value: bson.D{{Key: "city", Value: "Lisbon"}, {Key: "shelf", Value: id % 100}}},
		}
	}
	return all
}

func startWorkload(t *testing.T, w *cdc.Worker) cdc.Workload {
	server := rig.StartMongoDB(t, 1)
	runCommand(t.Context(), t, server, `pace {"create": "items"}`)
	w.Create("pace", source(server, watch("pace.items")))
	awaitRunning(t, w, "pace")
	target := collection(server, "pace.items")
	return cdc.Workload{
		Topic: "pace.items",
		Batch: func(id int) error {
			return transact(t.Context(), server, func(ctx context.Context) error {
				if _, err := target.InsertMany(ctx, items(id, 50)); err != nil {
					return err
				}
				_, err := target.UpdateMany(ctx, bson.M{"_id": bson.M{"$gte": id}}, bson.M{"$inc": bson.M{"stock": 1}})
				return err
			})
		},
		Single: func(id int, sent int64) error {
			_, err := target.InsertOne(t.Context(), bson.M{"_id": id, "sent": strconv.FormatInt(sent, 10)})
			return err
		},
		Sent: func(value []byte) (int64, error) {
			var event struct{ FullDocument struct{ Sent json.Number } }
			if err := json.Unmarshal(value, &event); err != nil {
				return 0, err
			}
			return event.FullDocument.Sent.Int64()
		},
	}
}

// backlog inserts documents into a new server, for a source that reads them with a startup mode.
func backlog(name, mode string) cdc.Backlog {
	return cdc.Backlog{Name: name, Prepare: func(t *testing.T, n int) (string, config) {
		server, topic := rig.StartMongoDB(t, 1), fmt.Sprintf("%s.items%d", name, n)
		c := source(server, watch(topic), config{"startup.mode": mode})
		if mode == "timestamp" {
			c["startup.mode.timestamp.start.at.operation.time"] = time.Now().Unix()
		}
		for first := 0; first < n; first += 1000 {
			insert(t, server, topic, items(first, 1000)...)
		}
		return topic, c
	}}
}
