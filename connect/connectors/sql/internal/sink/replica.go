package sink

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/plugin"
)

// Captured changes already have the effects of the source's triggers and foreign keys, and those of different tables come in any order.
// A copy that has the same triggers and keys would repeat the effects, and reject a child that comes before its parent.

const replicaKey = "write.as.replica"

// begin starts a transaction. The settings of a replica are made for each one, so they hold for new connections and behind a pooler.
func (db *conn) begin(ctx context.Context, conn *sql.Conn, asReplica bool) (*sql.Tx, error) {
	if asReplica && db.Kind != database.PostgreSQL {
		setting := "SET foreign_key_checks = 0"
		if db.Kind == database.SQLite {
			setting = "PRAGMA foreign_keys = OFF" // it has no effect inside a transaction
		}
		if _, err := conn.ExecContext(ctx, setting); err != nil {
			return nil, err
		}
	}
	tx, err := conn.BeginTx(ctx, nil)
	if err != nil || !asReplica || db.Kind != database.PostgreSQL {
		return tx, err
	}
	if _, err = tx.ExecContext(ctx, "SET LOCAL session_replication_role = replica"); err == nil {
		return tx, nil
	}
	if isRefusal(err) {
		err = fmt.Errorf("%s=true: %w; ask a database administrator to run: GRANT SET ON PARAMETER session_replication_role TO %s "+
			"(before PostgreSQL 15, the user must be a superuser)", replicaKey, err, db.Quote(db.User()))
	}
	return nil, errors.Join(err, tx.Rollback())
}

// checkReplica returns an error if the user may not write as a replica.
func (db *conn) checkReplica(ctx context.Context) error {
	conn, err := db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	tx, err := db.begin(ctx, conn, true)
	if err != nil {
		return err
	}
	return tx.Rollback()
}

// effects says what the database does by itself when a table is written.
type effects struct {
	triggers []string
	children []string // the tables with a foreign key that acts on their rows

	// A foreign key follows or blocks a change of the key.
	followsKey, blocksKey bool

	fromBinlog bool // they were reported for such a change, which a tombstone does not show
}

// effectsQueries returns the queries for the triggers that run, and for the foreign keys into a table: each with its table, and its rules
// for updates and deletions.
func (s *sink) effectsQueries(t *table) (triggers, keys string, params []any) {
	switch s.db.Kind {
	case database.PostgreSQL:
		role := "current_setting('session_replication_role')"
		if s.asReplica {
			role = "'replica'"
		}
		enabled := `::text IN ('A', CASE ` + role + ` WHEN 'replica' THEN 'R' ELSE 'O' END)`
		const rule = ` WHEN 'c' THEN 'CASCADE' WHEN 'a' THEN 'NO ACTION' WHEN 'r' THEN 'RESTRICT' ELSE 'SET' END`
		return `WITH RECURSIVE tree(id) AS (SELECT to_regclass($1)::oid UNION ALL SELECT inhrelid FROM pg_inherits, tree WHERE inhparent = id)
			SELECT tgname::text FROM tree, pg_trigger WHERE tgrelid = id AND NOT tgisinternal AND tgtype::int & 28 <> 0 AND tgenabled` + enabled + `
			UNION SELECT rulename::text FROM tree, pg_rewrite WHERE ev_class = id AND ev_type <> '1' AND ev_enabled` + enabled + ` ORDER BY 1`,
			`SELECT conrelid::regclass::text, CASE confupdtype` + rule + `, CASE confdeltype` + rule + ` FROM pg_constraint
			WHERE contype = 'f' AND confrelid = to_regclass($1) ORDER BY 1`, []any{database.Quoted(s.db, t.Table)}
	case database.SQLite:
		return `SELECT name FROM sqlite_master WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE ORDER BY 1`,
			`SELECT m.name, k.on_update, k.on_delete FROM sqlite_master m, pragma_foreign_key_list(m.name) k
			WHERE m.type = 'table' AND k."table" = ? COLLATE NOCASE ORDER BY 1`, []any{t.Name}
	default:
		const schema = " = coalesce(nullif(?, ''), database()) ORDER BY 1"
		return "SELECT trigger_name FROM information_schema.triggers WHERE event_object_table = ? AND event_object_schema" + schema,
			"SELECT table_name, update_rule, delete_rule FROM information_schema.referential_constraints " +
				"WHERE referenced_table_name = ? AND constraint_schema" + schema, []any{t.Name, t.Schema}
	}
}

