package sqldb

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/go-sql-driver/mysql"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/schema/sqlcatalog"
)

// mysqlMode rejects a value rather than change it, and takes all that a table can hold.
const mysqlMode = "'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES'"

// MySQLSettings is the statement that gives a session its character sets, its time zone and its sql_mode back.
const MySQLSettings = "SET NAMES utf8mb4 COLLATE utf8mb4_general_ci, time_zone = '+00:00', sql_mode = " + mysqlMode

func newMySQLSession(e Endpoint) (_ session, err error) {
	if e.User == "" {
		return nil, errors.New("the URL names no user; write mysql://USER@HOST/DATABASE")
	}
	c := mysql.NewConfig()
	c.Net, c.Addr, c.DBName, c.User, c.Passwd = "tcp", e.Address(), e.Database, e.User, e.Password
	c.Timeout, c.MaxAllowedPacket, c.Logger = e.timeout(), 0, &mysql.NopLogger{}
	c.Params = map[string]string{
		"time_zone": "'+00:00'", "sql_mode": mysqlMode, "sql_quote_show_create": "1", "sql_select_limit": "18446744073709551615", "autocommit": "1",
		"foreign_key_checks": "0", "sql_safe_updates": "0", "net_write_timeout": "3600",
		"lock_wait_timeout": "60 /*!80000 , max_execution_time = 0 */ /*M!100300 , max_statement_time = 0 */", // each flavor skips the other's limit
	}
	if err := c.Apply(mysql.Charset("utf8mb4", "utf8mb4_general_ci")); err != nil {
		return nil, err
	}
	if c.TLS, err = mysqlTLS(e); err != nil {
		return nil, err
	}
	c.AllowFallbackToPlaintext = cmp.Or(e.TLS.Mode, "prefer") == "prefer" && e.TLS.RootCert == ""
	connector, err := mysql.NewConnector(c)
	if err != nil {
		return nil, err
	}
	return newDriverSession(sql.OpenDB(connector)), nil
}

// mysqlTLS follows libpq, where a root certificate implies verify-ca.
func mysqlTLS(e Endpoint) (*tls.Config, error) {
	if e.TLS.Mode == "disable" {
		return nil, nil
	}
	c := &tls.Config{ServerName: e.Host, MinVersion: tls.VersionTLS12}
	if e.TLS.RootCert != "" && e.TLS.RootCert != "system" {
		text, err := env.ReadFile(env.Real().FS, e.TLS.RootCert)
		if c.RootCAs = x509.NewCertPool(); err != nil || !c.RootCAs.AppendCertsFromPEM(text) {
			return nil, cmp.Or(err, fmt.Errorf("%s has no certificate in PEM", e.TLS.RootCert))
		}
	}
	c.InsecureSkipVerify = e.TLS.Mode != "verify-full" //nolint:gosec // the user's mode
	if c.InsecureSkipVerify && (e.TLS.Mode == "verify-ca" || e.TLS.RootCert != "") {
		c.VerifyConnection = func(s tls.ConnectionState) error {
			options := x509.VerifyOptions{Roots: c.RootCAs, Intermediates: x509.NewCertPool()}
			for _, certificate := range s.PeerCertificates[1:] {
				options.Intermediates.AddCert(certificate)
			}
			_, err := s.PeerCertificates[0].Verify(options)
			return err
		}
	}
	return c, nil
}

const (
	mysqlTables = `SELECT table_name, table_type, table_rows, table_comment, engine IN ('MyISAM', 'MRG_MyISAM', 'Aria', 'MEMORY')
		FROM information_schema.tables WHERE table_schema = database()`

	mysqlTriggers = `SELECT event_object_table, trigger_name FROM information_schema.triggers WHERE trigger_schema = database() ORDER BY action_order, 2`

	// MariaDB lists the collations that serve several character sets without those.
	mysqlCollations = `SELECT collation_name FROM information_schema.collations
		/*M!101001 UNION SELECT full_collation_name FROM information_schema.collation_character_set_applicability */`
)

