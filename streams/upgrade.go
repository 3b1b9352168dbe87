package streams

import (
	"errors"

	"github.com/weirstream/weir/internal/streamsmeta/topology"
	"github.com/weirstream/weir/streams/internal/upgrade"
)

// ErrIncompatibleTopology means that a topology would compute wrong results from the data of an earlier version of the
// application. For example, the generated name of a non-empty store or of a repartition topic with unread records has changed,
// a store's kind or window size has, a new operator cannot get the rows of its table, or a removed one holds records that
// no other can take. It also covers topics from which the results would be wrong or lost, such as that of a table which has lost rows
// to retention. It is wrapped in an [*UpgradeError].
var ErrIncompatibleTopology = topology.ErrIncompatible

// UpgradeError is returned by [App.Run] and [Topology.CheckUpgrade] for an incompatible topology.
type UpgradeError struct {
	// ApplicationID is empty if only snapshots were compared.
	ApplicationID string
	// Changes are the reasons.
	Changes []TopologyChange
}

// TopologyChange is one difference between two topologies that would cause wrong results.
type TopologyChange struct {
	// ID identifies the change in [Config.AcceptChanges].
	ID string
	// Description says what changed, and where in the program.
	Description string
	// Fix says how to make the program compatible with the data.
	Fix string
	// Effect says what accepting the change does to the data.
	Effect string
}

// Error describes each change and the ways to proceed.
func (e *UpgradeError) Error() string {
	inner := topology.Error{ApplicationID: e.ApplicationID}
	for _, c := range e.Changes {
		inner.Changes = append(inner.Changes, topology.Change(c))
	}
	return inner.Error()
}

// Unwrap returns [ErrIncompatibleTopology].
func (e *UpgradeError) Unwrap() error { return ErrIncompatibleTopology }

// runError is an error of [App.Run], in which errors.As finds the refusal of a topology as an [*UpgradeError].
type runError struct{ error }

func (e runError) Unwrap() error { return e.error }

func (e runError) As(target any) bool {
	public, wanted := target.(**UpgradeError)
	refusal, found := errors.AsType[*topology.Error](e.error)
	if !wanted || !found {
		return false
	}
	*public = &UpgradeError{ApplicationID: refusal.ApplicationID}
	for _, c := range refusal.Changes {
		(*public).Changes = append((*public).Changes, TopologyChange(c))
	}
	return true
}

// Snapshot returns a description of the stores and repartition topics as JSON, for
// [Topology.CheckUpgrade] of a later version. It has no line numbers, so it changes only
// with the topology.
//
// An app saves the same in the topic APPLICATION-weir-topology.
func (t *Topology) Snapshot() []byte { return upgrade.Snapshot(t.impl().Graph()).Encode() }

// CheckUpgrade returns the [*UpgradeError] that an app with this topology would get if all topics of the deployed version
// had data, and its source topics all their records. snapshot is that version's [Topology.Snapshot], or the output of
// "weir streams describe -o json", which also includes the stores of earlier versions. accept corresponds to
// [Config.AcceptChanges]. [Topology.PlanUpgrade] also says what will happen to the state. Functions and serdes are not compared.
func (t *Topology) CheckUpgrade(snapshot []byte, accept ...string) error {
	_, err := t.PlanUpgrade(snapshot, accept...)
	return err
}

// PlanUpgrade is like [Topology.CheckUpgrade], and also describes what the deploy will do: one line for each operator that is
// filled from an existing table, each removed operator that hands over its records, and each store that is migrated. The app
// logs the same lines when it starts. They are for people, and their wording may change.
//
// While a task does this work, it logs its progress every 10 s, and a store that is filled or migrated answers no queries.
// [App.Drained] and [Config.StopAtEnd] wait for it. A fill does not read the records before offsets that you have set yourself. A table
// that is removed together with its stores and outputs misses nothing, so they can return without a fill.
func (t *Topology) PlanUpgrade(snapshot []byte, accept ...string) (steps []string, err error) {
	deployed, err := topology.Decode(snapshot)
	if err != nil {
		return nil, err
	}
	refused, steps := upgrade.Preview(t.impl().Graph(), deployed, accept)
	if len(refused) == 0 {
		return steps, nil
	}
	e := &UpgradeError{}
	for _, c := range refused {
		e.Changes = append(e.Changes, TopologyChange(c))
	}
	return steps, e
}