func (s *sink) readEffects(ctx context.Context, t *table) (e *effects, err error) {
	e = &effects{}
	if t.hidesKeys { // the triggers of a view are how it is written
		return e, nil
	}
	triggers, keys, params := s.effectsQueries(t)
	rows, err := s.db.QueryContext(ctx, triggers, params...)
	if e.triggers, err = database.Collect(rows, err, func(r *sql.Rows, name *string) error { return r.Scan(name) }); err != nil {
		return nil, err
	}
	type foreignKey struct{ child, onUpdate, onDelete string }
	rows, err = s.db.QueryContext(ctx, keys, params...)
	all, err := database.Collect(rows, err, func(r *sql.Rows, k *foreignKey) error { return r.Scan(&k.child, &k.onUpdate, &k.onDelete) })
	acts := func(rule string) bool { return rule != "NO ACTION" && rule != "RESTRICT" }
	for _, k := range all {
		e.followsKey, e.blocksKey = e.followsKey || acts(k.onUpdate), e.blocksKey || !acts(k.onUpdate)
		if (acts(k.onUpdate) || acts(k.onDelete)) && !slices.Contains(e.children, k.child) {
			e.children = append(e.children, k.child)
		}
	}
	return e, err
}

// checkEffects raises the conditions about a table's triggers and foreign keys before its first captured change is written.
func (s *sink) checkEffects(ctx context.Context, t *table, r *record) (err error) {
	if !r.captured || t.effects != nil && (t.effects.fromBinlog || !r.fromBinlog) {
		return nil
	}
	if t.effects, err = s.readEffects(ctx, t); err != nil {
		return fmt.Errorf("read the triggers and foreign keys of %s: %w", t.Table, err)
	}
	t.effects.fromBinlog = r.fromBinlog
	update := func(holds bool, code, predicate string) {
		if delete(s.warned, warningKey{t.Table, "", code}); holds {
			s.raise(code, t.Table, "", predicate)
		} else {
			s.resolve(code, t.Table, "")
		}
	}
	update(len(t.effects.triggers) > 0, targetTriggers, "has triggers or rules that run for each change, and may make the copy differ: "+
		strings.Join(t.effects.triggers, ", "))
	cascades := len(t.effects.children) > 0
	keys := "is the parent of foreign keys that cascade to " + strings.Join(t.effects.children, ", ")
	update(cascades && !s.asReplica, targetCascades, keys+", so a deletion can remove rows that the source has")
	if skipped := cascades && s.asReplica; r.fromBinlog || !skipped {
		update(skipped, cascadesNotApplied, keys+". The binlog lacks those changes, so such rows stay in the copy")
	}
	return nil
}

// movedKey returns the other key of a delete or create event that stands for an update of the key, or a null value.
func movedKey(from *plugin.Record, e *changeevent.Event) plugin.Value {
	name := "__debezium.newkey"
	if e.Op == changeevent.Write {
		name = "__debezium.oldkey"
	}
	for _, h := range from.Headers {
		if h.Name == name {
			return h.Value
		}
	}
	return plugin.Value{}
}

