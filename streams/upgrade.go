package streams

import (
	"slices"
	"time"

	"github.com/weirstream/weir/internal/topology"
	"github.com/weirstream/weir/streams/internal/upgrade"
)

// ErrIncompatibleTopology means that a topology would compute wrong results from the data of an earlier version of the
// application. Either the generated name of a non-empty store or of a repartition topic with unread records has changed,
// or a store's kind or window size has. It is wrapped in an [*UpgradeError].
var ErrIncompatibleTopology = topology.ErrIncompatible

type (
	// UpgradeError is returned by [App.Run] and [Topology.CheckUpgrade] for an incompatible topology. Error lists the
	// ways to proceed. Changes has the details, and ApplicationID is empty if only snapshots were compared. Unwrap returns
	// [ErrIncompatibleTopology].
	UpgradeError = topology.Error
	// TopologyChange is one reason for an [UpgradeError]. It has a Description, the Fix that preserves the data, the ID for
	// [Config.AcceptChanges], and the Effect of accepting it.
	TopologyChange = topology.Change
)

// Snapshot returns a description of the stores and repartition topics as JSON, for
// [Topology.CheckUpgrade] of a later version. It has no line numbers, so it changes only
// with the topology.
func (t *Topology) Snapshot() []byte { return upgrade.Snapshot(t.graph).Encode() }

// CheckUpgrade returns the [*UpgradeError] that an app with this topology would get if all topics of the deployed version
// had data. snapshot is that version's [Topology.Snapshot], or the output of "weir streams describe -o json", which also
// includes the stores of earlier versions. accept corresponds to [Config.AcceptChanges].
func (t *Topology) CheckUpgrade(snapshot []byte, accept ...string) error {
	deployed, err := topology.Decode(snapshot)
	if err != nil {
		return err
	}
	var changes []TopologyChange
	for _, f := range topology.Compare(deployed, upgrade.Snapshot(t.graph), time.Now()) {
		// A removed entry that was renamed had no data, or the deployed version would not run.
		if !f.Allowed && !slices.Contains(accept, f.ID) && (!f.Old.Removed || f.RenamedTo == "") {
			changes = append(changes, f.Change)
		}
	}
	if len(changes) > 0 {
		return &UpgradeError{Changes: changes}
	}
	return nil
}
