package streams_test

import (
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
)

// clicksPerPage builds different versions of one topology.
func clicksPerPage(skipBots bool, size time.Duration, opts ...streams.Option) *streams.Topology {
	b := streams.NewBuilder()
	clicks := streams.From(b, "clicks", serde.String(), serde.String())
	if skipBots {
		clicks = clicks.Filter(func(_, agent string) bool { return agent != "bot" })
	}
	streams.GroupByKey(clicks).WindowedBy(streams.Tumbling(size)).Count(opts...)
	t, err := b.Build()
	if err != nil {
		log.Fatal(err)
	}
	return t
}

// A test keeps the snapshot of the deployed version in a file, and checks the program against it.
func ExampleTopology_CheckUpgrade() {
	deployed := clicksPerPage(false, time.Minute).Snapshot()

	err := clicksPerPage(true, time.Minute).CheckUpgrade(deployed)
	fmt.Println(errors.Is(err, streams.ErrIncompatibleTopology))
	// Output: true
}

// The error includes the code change that preserves the data.
func ExampleUpgradeError() {
	deployed := clicksPerPage(false, time.Minute).Snapshot()

	if upgradeErr, ok := errors.AsType[*streams.UpgradeError](clicksPerPage(true, time.Minute).CheckUpgrade(deployed)); ok {
		fmt.Println(upgradeErr.Changes[0].Fix)
	}
	fixed := clicksPerPage(true, time.Minute, streams.Store("KSTREAM-AGGREGATE-STATE-STORE-0000000001"))
	fmt.Println(fixed.CheckUpgrade(deployed))
	// Output:
	// pass streams.Store("KSTREAM-AGGREGATE-STATE-STORE-0000000001") to Count
	// <nil>
}

// An intended change is accepted by its ID, both in the configuration and in the test.
func ExampleTopologyChange() {
	deployed := clicksPerPage(false, time.Minute, streams.Store("counts")).Snapshot()

	cfg := streams.Config{AcceptChanges: []string{"counts@f26c59b2"}}
	hourly := clicksPerPage(false, time.Hour, streams.Store("counts"))
	fmt.Println(hourly.CheckUpgrade(deployed, cfg.AcceptChanges...))
	// Output: <nil>
}