func readMySQL(ctx context.Context, db *DB, c *Catalog) error {
	about, err := db.Rows(ctx, "SELECT database(), concat_ws(' ', @@hostname, @@port, @@server_id, @@datadir, database()), version(), @@lower_case_table_names")
	if err != nil {
		return err
	}
	c.Namespace, c.Identity, c.MariaDB, c.FoldsCase = about[0][0], about[0][1], strings.Contains(about[0][2], "MariaDB"), about[0][3] != "0"
	rows, err := db.ListTables(ctx, mysqlTables)
	if err != nil {
		return err
	}
	tables := map[string]*Table{}
	for _, row := range rows {
		t := &Table{Name: Name{c.Namespace, row[0]}, Rows: int64(number(row[2])), Comment: row[3], ReadsLock: row[4] == "1"}
		switch row[1] {
		case "SEQUENCE":
			c.Sequences = append(c.Sequences, Sequence{Name: t.Name})
		case "SYSTEM VERSIONED":
			t.Versioned, t.Uncapturable = true, "it is system-versioned, so the binlog does not tell its rows from their history"
			fallthrough
		case "BASE TABLE":
			tables[row[0]], c.Tables = t, append(c.Tables, t)
		}
	}
	return errors.Join(c.describe(ctx, db, sqlcatalog.MySQL, mysqlColumn), readTriggers(ctx, db, tables, mysqlTriggers),
		readSet(ctx, db, c.Collations, mysqlCollations), readMySQLPrivileges(ctx, db, c))
}

// readMySQLPrivileges finds out what the catalog may have left out.
func readMySQLPrivileges(ctx context.Context, db *DB, c *Catalog) error {
	isDenied := func(table string) bool {
		const tableDenied, columnDenied = 1142, 1143
		_, err := db.Rows(ctx, "SELECT * FROM "+MySQL.Quote(table)+" LIMIT 0")
		e, ok := errors.AsType[*mysql.MySQLError](err)
		return ok && (e.Number == tableDenied || e.Number == columnDenied)
	}
	// Only a user who may read the whole database is told that a table does not exist.
	c.MayHideTables = isDenied("weir: no such table")
	for _, t := range c.Tables {
		t.HidesColumns = c.MayHideTables && isDenied(t.Name.Table)
	}
	grants, err := db.Grants(ctx, c.Namespace)
	isHeld := func(privilege string) bool { return grants.Has(privilege, "") }
	if missing := slices.DeleteFunc(strings.Fields("SELECT INSERT UPDATE DELETE CREATE ALTER DROP"), isHeld); len(missing) > 0 {
		c.MissingGrants = []string{"GRANT " + strings.Join(missing, ", ") + " ON " + MySQL.Quote(c.Namespace) + ".* TO " + grants.Account}
	}
	c.MayHideTriggers, c.MayHideEvents, c.MayHideRoutines = !isHeld("TRIGGER"), !isHeld("EVENT"), !db.ListsRoutines(ctx, grants)
	return err
}

func mysqlColumn(t *Table, from *sqlcatalog.Column) (c *Column, sorted bool) {
	c = &Column{
		Type: from.Kind, Declared: from.Declared, Generated: from.Expression, Collation: from.Collation,
		Length: cmp.Or(from.Length, from.Precision), Scale: cmp.Or(from.Scale, from.Digits),
	}
	c.Class = classOf(c.Type, map[Class]string{
		Number: "tinyint smallint mediumint int bigint decimal year", Float32: "float", Float64: "double", Bits: "bit",
		Bytes: "binary varbinary tinyblob blob mediumblob longblob vector", Date: "date", Timestamp: "datetime timestamp", Time: "time",
		UUID: "uuid", JSON: "json",
		Geometry: "geometry point linestring polygon multipoint multilinestring multipolygon geometrycollection geomcollection",
	})
	if from.AutoIncrement {
		c.Sequence = Sequence{Name: t.Name, OfTable: true}
	} else if name, ok := strings.CutPrefix(from.Default, "nextval("+MySQL.Quote(t.Name.Schema)+".`"); ok && strings.HasSuffix(name, "`)") {
		c.Sequence = Sequence{Name: Name{t.Name.Schema, strings.ReplaceAll(strings.TrimSuffix(name, "`)"), "``", "`")}} // of MariaDB
	}
	return c, !sortsOddly(c)
}

// sortsOddly reports whether MySQL sorts a column in another way than it compares it with the text of its values.
func sortsOddly(c *Column) bool {
	charset, _, _ := strings.Cut(c.Collation, "_")
	return slices.Contains([]string{"enum", "set", "bit", "float", "double"}, c.Type) ||
		!slices.Contains([]string{"", "ascii", "latin1"}, charset) && !strings.HasPrefix(charset, "utf")
}
