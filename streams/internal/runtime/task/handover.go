package task

import (
	"fmt"

	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/graph"
)

// The buffer of a removed operator is restored into memory like any other store. Each row is forwarded and deleted in the same
// commit, so a rollback finds in the changelog exactly the rows that are still due.

// retiredStores returns the stores of the plan's handovers.
func retiredStores(p *fill.Plan) (stores []graph.Store) {
	if p != nil {
		for _, h := range p.Handovers {
			stores = append(stores, graph.Store{Name: h.Store, Logged: true})
		}
	}
	return stores
}

func (t *Task) handoverPhases(p *fill.Plan) (phases []phase) {
	for _, h := range p.Handovers {
		var receive func(*fill.Row) error
		step := t.deleteRows(t.storeState(h.Store), func(r *fill.Row) error {
			if err := receive(r); err != nil {
				return err
			}
			return t.settle()
		})
		phases = append(phases, phase{
			what: "handing over the rows of the removed store " + h.Store,
			begin: func() error {
				open, ok := t.router.Receivers[h.Node]
				if !ok {
					return fmt.Errorf("operator %s does not take them", h.Node)
				}
				receive = open(h.Store)
				t.routeToCurrent(func(from, child string) bool {
					return from != h.Node || child == h.Node || h.Path == nil || h.Path[child]
				})
				return nil
			},
			step: func() (bool, bool, error) {
				worked, done, err := step()
				if done && err == nil {
					t.setMark(h.Mark, fill.HandedOver)
				}
				return worked, done, err
			},
		})
	}
	return phases
}
