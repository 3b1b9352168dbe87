package sink

import (
	"context"
	"database/sql"
	"errors"
	"math"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/weirstream/weir/connect/connectors/sql/internal/database"
	"github.com/weirstream/weir/connect/plugin"
)

// mariadb is MySQL too.
type mariadb struct{ database.Dialect }

// exactText makes a, A, ä and "a " four keys and not one. MariaDB and MySQL have other names
// for it, and each reads its own comment.
const exactText = " CHARACTER SET utf8mb4 COLLATE /*M!100202 utf8mb4_nopad_bin */ /*!80017 utf8mb4_0900_bin */"

func (m mariadb) upsert(key, others []string) string {
	sets := make([]string, 0, len(others)+1)
	for _, name := range others {
		sets = append(sets, m.Quote(name)+" = VALUES("+m.Quote(name)+")")
	}
	if len(sets) == 0 {
		sets = append(sets, m.Quote(key[0])+" = "+m.Quote(key[0]))
	}
	return " ON DUPLICATE KEY UPDATE " + strings.Join(sets, ", ")
}

func (mariadb) typeOf(s *plugin.Schema, keyed bool) (string, error) {
	scale := s.Params[plugin.ScaleParam]
	if strings.Trim(scale, "0123456789") != "" || scale == "" {
		scale = "0"
	}
	text, bytes := "LONGTEXT", "LONGBLOB"
	if keyed { // those have no whole index
		text, bytes = "VARCHAR(256)"+exactText, "VARBINARY(256)"
	}
	return types{
		named: map[string]string{plugin.DecimalName: "DECIMAL(65," + scale + ")", plugin.DateName: "DATE", plugin.TimeName: "TIME(3)", plugin.TimestampName: "DATETIME(3)"},
		kinds: map[plugin.Kind]string{
			plugin.Int8: "TINYINT", plugin.Int16: "SMALLINT", plugin.Int32: "INT", plugin.Int64: "BIGINT", plugin.Float32: "FLOAT",
			plugin.Float64: "DOUBLE", plugin.Bool: "TINYINT(1)", plugin.String: text, plugin.Bytes: bytes,
		},
	}.of(s)
}

func (mariadb) value(s *plugin.Schema, data any) any { return written(s, data) }

// withoutTransactions returns the engine of a table that cannot take back what was written, ""
// for others.
func withoutTransactions(ctx context.Context, db *conn, t database.Table) (engine string, err error) {
	if !db.Kind.IsMySQL() {
		return "", nil
	}
	err = db.QueryRowContext(ctx, `SELECT t.engine FROM information_schema.tables t JOIN information_schema.engines e ON e.engine = t.engine AND e.transactions = 'NO'
		WHERE t.table_name = ? AND t.table_schema = CASE WHEN ? = '' THEN database() ELSE ? END`, t.Name, t.Schema, t.Schema).Scan(&engine)
	if errors.Is(err, sql.ErrNoRows) {
		return "", nil
	}
	return engine, err
}

// refuse knows that MariaDB keeps zeros for what is no number.
func (mariadb) refuse(_ *database.Column, f float64) bool { return math.IsNaN(f) || math.IsInf(f, 0) }

func (mariadb) blames(err error) bool {
	e := (*mysql.MySQLError)(nil)
	if !errors.As(err, &e) {
		return false
	}
	state := string(e.SQLState[:2])
	switch e.Number {
	case 1048, 1062, 1264, 1265, 1292, 1364, 1366, 1367, 1406, 1411, 1451, 1452, 1525, 3140, 3819, 4025, 4078:
		return true
	}
	return state == "22" || state == "23"
}

func (mariadb) duplicate(err error) bool {
	e := (*mysql.MySQLError)(nil)
	return errors.As(err, &e) && e.Number == 1062
}
