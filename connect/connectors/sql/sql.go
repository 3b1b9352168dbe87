// Package sql reads tables of PostgreSQL, MySQL, MariaDB and SQLite into topics, and writes
// topics into their tables, with the configurations of the JDBC connectors.
package sql

import (
	"github.com/weirstream/weir/connect/connectors/sql/internal/sink"
	"github.com/weirstream/weir/connect/connectors/sql/internal/source"
	"github.com/weirstream/weir/connect/plugin"
)

// Source reads tables into topics.
func Source() plugin.Connector { return source.Connector() }

// Sink writes topics into tables.
func Sink() plugin.Connector { return sink.Connector() }
