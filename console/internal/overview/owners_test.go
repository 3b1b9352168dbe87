package overview

import (
	"encoding/json"
	"testing"

	"github.com/weirstream/weir/internal/streamsmeta/appreport"
)

func TestOwnersFromReportsAndTheDelayService(t *testing.T) {
	t.Parallel()
	o := owners{"shop-out-changelog": "app shop"}
	o.addReported(&appreport.App{ID: "shop", Sources: []string{"users"}, Sinks: []string{"shop-out-changelog"}, Topology: &appreport.Topology{
		Subtopologies: []appreport.Subtopology{{
			Nodes:  []appreport.Node{{SinkTopic: "shop-a-repartition", Internal: true}, {SinkTopic: "shop-out-changelog"}},
			Stores: []appreport.StoreSpec{{Changelog: "shop-b-changelog"}, {Changelog: "users"}},
		}},
	}})
	var service delays
	if err := json.Unmarshal([]byte(`{"tiers":[{"topic":"delay-90s"}]}`), &service); err != nil {
		t.Fatal(err)
	}
	o.addDelays(&snapshot{}, &service)
	equal(t, owners{
		"shop-a-repartition": "app shop", "shop-b-changelog": "app shop", "shop-weir-topology": "app shop",
		"delay-90s": "delay service", "delayed": "delay service", "dlq.delay": "delay service",
	}, o)
}
