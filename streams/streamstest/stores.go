package streamstest

import (
	"cmp"
	"fmt"
	"iter"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/adapt"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
)

// KeyValue opens a key-value store of the topology for inspection. It has the rows of all partitions, ordered by key.
//
// A method that takes one key uses the partition that has rows of that key, or else the one to which the key's bytes lead. It fails if
// several have such rows: the processor then stores the records of different keys under one, and they do not meet in production.
func KeyValue[K, V any](d *Driver, name string, key serde.Serde[K], value serde.Serde[V]) (statestore.KeyValue[K, V], error) {
	p, err := openParts(d, name, key, value, adapt.OpenKeyValue[K, V])
	if err != nil {
		return nil, err
	}
	p.rowsOf = func(s statestore.KeyValue[K, V], k K) iter.Seq2[statestore.Row[K, V], error] {
		return s.Range(k, k, statestore.Ascending)
	}
	return keyValueParts[K, V]{p}, nil
}

// Window is [KeyValue] for a window store.
func Window[K, V any](d *Driver, name string, key serde.Serde[K], value serde.Serde[V]) (statestore.Window[K, V], error) {
	p, err := openParts(d, name, key, value, adapt.OpenWindow[K, V])
	if err != nil {
		return nil, err
	}
	p.rowsOf = func(s statestore.Window[K, V], k K) iter.Seq2[statestore.Row[K, V], error] {
		return s.Fetch(k, 0, statestore.Forever, statestore.Ascending)
	}
	return windowParts[K, V]{p}, nil
}

// Session is [KeyValue] for a session store.
func Session[K, V any](d *Driver, name string, key serde.Serde[K], value serde.Serde[V]) (statestore.Session[K, V], error) {
	p, err := openParts(d, name, key, value, adapt.OpenSession[K, V])
	if err != nil {
		return nil, err
	}
	p.rowsOf = func(s statestore.Session[K, V], k K) iter.Seq2[statestore.Row[K, V], error] {
		return s.FetchSessions(k, 0, statestore.Forever, statestore.Ascending)
	}
	return sessionParts[K, V]{p}, nil
}

// Query calls f for each task that has the store. It lets package query read from a driver.
func (d *Driver) Query(store string, f func(id processor.TaskID, s processor.Stores) error) error {
	for _, p := range d.subtopologies {
		if _, ok := p.sub.Store(store); !ok {
			continue
		}
		for _, r := range p.tasks {
			if err := f(r.id, r.task.Host()); err != nil {
				return err
			}
		}
	}
	return nil
}

// parts is a store of all tasks. S is its typed interface.
type parts[K, V, S any] struct {
	stores      []S // by partition
	name, topic string
	key         serde.Serde[K]
	rowsOf      func(s S, key K) iter.Seq2[statestore.Row[K, V], error]
}

func openParts[K, V, S any](
	d *Driver, name string, key serde.Serde[K], value serde.Serde[V], open func(processor.Stores, string, serde.Serde[K], serde.Serde[V]) (S, error),
) (*parts[K, V, S], error) {
	p := &parts[K, V, S]{name: name, topic: graph.ChangelogTopic(d.app, name), key: key}
	err := d.Query(name, func(_ processor.TaskID, stores processor.Stores) error {
		s, err := open(stores, name, key, value)
		p.stores = append(p.stores, s)
		return err
	})
	if len(p.stores) == 0 {
		return nil, fmt.Errorf("no store is named %s", name)
	}
	return p, err
}

// owner returns the store for a key.
func (p *parts[K, V, S]) owner(key K) (none S, _ error) {
	if len(p.stores) == 1 {
		return p.stores[0], nil
	}
	encoded, err := p.key.Append([]byte{}, p.topic, key)
	if err != nil {
		return none, fmt.Errorf("key for store %s: %w", p.name, err)
	}
	var holders []int
	for i, s := range p.stores {
		for _, err := range p.rowsOf(s, key) {
			if err != nil {
				return none, err
			}
			holders = append(holders, i)
			break
		}
	}
	switch len(holders) {
	case 0:
		hashed := encoded[:max(0, len(encoded)-graph.EncodingOf(p.key).Tail)]
		return p.stores[graph.Hash(hashed)%uint32(len(p.stores))], nil
	case 1:
		return p.stores[holders[0]], nil
	default:
		return none, fmt.Errorf("store %s has the key %v in the partitions %v, since records of different keys write it: "+
			"repartition them by that key, or pass streamstest.Partitions(1) if the input has one partition", p.name, key, holders)
	}
}

// ofKey iterates over the rows that walk finds in the store for a key.
func (p *parts[K, V, S]) ofKey(key K, walk func(S) iter.Seq2[statestore.Row[K, V], error]) iter.Seq2[statestore.Row[K, V], error] {
	return func(yield func(statestore.Row[K, V], error) bool) {
		if s, err := p.owner(key); err != nil {
			yield(statestore.Row[K, V]{}, err)
		} else {
			walk(s)(yield)
		}
	}
}

// merged iterates over the rows that walk finds in all stores, by key.
func (p *parts[K, V, S]) merged(order statestore.Order, walk func(S) iter.Seq2[statestore.Row[K, V], error]) iter.Seq2[statestore.Row[K, V], error] {
	if len(p.stores) == 1 {
		return walk(p.stores[0])
	}
	return func(yield func(statestore.Row[K, V], error) bool) {
		var rows []statestore.Row[K, V]
		for _, s := range p.stores {
			for row, err := range walk(s) {
				if err != nil {
					yield(row, err)
					return
				}
				rows = append(rows, row)
			}
		}
		if err := adapt.SortRows(rows, p.key, p.topic, order); err != nil {
			yield(statestore.Row[K, V]{}, err)
			return
		}
		for _, row := range rows {
			if !yield(row, nil) {
				return
			}
		}
	}
}

// each calls f for every store, and returns the first error.
func (p *parts[K, V, S]) each(f func(S) error) (err error) {
	for _, s := range p.stores {
		err = cmp.Or(err, f(s))
	}
	return err
}
