package plan

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// Config is the configuration of a connector.
type Config = map[string]string

// Connectors are the configurations of a copy's two connectors.
type Connectors struct{ Source, Sink Config }

// Overlay returns the configurations with the keys of others. An empty value removes a key.
func (c Connectors) Overlay(others ...Connectors) Connectors {
	out := Connectors{Config{}, Config{}}
	for _, layer := range append([]Connectors{c}, others...) {
		maps.Copy(out.Source, layer.Source)
		maps.Copy(out.Sink, layer.Sink)
	}
	for _, config := range []Config{out.Source, out.Sink} {
		maps.DeleteFunc(config, func(_, value string) bool { return value == "" })
	}
	return out
}

// maxRowBytes limits a change event, as JSON.
const maxRowBytes = 96 << 20

// TopicConfigs returns the configs of a table's topic. Nothing expires, so the target may be down for any time. The copy itself deletes
// what the sink has written.
func TopicConfigs() Config {
	return Config{
		"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1", "segment.ms": "86400000",
		"max.message.bytes": strconv.Itoa(maxRowBytes + 1<<20),
	}
}

// Preset returns the keys that keep every value, and that do not depend on the servers or the tables.
func Preset(name Name, source, target sqldb.Kind) Connectors {
	const converter = "org.apache.kafka.connect.json.JsonConverter"
	common := Config{ // the worker may have other defaults
		"key.converter": converter, "key.converter.schemas.enable": "true", "value.converter": converter, "value.converter.schemas.enable": "true",
		// A change of a key has the other key in a header, and without its schema, bytes would become text.
		"header.converter": converter, "header.converter.schemas.enable": "true",
	}
	// It stands for a long value that has not changed. The default is a text that a table can have.
	const placeholderKey = "unavailable.value.placeholder"
	placeholder := fmt.Sprintf("__weir_unchanged_%x", sha256.Sum256([]byte(name)))[:40]
	c := Connectors{Source: Config{
		"name": name.Source(), "topic.prefix": name.Prefix(), "skipped.operations": "none",
		// After a lost position, all rows are sent again. The source may be an older one then, so deletes wait for verify --repair.
		"snapshot.mode": "when_needed", "repair.mode": "auto",
		// With one partition, a truncation is in order with the rows.
		"topic.creation.default.partitions": "1", "topic.creation.default.replication.factor": "-1",
		"producer.override.max.request.size": strconv.Itoa(maxRowBytes),
		"tombstones.on.delete":               "false", "extended.headers.enabled": "false",
		"signal.enabled.channels": "kafka", "signal.kafka.topic": name.SignalTopic(), "incremental.snapshot.chunk.size": "4096",
	}, Sink: Config{
		"name": name.Sink(), "connector.class": "io.debezium.connector.jdbc.JdbcSinkConnector", "insert.mode": "upsert", "pk.mode": "record_key",
		"delete.enabled": "true", "truncate.enabled": "true", "write.as.replica": "true", "schema.evolution": "basic", "quote.sql.identifiers": "true",
		placeholderKey: placeholder,
		staleRowsKey:   "delete", // a table starts empty, or with the user's consent
	}}
	for key, value := range TopicConfigs() {
		c.Source["topic.creation.default."+key] = value
	}
	own := Config{
		"connector.class": "io.debezium.connector.mysql.MySqlConnector", "bigint.unsigned.handling.mode": "precise",
		"topic.naming.strategy": "io.debezium.schema.DefaultUnicodeTopicNamingStrategy",
	}
	if source == sqldb.PostgreSQL {
		own = Config{
			"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "slot.name": name.Slot(), "publication.name": name.Slot(),
			// A publication of all tables would make the server refuse updates in any table without a key.
			"publication.autocreate.mode": "filtered", "publish.via.partition.root": "true",
			"unavailable.value.read": "true", placeholderKey: placeholder, "interval.handling.mode": "string", "status.update.interval.ms": "1000",
			"database.initial.statements": "SET default_transaction_read_only = off", // to create the publication
			"topic.naming.strategy":       "io.debezium.schema.SchemaUnicodeTopicNamingStrategy",
		}
	}
	return c.Overlay(Connectors{common, common}, Connectors{Source: own}, schemaKeys(source, target))
}

// schemaKeys returns the keys that let the columns of the target be those that the comparison of the catalogs chooses.
func schemaKeys(source, target sqldb.Kind) (c Connectors) {
	c.Sink = Config{"narrow.columns": "false"} // the sink cannot tell a migration from a restore, after which the values are only in the target
	if source == sqldb.PostgreSQL {
		c.Source = Config{"generated.columns.read": "auto"}
	}
	if source == sqldb.PostgreSQL && target == source { // it computes them
		c.Source["generated.columns.read"] = "false"
	}
	return c
}

const staleRowsKey = "stale.rows"

// Upgrades returns the keys that a copy lacks if an earlier release began it. Its sink takes all rows for the source's only if the copy has
// created all its tables. The others may have rows that their user was told would stay.
func (d Databases) Upgrades(tables []string) Connectors {
	keys := schemaKeys(d.Source.Kind, d.Target.Kind)
	for _, table := range tables {
		if t := d.Target.Find(d.Selection.Target(d.Source.Kind, d.Target, d.NameOf(table))); t != nil && !d.HasCreated(t) {
			return keys
		}
	}
	return keys.Overlay(Connectors{Sink: Config{staleRowsKey: "delete"}})
}

// AddsColumns reports whether a sink may alter its tables, which a user can override.
func AddsColumns(sink Config) bool { return sink["schema.evolution"] == "basic" }

