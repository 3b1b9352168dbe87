package across

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/schema/sqlcatalog"
	"github.com/weirstream/weir/internal/tools/dbcopy/ddl"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// touchKind is MySQL's ON UPDATE CURRENT_TIMESTAMP. A column gets the time when an update changes another one, and does not set it.
const touchKind = "update time"

// compareTouches translates it into a trigger.
func (c *comparison) compareTouches(t *table) {
	for _, col := range t.columns {
		if c.to == sqldb.MySQL || !col.isAlterable() || len(t.columns) == 1 || !onUpdateClause.MatchString(col.Details.Extra) {
			continue
		}
		o, name := c.note(t.object(touchKind, col.Name)), fitName(t.name.Table+"_"+col.def.name+"_on_update")
		if c.suspended[strings.ToLower(name)] || slices.ContainsFunc(t.has.Others, func(theirs sqlcatalog.Other) bool { return theirs.Name == name }) {
			continue
		}
		d := ddl.Difference{Object: o, Phase: ddl.Cutover, Missing: true}
		if time := c.nowFor(col, value{kind: now, digits: col.Scale}); c.to == sqldb.PostgreSQL {
			d.Statements, d.Undo = c.postgresTouch(t, col, name, time)
		} else {
			d.Statements, d.Undo = c.sqliteTouch(t, col, name, time)
		}
		t.add(d)
	}
}

// postgresTouch needs two triggers to tell SET c = c, which is how an update keeps the time, from an update that does not name c. They run
// in the order of their names, and the first leaves a note for the second.
func (c *comparison) postgresTouch(t *table, col *column, name, time string) (statements, undo []string) {
	function, column, on := c.to.Qualified(sqldb.Name{Schema: t.name.Schema, Table: name}), c.to.Quote(col.def.name), c.to.Qualified(t.name)
	setting := "on_update.t" + hashedName(name)[len(hashedName(name))-8:]
	body := fmt.Sprintf(`BEGIN
  IF TG_NARGS > 0 THEN
    PERFORM set_config('%[1]s', 'named', true);
  ELSIF current_setting('%[1]s', true) = 'named' THEN
    PERFORM set_config('%[1]s', '', true);
  ELSIF NEW::text <> OLD::text THEN
    NEW.%[2]s := %[3]s;
  END IF;
  RETURN NEW;
END`, setting, column, time)
	return []string{
		fmt.Sprintf("CREATE OR REPLACE FUNCTION %s() RETURNS trigger LANGUAGE plpgsql AS %s; ", function, c.text(body)) +
			fmt.Sprintf("CREATE TRIGGER %s BEFORE UPDATE OF %s ON %s FOR EACH ROW EXECUTE FUNCTION %s('named'); ", c.to.Quote(fitName(" "+name)), column, on, function) +
			fmt.Sprintf("CREATE TRIGGER %s BEFORE UPDATE ON %s FOR EACH ROW EXECUTE FUNCTION %s()", c.to.Quote(name), on, function),
	}, []string{"DROP FUNCTION IF EXISTS " + function + "() CASCADE"}
}

func (c *comparison) sqliteTouch(t *table, col *column, name, time string) (statements, undo []string) {
	var changes []string
	for _, other := range t.columns {
		if quoted := c.to.Quote(other.def.name); !onUpdateClause.MatchString(other.Details.Extra) {
			changes = append(changes, "NEW."+quoted+" IS NOT OLD."+quoted)
		}
	}
	row := []string{"rowid = NEW.rowid"}
	if len(t.key) > 0 {
		row = nil
		for _, p := range t.key {
			row = append(row, c.to.Quote(p.Column)+" = NEW."+c.to.Quote(p.Column))
		}
	}
	return []string{
		fmt.Sprintf("CREATE TRIGGER %s AFTER UPDATE ON %s WHEN NEW.%s IS OLD.%[3]s AND (%s) BEGIN UPDATE %[2]s SET %[3]s = %[5]s WHERE %[6]s; END",
			c.to.Quote(name), c.to.Qualified(t.name), c.to.Quote(col.def.name), strings.Join(append(changes, "0"), " OR "), time, strings.Join(row, " AND ")),
	}, []string{"DROP TRIGGER IF EXISTS " + c.to.Quote(name)}
}
