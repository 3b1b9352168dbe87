package task

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
)

// The positions of a task's database say what its rows are. Those of changelogs are
// under [PositionKey]; the others have a slash, which no topic has, so that earlier
// releases ignore them. A position cannot be deleted: a negative one is none.
const (
	unloggedKey  = "unlogged/"  // and a store: it has rows that its changelog lacks
	sourceKey    = "source/"    // and a topic: the offset up to which such rows reflect it
	unusedKey    = "unused/"    // and a store: since when the topology lacks it, in Unix seconds
	recreatedKey = "recreated/" // a standby found that all changelogs were created again
	none         = -1
)

// Positions are the positions of one database.
type Positions map[string]int64

// ReadPositions returns the positions that a database has.
func ReadPositions(db statestore.DB) (Positions, error) {
	p, err := db.Position()
	if err != nil {
		return nil, fmt.Errorf("read changelog positions: %w", err)
	}
	maps.DeleteFunc(p, func(_ string, at int64) bool { return at < 0 })
	return p, nil
}

func (p Positions) has(key string) bool {
	_, ok := p[key]
	return ok
}

// changelogKeys returns the keys of a topic, whatever its id was.
func (p Positions) changelogKeys(topic string) []string {
	var keys []string
	for key := range p {
		if name, _, _ := strings.Cut(key, "@"); name == topic {
			keys = append(keys, key)
		}
	}
	return keys
}

// of returns the positions that describe the rows of one store.
func (p Positions) of(app, store string) Positions {
	own := Positions{}
	for _, key := range append(p.changelogKeys(graph.ChangelogTopic(app, store)), unloggedKey+store, unusedKey+store) {
		if at, ok := p[key]; ok {
			own[key] = at
		}
	}
	return own
}

// restorable reports whether the changelog of a store has all of its rows.
func (p Positions) restorable(app, store string) bool {
	return !p.has(unloggedKey+store) && len(p.changelogKeys(graph.ChangelogTopic(app, store))) > 0
}

// drop deletes the rows of a store together with its positions.
func (p Positions) drop(db statestore.DB, app, store string) error {
	own := p.of(app, store)
	for key := range own {
		own[key] = none
		delete(p, key)
	}
	if err := statestore.Drop(db, store, own); err != nil {
		return fmt.Errorf("delete store %s: %w", store, err)
	}
	return nil
}

// Source is where the reading of a source partition continues.
type Source struct{ Start, Next int64 }

// Cluster is what the brokers have of one task.
type Cluster struct {
	ApplicationID string
	Partition     int32
	TopicIDs      map[string]string
	Starts, Ends  map[TP]int64      // of the changelogs
	Sources       map[string]Source // by topic; empty for a standby
}

// Fit deletes those stores from the database of a task whose rows do not belong to what
// the cluster has, so that they are restored. It is given the stores that the task keeps
// in this database, returns the reasons by store, and comes before [New].
func Fit(db statestore.DB, stores []graph.Store, c *Cluster) (dropped map[string]string, err error) {
	p, err := ReadPositions(db)
	if err != nil {
		return nil, err
	}
	present, err := statestore.Stores(db)
	if err != nil {
		return nil, err
	}
	dropped, notes := map[string]string{}, Positions{}
	if c.wasReset(stores, p, notes) {
		for _, name := range present {
			dropped[name] = "the application was reset"
		}
	}
	for i := range stores {
		s := &stores[i]
		if !s.Logged || dropped[s.Name] != "" {
			continue
		}
		why, err := c.misfit(db, s, p, slices.Contains(present, s.Name))
		if err != nil {
			return nil, err
		}
		if why != "" {
			dropped[s.Name] = why
		}
	}
	return dropped, c.apply(db, stores, p, notes, present, dropped)
}

// apply deletes stores, and marks those whose changelog will not have all of their rows.
func (c *Cluster) apply(db statestore.DB, stores []graph.Store, p, notes Positions, present []string, dropped map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(dropped)) {
		if err := p.drop(db, c.ApplicationID, name); err != nil {
			return err
		}
	}
	for i := range stores {
		s := &stores[i]
		kept := slices.Contains(present, s.Name) && dropped[s.Name] == ""
		if s.Persistent && !p.has(unloggedKey+s.Name) && (!s.Logged || kept && !p.restorable(c.ApplicationID, s.Name)) {
			notes[unloggedKey+s.Name] = 1
		}
	}
	if len(notes) == 0 {
		return nil
	}
	return db.Apply(&statestore.Batch{}, notes)
}