// addKeyChange plans to update the key of a row whose children follow it, since the deletion of the old key would delete them. The delete
// and the create event may come in either order, so both do that unless the new key exists.
func (s *sink) addKeyChange(ctx context.Context, b *batch, t *table, r *record) error {
	if !s.movesKey(t, r) {
		return nil
	}
	oldKey, newKey := s.keyParams(t, r)
	if newKey == nil {
		return nil
	}
	if r.kind != remove {
		oldKey, newKey = newKey, oldKey
	} else if passed, err := s.hasPassedKey(ctx, &r.placed, newKey); passed || err != nil {
		return err
	}
	st, name := &statement{table: t, kind: update}, database.Quoted(s.db, t.Table)
	key, sets := make([]field, len(r.key)), make([]string, len(r.key))
	for i, column := range r.key {
		key[i] = field{Column: s.column(t, column)}
		sets[i] = s.db.Quote(key[i].Name) + " = " + s.bind(st, key[i])
	}
	// MySQL may read the table of an UPDATE only through a derived table.
	st.text = "UPDATE " + name + " SET " + strings.Join(sets, ", ") + " WHERE " + s.condition(st, key)
	st.text += " AND NOT EXISTS (SELECT 1 FROM (SELECT 1 AS one FROM " + name + " WHERE " + s.condition(st, key) + " LIMIT 1) taken)"
	c := &change{statement: st, rows: 1, values: slices.Concat(newKey, oldKey, newKey)}
	if s.asReplica {
		b.changes = append(b.changes, single(t, update, "SET foreign_key_checks = 1"), c, single(t, update, "SET foreign_key_checks = 0"))
	} else {
		b.changes = append(b.changes, c)
	}
	return nil
}

// movesKey reports whether a record is to update the key of its row. As a replica, only MySQL can cascade without running triggers that
// it would not run anyway, and only a binlog lacks the changes of the children.
func (s *sink) movesKey(t *table, r *record) bool {
	if r.movedKey.IsNull() || t.effects == nil || !t.effects.followsKey || s.keys.mode != recordKey || s.mode == insert || !s.deletes {
		return false
	}
	return !s.asReplica || r.fromBinlog && s.db.Kind.IsMySQL() && !t.effects.blocksKey
}

// keyParams returns the parameters of a record's key and of r.movedKey, or nil if either does not fit. The header converter may have
// lost the schema of the second, so that of the first is used.
func (s *sink) keyParams(t *table, r *record) (own, other []any) {
	for _, name := range r.key {
		i, column := slices.Index(r.names, name), s.column(t, name)
		moved, _ := r.movedKey.Field(name)
		if column == nil || column.Generated || column.Identity || moved.IsNull() {
			return nil, nil
		}
		data, err := s.convert(t, name, r.schemas[i], moved.Data)
		a, _, ownErr := t.types[column.Name].Convert(r.schemas[i], r.values[i])
		b, _, otherErr := t.types[column.Name].Convert(r.schemas[i], data)
		// A header has bytes as base64 text.
		if _, isBytes := a.([]byte); errors.Join(err, ownErr, otherErr) != nil || isBytes && isString(data) {
			return nil, nil
		}
		own, other = append(own, a), append(other, b)
	}
	return own, other
}

func isString(data any) bool {
	_, ok := data.(string)
	return ok
}

func isForeignKeyError(err error) bool {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code == "23503" || e.Code == "23001"
	}
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return slices.Contains([]uint16{1216, 1217, 1451, 1452}, e.Number)
	}
	return strings.Contains(err.Error(), errDeferredKey.Error())
}

// explainForeignKey turns the violation of a foreign key by a captured change into an error of the task. The change is not at fault, and
// the worker would advise skipping it. A connector that skips records goes on doing so.
func (s *sink) explainForeignKey(b *batch, records int, err error) error {
	cause := plugin.BadRecords(err)[-1]
	if cause == nil || !b.captured || records > 1 || s.asReplica || !isForeignKeyError(cause) {
		return s.redact(err)
	}
	if s.redacts {
		cause = errors.New("a change violates a foreign key")
	}
	err = fmt.Errorf("%w; the changes of different tables come in any order, which a foreign key does not allow. Set %s=true, "+
		"or drop the foreign keys of the copy", cause, replicaKey)
	if s.tolerates {
		return plugin.BadRecord(-1, err)
	}
	return err
}