// Logins returns the keys with which the connectors reach the databases. The endpoints have references in place of their passwords.
func Logins(source, target sqldb.Endpoint) Connectors {
	c := Connectors{
		Source: Config{"database.hostname": source.Host, "database.port": source.Port, "database.user": source.User, "database.password": source.Password},
		Sink:   Config{"connection.url": jdbcURL(target), "connection.user": target.User, "connection.password": target.Password},
	}
	if tls := source.TLS; source.Kind == sqldb.PostgreSQL {
		maps.Copy(c.Source, Config{
			"database.dbname": source.Database, "database.sslmode": tls.Mode, "database.sslrootcert": tls.RootCert,
			"database.sslcert": tls.Cert, "database.sslkey": tls.Key,
			"database.channelBinding": source.ChannelBinding, "database.requireAuth": source.RequireAuth, "database.options": source.Options,
		})
	} else {
		c.Source["database.ssl.mode"], c.Source["database.ssl.truststore"] = mysqlTLS(tls)
		if source.ConnectTimeout > 0 {
			c.Source["connect.timeout.ms"] = strconv.FormatInt(source.ConnectTimeout.Milliseconds(), 10)
		}
	}
	return c
}

// mysqlTLS translates libpq's parameters, where a root certificate implies verify-ca.
func mysqlTLS(tls sqldb.TLS) (mode, roots string) {
	mode = map[string]string{"disable": "disabled", "require": "required", "verify-ca": "verify_ca", "verify-full": "verify_identity"}[tls.Mode]
	if tls.RootCert != "" && (mode == "" || mode == "required") {
		mode = "verify_ca"
	}
	if tls.RootCert != "system" {
		roots = tls.RootCert
	}
	return mode, roots
}

func jdbcURL(e sqldb.Endpoint) string {
	u := url.URL{Scheme: "postgresql", Host: e.Address(), Path: "/" + e.Database, RawQuery: e.Query()}
	switch e.Kind {
	case sqldb.SQLite:
		return "jdbc:sqlite:file:" + (&url.URL{Path: e.Database}).EscapedPath()
	case sqldb.MySQL:
		mode, roots := mysqlTLS(e.TLS)
		values := url.Values{"sslMode": {strings.ToUpper(cmp.Or(mode, "preferred"))}}
		if roots != "" {
			values.Set("serverSslCert", roots)
		}
		if e.ConnectTimeout > 0 {
			values.Set("connectTimeout", strconv.FormatInt(e.ConnectTimeout.Milliseconds(), 10))
		}
		u.Scheme, u.RawQuery = "mysql", values.Encode()
	default:
	}
	return "jdbc:" + u.String()
}

// isMapped reports whether the sink's format gives a table another name than its copy has.
func (d Databases) isMapped(n sqldb.Name) bool {
	return d.Selection.Format(d.Source.Kind, d.Target.Kind, n.Schema) != d.Selection.Format(d.Source.Kind, d.Target.Kind, "public") ||
		d.Selection.IsRespelled(d.Source.Kind, d.Target, n)
}

// mappedName returns the copy of a table as the sink's mapping names it.
func (d Databases) mappedName(n sqldb.Name) string {
	name := d.Selection.Target(d.Source.Kind, d.Target, n)
	if d.Target.Kind == sqldb.PostgreSQL {
		return sqldb.PostgreSQL.Qualified(name)
	}
	return sqldb.PostgreSQL.Quote(name.Table)
}

// Listing returns the keys that name the qualified tables of a copy.
//
// The tables are listed one by one, and not by the user's patterns. A new table thus joins only after it has been checked and created,
// and one without a key cannot stop the others.
func (d Databases) Listing(name Name, tables []string) Connectors {
	var captured, topics, mapping, columns []string
	for _, table := range slices.Sorted(slices.Values(OrNone(tables))) {
		captured, topics = append(captured, Expression(table)), append(topics, name.Topic(table))
		if n := d.NameOf(table); table != noTable && d.isMapped(n) {
			mapping = append(mapping, name.Topic(table)+":"+d.mappedName(n))
		}
	}
	for _, pattern := range d.Selection.ExcludeColumns {
		columns = append(columns, caseSensitive+`(?:[^.]*\.)?`+listed(sqldb.Pattern(pattern)))
	}
	schema, database := "${source.db}", listed(regexp.QuoteMeta(d.Source.Namespace))
	if d.Source.Kind == sqldb.PostgreSQL {
		schema, database = "${source.schema}", ""
	}
	format := strings.NewReplacer("${schema}", schema, "${table}", "${source.table}").Replace(d.Selection.Format(d.Source.Kind, d.Target.Kind, "public"))
	return Connectors{
		Source: Config{"table.include.list": strings.Join(captured, ","), "column.exclude.list": strings.Join(columns, ","), "database.include.list": database},
		Sink:   Config{"topics": strings.Join(topics, ","), "table.name.format": format, "topics.to.tables.mapping": strings.Join(mapping, ",")},
	}
}

// NameOf returns the parts of a qualified table, which may have been dropped.
func (d Databases) NameOf(table string) sqldb.Name {
	for at, c := range table { // either part may have dots
		if c != '.' {
			continue
		}
		if name := (sqldb.Name{Schema: table[:at], Table: table[at+1:]}); slices.ContainsFunc(d.Source.Named(name.Table), func(t *sqldb.Table) bool { return t.Name == name }) {
			return name
		}
	}
	schema, rest, _ := strings.Cut(table, ".")
	return sqldb.Name{Schema: schema, Table: rest}
}
