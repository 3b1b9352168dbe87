package job

import (
	"errors"
	"fmt"
	"runtime/debug"
	"slices"

	"github.com/weirstream/weir/streams/internal/fill"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/runtime/taskdb"
)

// migrationPhases returns the migrations that run before the operators start, which may read their stores, and those that run
// afterwards, because they may have deletions to forward.
func (d *deployment) migrationPhases() (before, after []phase, err error) {
	for _, s := range d.Stores {
		if !s.Migrating() {
			continue
		}
		empty, err := (&cursor{store: s.Rows}).step(0, nil)
		if err != nil {
			return nil, nil, err
		}
		if empty {
			s.Version.Set(s.Desc.Version(), false)
			continue
		}
		next := s.Version.Number + 1
		if s.Version.Migrating {
			next--
		}
		first := slices.IndexFunc(s.Desc.Migrations, func(m graph.Migration) bool { return m.Version == next })
		if first < 0 {
			return nil, nil, fmt.Errorf("store %s has rows of version %d, and the program has no streams.Migrate to version %d: "+
				"put it back, and keep it until every task has run it", s.Desc.Name, next-1, next)
		}
		for _, to := range s.Desc.Migrations[first:] {
			if m := (&migration{d: d, s: s, to: to, table: d.tableOf(s), checked: map[bool]bool{}}); m.table != nil {
				after = append(after, m.phase())
			} else {
				before = append(before, m.phase())
			}
		}
	}
	return before, after, nil
}

// tableOf returns the node that forwards the changes of a store, or nil if no operator gets them.
func (d *deployment) tableOf(s *Store) *graph.Node {
	i := slices.IndexFunc(d.subtopology().Nodes, func(n graph.Node) bool { return n.Rows == s.Desc.Name && len(n.Children) > 0 })
	if i < 0 {
		return nil
	}
	return &d.subtopology().Nodes[i]
}

// migration converts the rows of a store to one version.
type migration struct {
	d      *deployment
	s      *Store
	to     graph.Migration
	table  *graph.Node
	cursor *cursor
	rows   []convertedRow // of one step
	bytes  []byte         // their keys

	checked map[bool]bool // whether a deletion may be forwarded, by whether it lacks a value
}

type convertedRow struct {
	fill.Row // with the new value
	logKey   []byte
	keep     bool
}

func (m *migration) phase() phase {
	return phase{Job: m, what: fmt.Sprintf("migrating store %s to version %d", m.s.Desc.Name, m.to.Version), begin: m.begin}
}

func (m *migration) begin() (err error) {
	if m.cursor = (&cursor{store: m.s.Rows}); m.table != nil {
		m.d.routeToCurrent(nil)
	}
	switch v := &m.s.Version; {
	case !v.Migrating:
		v.Order = taskdb.RowOrder(&m.s.Desc)
	case v.Order != taskdb.RowOrder(&m.s.Desc):
		return errors.New("it has begun with another retention or grace period: undo that change until the migration is complete")
	default:
		m.cursor.next, err = m.cursor.store.Position(v.Last)
		m.cursor.next = append(m.cursor.next, 0)
	}
	return err
}

// Step implements Job.
func (m *migration) Step() (Status, error) {
	m.rows, m.bytes = m.rows[:0], m.bytes[:0]
	done, err := m.cursor.step(rowsPerStep, m.convert)
	if err != nil {
		return Waiting, err
	}
	for i := range m.rows {
		r := &m.rows[i]
		if err := m.s.Rows.Restore(r.logKey, r.stored(), r.Timestamp); err != nil {
			return Waiting, err
		}
	}
	if err := m.forwardDeletions(); err != nil {
		return Waiting, err
	}
	v := &m.s.Version
	for i := range m.rows {
		r := &m.rows[i]
		v.Set(m.to.Version, !done || i < len(m.rows)-1)
		if v.Last = append(v.Last[:0], r.logKey...); m.s.Desc.Logged {
			if err := m.s.Log.LogNow(r.logKey, r.stored(), r.Timestamp); err != nil {
				return Waiting, err
			}
		}
	}
	v.Set(m.to.Version, !done)
	m.d.rows += int64(len(m.rows))
	if m.s.Rows.PendingBytes() >= maxMigratedBytes {
		m.d.Commit.Requested = true
	}
	return doneIf(done), nil
}

// maxMigratedBytes is the size of converted rows that causes a commit.
const maxMigratedBytes = 16 << 20

// stored returns the row's value in the store and the changelog.
func (r *convertedRow) stored() []byte {
	if !r.keep {
		return nil
	}
	return r.Value
}

// convert adds a row to the step.
func (m *migration) convert(position []byte, r *fill.Row) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
		if err != nil {
			err = fmt.Errorf("key %s: %w", taskdb.FormatKey(r.Key), err)
		}
	}()
	start := len(m.bytes)
	if m.bytes, err = m.cursor.store.LogKey(m.bytes, position); err != nil {
		return err
	}
	c := convertedRow{Row: *r, logKey: m.bytes[start:]}
	c.Key = c.logKey[:len(r.Key)]
	for {
		if c.Value, c.keep, err = m.to.Convert(m.s.Topic, r.Key, r.Value); !m.d.AwaitService(err) {
			m.rows = append(m.rows, c)
			return err
		}
	}
}

// forwardDeletions passes the step's deleted rows to the operators downstream. Their results are acknowledged before the store's
// tombstones are sent, because a restored store could not repeat the deletion.
func (m *migration) forwardDeletions() error {
	deleted := false
	for i := range m.rows {
		r := &m.rows[i]
		if r.keep || m.table == nil {
			continue
		}
		if !m.checked[r.Value == nil] {
			if err := m.checkDeletion(r); err != nil {
				return fmt.Errorf("key %s: %w", taskdb.FormatKey(r.Key), err)
			}
			m.checked[r.Value == nil] = true
		}
		deleted = true
		if err := m.d.router.Tables[m.s.Desc.Name](&r.Row, true); err != nil {
			return err
		}
		if err := m.d.Settle(); err != nil {
			return err
		}
	}
	if !deleted {
		return nil
	}
	return m.d.AwaitOutput()
}

// checkDeletion returns an error if the operators downstream would not get what they need to retract a row.
func (m *migration) checkDeletion(r *convertedRow) (err error) {
	if m.to.Version != m.s.Desc.Version() {
		return errors.New("it deletes rows that other operators depend on, and a later migration follows: deploy them one at a time")
	}
	x := m.d.Graph.Index()
	x.Walk(m.table.Name, func(n *graph.Node) []string { return n.Children }, func(n *graph.Node) bool {
		for _, store := range n.Stores {
			if s := m.d.store(store); s != nil && s != m.s && s.Migrating() {
				err = fmt.Errorf("it deletes rows that reach store %s, which is not migrated yet: deploy the migrations one at a time", store)
			}
		}
		if r.Value == nil && n != m.table && n.Role != graph.Changes {
			err = fmt.Errorf("the function deletes the row and returns a zero value, but %s at %s needs the row to retract it: "+
				"return the converted row and false", n.Call, n.Pos)
		}
		return err == nil && n.Role != graph.Changes
	})
	return err
}
