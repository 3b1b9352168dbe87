package mysql

import (
	"context"
	"fmt"

	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
)

// sequence is a sequence of MariaDB.
type sequence struct {
	name    string
	options string // what follows the name
	next    string // the first value that no session has got or cached
	first   string // its bound at the end from which it counts
}

func (c *catalog) readSequence(ctx context.Context, name string) error {
	s := &sequence{name: name}
	rows, err := c.db.Rows(ctx, "SHOW CREATE SEQUENCE "+quote(name))
	if err != nil {
		return err
	}
	s.options = rows[0][1][lex(rows[0][1], "").at(2).to:]
	rows, err = c.db.Rows(ctx, "SELECT next_not_cached_value, if(increment < 0, maximum_value, minimum_value) FROM "+quote(name))
	for _, row := range rows {
		s.next, s.first, c.sequences[name] = row[0], row[1], s
	}
	return err
}

// settings returns the options that ALTER SEQUENCE takes.
func (s *sequence) settings() string {
	if ts := lex(s.options, ""); ts.has("ENGINE") {
		return s.options[:ts[ts.find("ENGINE")].from]
	}
	return s.options
}

func (x *comparison) copiesSequence(name string) bool { return x.isSelected(name) || x.usedNames[name] }

func (x *comparison) compareSequences() (found []ddl.Difference) {
	x.restarts = nil
	for _, s := range sorted(x.from.sequences) {
		if !x.copiesSequence(s.name) {
			continue
		}
		name, theirs := quote(x.targetName(s.name)), x.to.sequences[x.targetName(s.name)]
		switch d := (ddl.Difference{Object: x.listed(kindSequence, s.name), Missing: theirs == nil}); {
		case !x.to.isMariaDB():
			d.Phase, d.Obstacle = ddl.Cutover, "MySQL has no sequences; change the statements that use it"
			found = append(found, d)
			continue
		case theirs == nil:
			d.Statements = []string{"CREATE SEQUENCE " + name + s.options}
			found = append(found, d)
		case theirs.settings() != s.settings():
			d.Statements = []string{"ALTER SEQUENCE " + name + s.settings() + " RESTART"}
			found = append(found, d)
		}
		// SETVAL only moves forward, but unlike RESTART it can also use the sequence up.
		restart := ddl.Difference{Object: x.object(kindCounter, s.name), Phase: ddl.Cutover, Statements: []string{
			"ALTER SEQUENCE " + name + " RESTART WITH " + s.first, fmt.Sprintf("DO SETVAL(%s, %s, 0)", name, s.next),
		}}
		if x.restarts = append(x.restarts, restart); theirs == nil || theirs.next != s.next || theirs.settings() != s.settings() {
			found = append(found, restart)
		}
	}
	for _, theirs := range sorted(x.to.sequences) {
		if name := x.sourceName(theirs.name); name != "" && x.from.sequences[name] == nil && x.isSelected(name) && x.from.grants.Has("SELECT", name) {
			x.programs = append(x.programs, ddl.Difference{
				Object: x.object(kindSequence, name), Phase: ddl.Cutover, Surplus: true, Statements: []string{"DROP SEQUENCE " + quote(theirs.name)},
			})
		}
	}
	return found
}
