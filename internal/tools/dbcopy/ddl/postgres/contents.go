package postgres

import (
	"context"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Contents implements [ddl.Finisher]. The materialized views may read all that precedes them.
func (c *Comparer) Contents(ctx context.Context) (differences []ddl.Difference, err error) {
	err = c.compare(ctx, func(x *comparison) error {
		c.watches, c.sealing = nil, x.last
		for _, list := range []func(context.Context) ([]ddl.Difference, error){
			x.ownersAndPrivileges, x.largeObjects, x.extensionRows, x.sequenceValues, x.refreshes,
		} {
			some, err := list(ctx)
			if err != nil {
				return err
			}
			differences = append(differences, some...)
		}
		return x.err
	})
	return differences, err
}

// sequenceState is where a sequence is.
type sequenceState struct {
	last               *big.Int
	isCalled, descends bool
}

// sequenceValues makes each sequence give the source's next value.
func (x *comparison) sequenceValues(ctx context.Context) (differences []ddl.Difference, err error) {
	all := slices.DeleteFunc(slices.Clone(x.want.objects), func(o *object) bool {
		return o.Kind != sequenceKind && o.Kind != identityKind || o.leftOut || o.twin == nil || o.twin.Relation != o.Relation
	})
	const perQuery = 200 // each takes a lock
	for some := range slices.Chunk(all, perQuery) {
		names := make([]string, len(some))
		for i, o := range some {
			names[i] = o.Relation
		}
		ours, sourceErr := readSequences(ctx, x.from, names)
		theirs, targetErr := readSequences(ctx, x.to, names)
		if err := errors.Join(sourceErr, targetErr); err != nil {
			return nil, err
		}
		for i, o := range some {
			if theirs[i].last.Cmp(ours[i].last) == 0 && theirs[i].isCalled == ours[i].isCalled {
				continue
			}
			d := difference(o, ddl.Cutover, setSequence(o.Relation, ours[i]))
			if d.Kind = "sequence value"; theirs[i].isCalled && ours[i].willGive(theirs[i].last) {
				if d.Obstacle, err = x.ownValues(ctx, o, ours[i]); err != nil {
					return nil, err
				}
			}
			differences = append(differences, d)
		}
	}
	return differences, nil
}

// willGive reports whether a value lies ahead of a sequence.
func (s sequenceState) willGive(value *big.Int) bool {
	order := value.Cmp(s.last)
	return order == 0 && !s.isCalled || order != 0 && (order < 0) == s.descends
}

// ownValues returns the obstacle to moving a sequence of the target back, or "": it would give a value again that only the target has.
func (x *comparison) ownValues(ctx context.Context, o *object, ours sequenceState) (string, error) {
	for _, user := range append(slices.Clone(o.twin.dependents), o.twin) {
		column := user.owner
		if user.Kind != defaultKind && user.Kind != identityKind || column.top().Kind != ddl.Table || !isInteger(column.Base) && column.Base != "numeric" {
			continue
		}
		query := fmt.Sprintf("SELECT trunc(%s(%s)::numeric) FROM %s", map[bool]string{false: "max", true: "min"}[ours.descends], column.Ident, column.From)
		extreme, err := x.to.Value(ctx, query)
		value, ok := new(big.Int).SetString(extreme, 10)
		if err == nil && (!ok || !ours.willGive(value)) {
			continue
		}
		var inSource string
		if err == nil && column.twin != nil && !column.twin.leftOut {
			inSource, err = x.from.Value(ctx, query)
		}
		if err != nil {
			return "", fmt.Errorf("read the values of %s: %w", column.Name, err)
		} else if inSource != extreme {
			return fmt.Sprintf("the source's is at %d, and the target has used it up to %s in %s; advance the source's beyond that", ours.last, extreme, column.Name), nil
		}
	}
	return "", nil
}

func setSequence(name string, s sequenceState) string {
	return fmt.Sprintf("SELECT setval(%s, '%d', %t)", literal(name), s.last, s.isCalled)
}

func readSequences(ctx context.Context, db *sqldb.DB, names []string) ([]sequenceState, error) {
	queries := make([]string, len(names))
	for i, name := range names {
		queries[i] = fmt.Sprintf("SELECT %d, last_value, is_called, seqincrement < 0 FROM %s, pg_sequence WHERE seqrelid = %s::regclass", i, name, literal(name))
	}
	rows, err := db.Rows(ctx, strings.Join(queries, " UNION ALL ")+" ORDER BY 1")
	if err != nil {
		return nil, fmt.Errorf("read the sequences of %s: %w; its user needs SELECT on them", db.Endpoint, err)
	}
	states := make([]sequenceState, len(rows))
	for i, row := range rows {
		last, _ := new(big.Int).SetString(row[1], 10)
		states[i] = sequenceState{last, row[2] == "t", row[3] == "t"}
	}
	return states, nil
}

// sessionQuery returns a statement that gives a transaction the settings with which the source's own sessions begin.
const sessionQuery = `SELECT 'SELECT ' || string_agg(format('set_config(%L, %L, true)', name, reset_val), ', ') FROM pg_settings
	WHERE lower(name) IN ('search_path', 'timezone', 'datestyle', 'intervalstyle', 'bytea_output', 'extra_float_digits', 'default_text_search_config')`

// refreshes fills the materialized views that have rows in the source, each after those that it reads. Row security comes only with the
// seal, so a refresh that it may concern has it for the time of its transaction. Otherwise the view would show what its owner may not see.
func (x *comparison) refreshes(ctx context.Context) (differences []ddl.Difference, err error) {
	var secured []*object
	var enable, disable []string
	for _, o := range x.want.objects {
		if (o.Kind == rowSecurityKind || o.Kind == forcedSecurityKind) && !o.leftOut && o.twin == nil && o.owner.twin != nil {
			secured, enable, disable = append(secured, o.owner), append(enable, o.Create), append(disable, o.Drop)
		}
	}
	settings, err := x.from.Value(ctx, sessionQuery)
	for _, o := range x.want.sorted(needsOf) {
		if !o.Populated || o.leftOut || o.twin == nil {
			continue
		}
		statements := []string{settings, "SET LOCAL row_security = on", "REFRESH MATERIALIZED VIEW " + o.Relation}
		if slices.ContainsFunc(secured, o.mayQuery) { // all, since a policy may read other tables
			statements = slices.Concat(enable, statements, disable)
		}
		differences = append(differences, difference(o, ddl.Cutover, statements...))
	}
	return differences, err
}

// mayQuery reports whether a view may read a table, also through other views. The catalog does not know what a routine reads.
func (o *object) mayQuery(table *object) bool {
	for i, views := 0, []*object{o}; i < len(views); i++ {
		for _, other := range views[i].needs {
			if other = other.top(); other == table || other.isRoutine() {
				return true
			} else if other.Kind == viewKind && !slices.Contains(views, other) {
				views = append(views, other)
			}
		}
	}
	return false
}

func (o *object) isRoutine() bool { return strings.HasPrefix(o.Address, "1255/") }
