package streams_test

import (
	"errors"
	"fmt"
	"log"
	"math"
	"regexp"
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

// usersPerRegion builds a version that stores the users, and one that also counts them.
func usersPerRegion(count bool) *streams.Topology {
	b := streams.NewBuilder()
	users := streams.TableFrom(b, "users", serde.String(), serde.String(), streams.Store("users"))
	if count {
		byRegion := func(user, region string) (string, string) { return region, user }
		streams.GroupTableBy(users, byRegion, serde.String(), serde.String()).Count(streams.Store("per-region"))
	}
	t, err := b.Build()
	if err != nil {
		log.Fatal(err)
	}
	return t
}

// A new aggregation of an existing table starts with that table's rows.
func ExampleTopology_PlanUpgrade() {
	deployed := usersPerRegion(false).Snapshot()

	steps, err := usersPerRegion(true).PlanUpgrade(deployed)
	if err != nil {
		log.Fatal(err)
	}
	for _, step := range steps {
		fmt.Println(regexp.MustCompile(`:\d+`).ReplaceAllString(step, "")) // without the line number
	}
	// Output: store per-region (Count at example_upgrade_test.go) is filled from store users
}

// The first version of a program stored balances in euros. The second stores cents.
func ExampleMigrate() {
	type balanceInEuros struct{ Euros float64 }
	type balance struct{ Cents int64 }

	toCents := streams.Migrate(1, serde.JSON[balanceInEuros](), func(_ string, old balanceInEuros) (balance, bool) {
		return balance{Cents: int64(math.Round(old.Euros * 100))}, true
	})
	b := streams.NewBuilder()
	streams.NewStore(b, "balances", serde.String(), serde.JSON[balance](), toCents)
	streams.From(b, "payments", serde.String(), serde.String())
	_, err := b.Build()
	fmt.Println(err)
	// Output: <nil>
}
