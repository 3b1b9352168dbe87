package sink

import (
	"cmp"
	"log/slog"

	"github.com/weirstream/weir/connect/connectors/internal/database"
	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/newcolumn"
	"github.com/weirstream/weir/connect/connectors/sql/internal/report"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/internal/sinkstate"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/redelivery/dlqheaders"
)

// setup is what all parts of a sink share: the settings, the database and the connector's state.
type setup struct {
	mapping

	connector   string
	address     string // of the database
	retryTopic  string // of replayed dead letters
	create      bool
	evolve      bool
	adopts      bool // the tables that it has created evolve, although auto.evolve is not set
	guards      bool // write.as.replica is not set, so triggers and cascades stop the task
	exactlyOnce bool // offsets are stored in the same database as the rows
	asReplica   bool
	tolerates   bool // the worker skips records that fail
	ownsRows    bool // the user has said that a table has only the rows of its source

	db       *dbtable.Conn
	catalog  *dbtable.Catalog
	composer *dbtable.Composer
	report   *report.Reporter
	log      *slog.Logger
	state    sinkstate.Store   // nil outside of a worker
	resends  sinkstate.Resends // zero outside of a worker
	route    []byte            // buffer for the keys of maps
}

func newSetup(t plugin.Task, m mapping, db *dbtable.Conn) *setup {
	c := t.Config
	m.names.Fold = m.names.Fold && db.Kind == database.PostgreSQL // in the other databases, quoting does not affect case
	m.types = changeevent.Types{Database: db.Kind}
	m.chooser = newcolumn.Chooser{
		Database: db.Types.Columns(), PostGIS: db.Quote(c.String("dialect.postgres.postgis.schema")), Events: m.events != nil, KeepsOffsets: !m.narrows,
	}
	basic := sinkkeys.Enum(c, "schema.evolution") == "basic"
	s := &setup{
		mapping: m, db: db, log: t.Log, report: report.New(t), connector: t.Connector, address: c.String("connection.url"),
		retryTopic: dlqheaders.RetryTopic(cmp.Or(c.String("consumer.override.group.id"), "connect-"+t.Connector)),
		create:     c.Flag("auto.create") || basic, evolve: c.Flag("auto.evolve") || basic, exactlyOnce: c.Flag("exactly.once"),
		asReplica: c.Flag(sinkkeys.Replica), guards: !c.Has(sinkkeys.Replica), tolerates: sinkkeys.Enum(c, "errors.tolerance") == "all",
	}
	s.ownsRows = sinkkeys.Enum(c, sinkstate.StaleRowsKey) == "delete"
	s.adopts = s.create && !c.Has("auto.evolve") && !c.Has("schema.evolution")
	s.catalog = &dbtable.Catalog{
		Db: db, Log: t.Log, Report: s.report, AsReplica: s.asReplica, ReadsEvents: m.events != nil, ExactlyOnce: s.exactlyOnce,
		Tables: map[database.Table]*dbtable.Table{},
	}
	s.composer = &dbtable.Composer{Db: db, Report: s.report, Catalog: s.catalog}
	return s
}
