package counters

import (
	"context"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Mover moves the sequences of a target.
type Mover struct {
	Source, Target *sqldb.DB
	Catalogs       plan.Databases
	// MayStayAhead reports whether a sequence is not to be moved back. It gets the name of the source's table, or of a lone sequence.
	MayStayAhead func(name string) bool
	Say          func(format string, args ...any)
}

// Move moves each sequence of the target to where the source's is, or else beyond the values in its column.
func (m Mover) Move(ctx context.Context) error {
	d := m.Catalogs
	if d.Source.Kind == sqldb.MySQL && d.Target.Kind == sqldb.MySQL && d.Source.MariaDB == d.Target.MariaDB {
		return nil // the comparer has set them
	}
	var targets []sqldb.Sequence
	uses := map[sqldb.Sequence][]use{}
	for _, u := range usesOf(d) {
		if uses[u.target] = append(uses[u.target], u); len(uses[u.target]) == 1 {
			targets = append(targets, u.target)
		}
	}
	for _, s := range targets {
		if err := m.move(ctx, s, uses[s]); err != nil {
			return err
		}
	}
	return nil
}

// move lets a sequence continue after the last value of all its uses.
func (m Mover) move(ctx context.Context, s sqldb.Sequence, uses []use) error {
	now, err := m.Target.Counter(ctx, s)
	if err != nil {
		return err
	}
	wanted := sqldb.Counter{Descending: now.Descending}
	for _, u := range uses {
		if last, err := m.lastUsed(ctx, u, now.Descending); err != nil {
			return err
		} else if last != nil && (wanted.Last == nil || wanted.Before(last)) {
			wanted.Last = last
		}
	}
	// MariaDB shows a sequence at the end of its cache.
	switch isCached := m.Catalogs.Target.MariaDB && !s.OfTable; {
	case wanted.Last == nil:
		return nil
	case wanted.Before(now.Last) && m.goesBack(uses):
		return m.moveBack(ctx, s, uses, wanted)
	case !isCached && !now.Before(wanted.Last):
		return nil
	}
	if err := m.Target.Advance(ctx, s, wanted.Last); err != nil {
		return err
	}
	m.Say("advanced the sequence of %s beyond %d", uses[0].name, wanted.Last)
	return nil
}

// goesBack reports whether a sequence is to follow its source back. The comparer of a cloned schema does that itself.
func (m Mover) goesBack(uses []use) bool {
	return !m.Catalogs.Selection.ClonesPostgres(m.Source.Kind, m.Target.Kind) &&
		slices.ContainsFunc(uses, func(u use) bool { return u.source != sqldb.Sequence{} }) &&
		!slices.ContainsFunc(uses, func(u use) bool { return m.MayStayAhead(u.sourceName()) })
}

func (u use) sourceName() string {
	if u.from == nil {
		return u.source.Name.String()
	}
	return u.from.Name.String()
}

// moveBack refuses if the sequence would give a value again that only the target has. The copied columns are proven equal, so that is in
// another one.
func (m Mover) moveBack(ctx context.Context, s sqldb.Sequence, uses []use, to sqldb.Counter) (err error) {
	for _, t := range m.Catalogs.Target.Tables {
		for _, c := range t.Columns {
			if err == nil && c.Sequence == s && !slices.ContainsFunc(uses, func(u use) bool { return u.column == c }) {
				err = m.checkUnused(ctx, t, c, to)
			}
		}
	}
	if err == nil {
		err = m.Target.Rewind(ctx, s, to.Last)
	}
	if err != nil {
		return fmt.Errorf("the sequence of %s is ahead of the source's, which is at %d, and cannot be moved back: %w\n"+
			"advance the source's, or leave it ahead with --accept rows:%s", uses[0].name, to.Last, err, uses[0].sourceName())
	}
	m.Say("moved the sequence of %s back to %d, as in the source", uses[0].name, to.Last)
	return nil
}

func (m Mover) checkUnused(ctx context.Context, t *sqldb.Table, c *sqldb.Column, from sqldb.Counter) error {
	value, err := m.extreme(ctx, t, c, from.Descending)
	if value != nil && from.Before(value) {
		return fmt.Errorf("the target has used it up to %d in %s.%s", value, t.Name, c.Name)
	}
	return err
}

// extreme returns the value of a column of the target that a sequence reaches last, or nil.
func (m Mover) extreme(ctx context.Context, t *sqldb.Table, c *sqldb.Column, descending bool) (*big.Int, error) {
	if c == nil || c.Class != sqldb.Number {
		return nil, nil
	}
	function := map[bool]string{false: "max", true: "min"}[descending]
	text, err := m.Target.Value(ctx, "SELECT "+function+"("+m.Target.Kind.Quote(c.Name)+") FROM "+m.Target.Kind.From(t))
	whole, _, _ := strings.Cut(text, ".")
	value, _ := new(big.Int).SetString(whole, 10)
	return value, err
}

// lastUsed returns the value that a sequence is to continue after, or nil. The source's sequence decides: a row beyond it may have a
// special id, such as the largest integer.
func (m Mover) lastUsed(ctx context.Context, u use, descending bool) (*big.Int, error) {
	inColumn, err := m.extreme(ctx, u.table, u.column, descending)
	if err != nil || u.source == (sqldb.Sequence{}) {
		return inColumn, err
	}
	counter, err := m.Source.Counter(ctx, u.source)
	if err == nil && inColumn != nil && counter.Before(inColumn) {
		m.Say("warning: %s has the value %d, which its sequence has not reached, in the source either", u.name, inColumn)
	}
	return counter.Last, err
}
