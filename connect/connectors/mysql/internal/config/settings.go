// Package config parses the connector's configuration and opens database connections.
package config

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/internal/sourcestate"
	"github.com/weirstream/weir/connect/plugin"
)

// Settings is a parsed configuration.
type Settings struct {
	plugin.Config
	debezium.Filters // Schemas filters the databases
	KeyColumns       debezium.KeyColumns
	Edits            debezium.Edits
	Overrides        debezium.Overrides
	Signals          string           // the signal table
	MaxBatchSize     int              // maximum number of changes in a batch
	ServerID         uint32           // the connector's ID as a replica
	SnapshotMode     string           // one of the constants, never an older name
	LockingMode      string           // likewise
	ExternalRows     bool             // another program copies the first rows of each table; SnapshotMode is WhenNeeded then
	Warnings         []plugin.Problem // about driver parameters
	Log              *slog.Logger

	server *database.MySQLServer
}

// New reads a configuration and the TLS files that it names. It does not connect.
func New(c plugin.Config) (s *Settings, err error) {
	s = &Settings{
		Config: c, Signals: strings.TrimSpace(c.String("signal.data.collection")), MaxBatchSize: int(c.Int("max.batch.size")),
		ServerID: serverID(c), SnapshotMode: mode(c, "snapshot.mode"), LockingMode: mode(c, "snapshot.locking.mode"),
		ExternalRows: strings.TrimSpace(c.String("snapshot.mode")) == debezium.ExternalRows, Log: slog.New(slog.DiscardHandler),
	}
	if s.Overrides, err = debezium.NewOverrides(c); err != nil {
		return nil, err
	}
	if s.Filters, err = debezium.NewFilters(c); err != nil {
		return nil, err
	}
	if s.Schemas, err = debezium.NewFilter(c, "database"); err != nil {
		return nil, err
	}
	if s.Edits, err = debezium.NewEdits(c); err != nil {
		return nil, err
	}
	if s.KeyColumns, err = debezium.NewKeyColumns(c.String("message.key.columns")); err != nil {
		return nil, fmt.Errorf("message.key.columns: %w", err)
	}
	if c.Flag("include.query") && s.HidesColumns() {
		return nil, errors.New("include.query would show the values of masked and excluded columns; " +
			"set it to false, or remove the column filters and masks")
	}
	if err := s.resolveServer(); err != nil {
		return nil, err
	}
	return s, nil
}

// mode returns the value of a key under its current name. Percona's backup locks do not block writers, so neither may we.
func mode(c plugin.Config, key string) string {
	value := strings.TrimSpace(c.String(key))
	return cmp.Or(map[string]string{
		"schema_only": NoData, "schema_only_recovery": Recovery, "minimal_percona": LockNone, "minimal_percona_no_table_locks": LockNone,
		debezium.ExternalRows: WhenNeeded,
	}[value], value)
}

// serverID returns the configured ID, or one far above those that people choose. It is the same after a restart, so that the
// server closes the connection of a task that died.
func serverID(c plugin.Config) uint32 {
	return cmp.Or(uint32(c.Int("database.server.id")), 1<<30|crc32.ChecksumIEEE([]byte(c.String("name")+"/"+c.String("topic.prefix")))>>2)
}

// Captures reports whether the table filters include a table.
func (s *Settings) Captures(database, table string) bool {
	switch database {
	case "mysql", "sys", "information_schema", "performance_schema":
		return false
	}
	return s.IncludesTable(database, table)
}

// MustFollowCascades reports whether the connector is refused, or stops, if it could miss the rows that a foreign key deletes.
func (s *Settings) MustFollowCascades() bool {
	return s.String(sourcestate.ModeKey) != sourcestate.Archive
}

// HidesColumns reports whether the configuration filters, masks or truncates any column.
func (s *Settings) HidesColumns() bool {
	return len(s.Edits) > 0 || s.Has("column.include.list") || s.Has("column.exclude.list")
}

// LocksOtherEngines reports whether a snapshot locks the tables of engines such as MyISAM until it has read them.
func (s *Settings) LocksOtherEngines() bool { return !s.Has("snapshot.locking.mode") }

// IsMariaDBClass reports whether connector.class names Debezium's connector for MariaDB, in full or in short.
func (s *Settings) IsMariaDBClass() bool {
	return strings.Contains(strings.ToLower(s.String("connector.class")), "mariadb")
}

// HeartbeatTopic returns the name of the heartbeat topic.
func (s *Settings) HeartbeatTopic() string {
	return cmp.Or(s.String("topic.heartbeat.name"), s.String("topic.heartbeat.prefix")+s.String("topic.delimiter")+s.String("topic.prefix"))
}

// Guardrail returns a message if more tables are captured than guardrail.collections.max allows, and whether that is fatal.
func (s *Settings) Guardrail(tables int) (message string, fatal bool) {
	if limit := s.Int("guardrail.collections.max"); limit <= 0 || int64(tables) <= limit {
		return "", false
	}
	return fmt.Sprintf("the table filters match %d tables: narrow them, or raise guardrail.collections.max", tables),
		strings.EqualFold(s.String("guardrail.collections.limit.action"), "fail")
}

// Quote returns a qualified identifier, such as `shop`.`orders`.
func Quote(names ...string) string {
	quoted := make([]string, len(names))
	for i, name := range names {
		quoted[i] = "`" + strings.ReplaceAll(name, "`", "``") + "`"
	}
	return strings.Join(quoted, ".")
}
