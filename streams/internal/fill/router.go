package fill

import "github.com/weirstream/weir/statestore"

// Row is a serialized row of a store.
type Row = statestore.Row[[]byte, []byte]

// Router connects a task that has rows to send to its operators. The operators register when they are instantiated, and the task
// then opens only the edges that the rows must pass.
type Router struct {
	// Tables forward a row of a table's store as an insert, or as a deletion. They are keyed by store.
	Tables map[string]func(r *Row, deleted bool) error
	// Receivers return a function that takes a row of a removed buffer. They are keyed by node.
	Receivers map[string]func(store string) func(*Row) error
	// Target is the node of the feed that is being filled from a store, or empty.
	Target string
	// Rereading is set while source records pass a second time.
	Rereading bool
	// Replaying is set if the target may have rows that it must lose, so that operators forward a deletion for each row without a result.
	Replaying bool

	edges []*edge
	allow func(from, child string) bool
}

type edge struct {
	from, child string
	open        bool
}

// NewRouter returns a router whose edges are open.
func NewRouter() *Router {
	return &Router{Tables: map[string]func(*Row, bool) error{}, Receivers: map[string]func(string) func(*Row) error{}}
}

// Observe makes the tables call f before they forward a row. r may be nil.
func (r *Router) Observe(f func(store string, row *Row, deleted bool)) {
	if r == nil {
		return
	}
	for store, forward := range r.Tables {
		r.Tables[store] = func(row *Row, deleted bool) error {
			f(store, row, deleted)
			return forward(row, deleted)
		}
	}
}

// Edge returns the flag that says whether records may pass from a node to a child.
func (r *Router) Edge(from, child string) (open *bool) {
	e := &edge{from, child, r.allow == nil || r.allow(from, child)}
	r.edges = append(r.edges, e)
	return &e.open
}

// Route opens the edges for which allow returns true, and closes the others. nil opens all.
func (r *Router) Route(target string, allow func(from, child string) bool) {
	r.Target, r.Rereading, r.Replaying, r.allow = target, false, false, allow
	for _, e := range r.edges {
		e.open = allow == nil || allow(e.from, e.child)
	}
}
