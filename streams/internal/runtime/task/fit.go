package task

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/statestore"
	"github.com/weirstream/weir/streams/internal/graph"
	"github.com/weirstream/weir/streams/internal/storedb"
)

// The positions of a task's database say what its rows are. Those of changelogs are
// under [PositionKey]; the others have a slash, which no topic has, so that earlier
// releases ignore them. A position cannot be deleted: a negative one is none.
const (
	unloggedKey  = "unlogged/"  // and a store: it has rows that its changelog lacks
	sourceKey    = "source/"    // and a topic: the offset up to which such rows reflect it
	inputKey     = "input/"     // and a topic with its id: the application read it when such rows were written
	moveKey      = "move/"      // and a store: a number that both copies have after a move
	spareKey     = "spare/"     // and a store: another copy of it was in use, so this one must not move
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
	for _, key := range append(p.changelogKeys(graph.ChangelogTopic(app, store)), unloggedKey+store, moveKey+store, spareKey+store) {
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
	if err := storedb.Drop(db, store, own); err != nil {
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
	Inputs        map[string]string // ids of the source topics of the whole application, without repartition topics

	// OnDoubt is told of a store without a changelog that keeps its rows although they may not fit; nil for nobody.
	OnDoubt func(store, why string)
}

// Fit deletes those stores from the database of a task whose rows do not belong to what
// the cluster has, so that they are restored. It is given the stores that the task keeps
// in this database, returns the reasons by store, and comes before [New].
//
// Rows that no changelog has are the only copy, and one sign is not enough to delete them.
func Fit(db statestore.DB, stores []graph.Store, c *Cluster) (dropped map[string]string, err error) {
	p, err := ReadPositions(db)
	if err != nil {
		return nil, err
	}
	present, err := storedb.Stores(db)
	if err != nil {
		return nil, err
	}
	dropped, notes := map[string]string{}, Positions{}
	c.forgetStale(stores, p, notes)
	reset, doubt := c.wasReset(stores, p, notes)
	for _, name := range present {
		if reset {
			dropped[name] = "the application was reset"
		} else if doubt != "" && c.OnDoubt != nil && !p.restorable(c.ApplicationID, name) {
			c.OnDoubt(name, doubt)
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

// forgetStale removes the position of a store whose logging is on again, if the changelog no
// longer has it. A changelog that was not in use may well have been deleted.
func (c *Cluster) forgetStale(stores []graph.Store, p, notes Positions) {
	for i := range stores {
		s := &stores[i]
		if !s.Logged || !p.has(unloggedKey+s.Name) {
			continue
		}
		tp := TP{graph.ChangelogTopic(c.ApplicationID, s.Name), c.Partition}
		for _, key := range p.changelogKeys(tp.Topic) {
			if key != PositionKey(tp.Topic, c.TopicIDs) || p[key] > c.Ends[tp] {
				notes[key] = none
				delete(p, key)
			}
		}
	}
}

// apply deletes stores, and marks those whose changelog will not have all of their rows.
func (c *Cluster) apply(db statestore.DB, stores []graph.Store, p, notes Positions, present []string, dropped map[string]string) error {
	// Logged stores go last: after a crash in between, their positions still show a reset.
	logs := func(name string) int { return len(p.changelogKeys(graph.ChangelogTopic(c.ApplicationID, name))) }
	for _, name := range slices.SortedFunc(maps.Keys(dropped), func(a, b string) int { return logs(a) - logs(b) }) {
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
	case present && p.has(unloggedKey+s.Name):
		return c.misfitUnlogged(db, s, p, max(at, start), end)
	case c.recreated(topic, p):
		return "its changelog was deleted and created again, or is that of another cluster", nil
	case at > end, known && at < start && !expires(s): // a store with a retention does not need what has expired
		return fmt.Sprintf("its changelog has offsets %d to %d, and its rows are at %d", start, end, at), nil
	case !present:
		return "", nil
	case !known && c.superseded(p, start, end):
		return writtenElsewhere, nil
	}
	return changed(db, s)
}

const writtenElsewhere = "its changelog was written elsewhere, and its rows are not from there"

// misfitUnlogged is misfit for a store with rows from a time without a changelog.
func (c *Cluster) misfitUnlogged(db statestore.DB, s *graph.Store, p Positions, at, end int64) (string, error) {
	if c.superseded(p, at, end) {
		return writtenElsewhere, nil
	}
	how, err := changed(db, s)
	if how != "" { // not an ErrChanged, which would have the database wiped
		err = fmt.Errorf("%s: its rows are in no changelog yet; deploy the changelog first and this change after it, "+
			"or call App.CleanUp to start without them", how)
	}
	return "", err
}

// superseded reports whether rows that were written without a changelog give way to
// a changelog that ends at end. One offset after a position may be a transaction marker.
func (c *Cluster) superseded(p Positions, at, end int64) bool {
	return end > at+min(at, 1) && !c.current(p)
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

// wasReset reports whether the application started over after the rows were written, so
// that stores without a changelog would count their input twice. That takes changelogs that
// were created again, and offsets that went back in the same input. Less than that is a
// doubt: offsets expire, topics are created again, and clusters are replaced. A standby does
// not know the offsets, and leaves a note for the active task.
func (c *Cluster) wasReset(stores []graph.Store, p, notes Positions) (reset bool, doubt string) {
	recreated, same := c.compareChangelogs(stores, p)
	recreated = recreated && !same || p.has(recreatedKey)
	if topic := c.replacedInput(p, notes); topic != "" {
		notes[recreatedKey] = none
		return false, "topic " + topic + " was created again, or is that of another cluster"
	}
	if len(c.Sources) == 0 {
		if recreated {
			notes[recreatedKey] = 1
		}
		return false, ""
	}
	if p.has(recreatedKey) {
		notes[recreatedKey] = none
	}
	switch again := c.readsAgain(p, recreated); {
	case recreated && again:
		return true, ""
	case again:
		return false, "its input is read again: the offsets were reset or have expired"
	case recreated:
		return false, "the changelogs of its task were created again"
	}
	return false, ""
}

// replacedInput notes the ids of the input topics, and returns one that had another id.
func (c *Cluster) replacedInput(p, notes Positions) (replaced string) {
	for key := range p {
		was, ok := strings.CutPrefix(key, inputKey)
		if topic, _, _ := strings.Cut(was, "@"); ok && c.Inputs[topic] != "" && was != PositionKey(topic, c.Inputs) {
			replaced, notes[key] = topic, none
		}
	}
	for topic, id := range c.Inputs {
		if key := inputKey + PositionKey(topic, c.Inputs); id != "" && !p.has(key) {
			notes[key] = 1
		}
	}
	return replaced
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

// readsAgain reports whether the rows reflect records that will be read again. Earlier releases
// kept no offsets: after new changelogs, a start from the beginning of all sources says so.
func (c *Cluster) readsAgain(p Positions, recreated bool) bool {
	fromStart, known := true, false
	for topic, s := range c.Sources {
		if p[sourceKey+topic] > s.Next {
			return true
		}
		fromStart = fromStart && s.Next <= s.Start
		known = known || p.has(sourceKey+topic)
	}
	return recreated && fromStart && !known
}
