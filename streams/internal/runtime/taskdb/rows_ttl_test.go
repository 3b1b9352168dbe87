package taskdb

import (
	"errors"
	"testing"

	"github.com/weirstream/weir/statestore"
)

func TestCopyAndDropWithATTL(t *testing.T) {
	spec := statestore.Spec{Name: "prices", Timestamped: true, TTLMs: 1}
	from, _ := dbWith(spec, textRow{Key: "tea", Value: "3"})
	to, _ := dbWith(statestore.Spec{Name: "other"})
	if err := errors.Join(copyStore(to, from, spec.Name, nil), dropStore(from, spec.Name, nil)); err != nil {
		t.Fatal(err)
	}
	for row := range from.Range(nil, nil, statestore.Ascending) {
		t.Errorf("%q is left", row.Key)
	}
	s, err := statestore.Open(to, spec, nil)
	if err != nil {
		t.Fatal(err)
	}
	expired, err := s.(interface {
		ExpireNext(int64, func([]byte, int64) error) (bool, error)
	}).ExpireNext(1, nil)
	if !expired || err != nil {
		t.Errorf("the copied row did not expire: %v", err)
	}
}