// misfit returns why the rows of a logged store cannot be used, or "".
func (c *Cluster) misfit(db statestore.DB, s *graph.Store, p Positions, present bool) (string, error) {
	topic := graph.ChangelogTopic(c.ApplicationID, s.Name)
	start, end := c.Starts[TP{topic, c.Partition}], c.Ends[TP{topic, c.Partition}]
	at, known := p[PositionKey(topic, c.TopicIDs)]
	switch {
	case c.recreated(topic, p):
		return "its changelog was deleted and created again, or is that of another cluster", nil
	case at > end, known && at < start && !expires(s): // a store with a retention does not need what has expired
		return fmt.Sprintf("its changelog has offsets %d to %d, and its rows are at %d", start, end, at), nil
	case !present:
		return "", nil
	case !p.restorable(c.ApplicationID, s.Name) && c.superseded(p, at, end):
		return "its changelog was written elsewhere, and its rows are not from there", nil
	}
	return changed(db, s)
}

// superseded reports whether rows that were written without a changelog give way to
// a changelog that ends at end. One offset after a position may be a transaction marker.
func (c *Cluster) superseded(p Positions, at, end int64) bool {
	return len(c.Sources) == 0 || end > at+min(at, 1) && !c.current(p)
}

// changed returns how the layout of a store differs from that on disk, or "".
func changed(db statestore.DB, s *graph.Store) (string, error) {
	wanted := spec(s)
	wanted.Logged = false
	opened, err := statestore.Open(db, wanted, nil)
	if errors.Is(err, statestore.ErrChanged) {
		return err.Error(), nil
	}
	if err != nil {
		return "", err
	}
	return "", opened.Close()
}

func expires(s *graph.Store) bool { return s.Kind == graph.Window || s.Kind == graph.Session }

// recreated reports whether the database has a position in another topic of this name.
func (c *Cluster) recreated(topic string, p Positions) bool {
	keys := p.changelogKeys(topic)
	return len(keys) > 0 && !slices.Contains(keys, PositionKey(topic, c.TopicIDs))
}

// current reports whether the rows reflect exactly the input that is committed.
func (c *Cluster) current(p Positions) bool {
	known := false
	for topic, s := range c.Sources {
		at, ok := p[sourceKey+topic]
		if ok && at != s.Next {
			return false
		}
		known = known || ok
	}
	return known
}

// wasReset reports whether the application started over after the rows were written.
// It is asked for stores without a changelog, which would count their input twice. A
// changelog that is still the same proves that it did not. A standby does not know the
// offsets, and leaves a note for the active task.
func (c *Cluster) wasReset(stores []graph.Store, p, notes Positions) bool {
	recreated, same := c.compareChangelogs(stores, p)
	if len(c.Sources) == 0 {
		if recreated && !same {
			notes[recreatedKey] = 1
		}
		return false
	}
	if p.has(recreatedKey) {
		notes[recreatedKey], recreated, same = none, true, false
	}
	if same || c.current(p) {
		return false
	}
	fromStart, again, known := c.compareSources(p)
	return recreated && (known || fromStart) || fromStart && again
}

func (c *Cluster) compareChangelogs(stores []graph.Store, p Positions) (recreated, same bool) {
	for i := range stores {
		if s := &stores[i]; s.Logged {
			topic := graph.ChangelogTopic(c.ApplicationID, s.Name)
			recreated = recreated || c.recreated(topic, p)
			same = same || p.has(PositionKey(topic, c.TopicIDs))
		}
	}
	return recreated, same
}

// compareSources reports whether all sources are read from their start, whether the rows
// reflect records that will be read again, and whether the database has offsets at all.
func (c *Cluster) compareSources(p Positions) (fromStart, again, known bool) {
	fromStart = true
	for topic, s := range c.Sources {
		fromStart = fromStart && s.Next <= s.Start
		again = again || p[sourceKey+topic] > s.Next
		known = known || p.has(sourceKey+topic)
	}
	return fromStart, again, known
}
