package txn

import (
	"github.com/weirstream/weir/broker/internal/machine"
)

// durable is the state derived from the log, by transactional id. Only replay changes it.
type durable map[string]*transaction

// replay applies one record. Transactional records are skipped, because no coordinator writes them.
func (d durable) replay(r machine.Record) error {
	id, x, known, err := parse(r)
	switch {
	case err != nil:
		return err
	case !known || r.Txn != nil:
	case x == nil:
		delete(d, id)
	default:
		d[id] = x
	}
	return nil
}
