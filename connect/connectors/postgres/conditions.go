package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/config"
	"github.com/weirstream/weir/connect/plugin"
)

const (
	keyUnsent   = "key_not_in_identity"
	walRetained = "wal_retained"
)

func conditionTypes() []plugin.ConditionType {
	return debezium.ConditionTypes(append(catalog.OmissionTypes(), []plugin.ConditionType{
		{
			Code: keyUnsent, Severity: plugin.Advice, Doc: "A table's replica identity is an index that lacks the primary key.",
			Remedy: "Set REPLICA IDENTITY DEFAULT or FULL, or name the identity's columns in message.key.columns.", Repair: plugin.Configure,
		},
		{
			Code: walRetained, Severity: plugin.Advice, Doc: "The slot retains more WAL than slot.wal.limit.bytes.",
			Remedy: "Let the connector catch up, and end long transactions.",
		},
	}...)...)
}

// report updates the gaps and the backlog in the task's status.
func (s *source) report() {
	s.status.ShowQueue(&s.at.queue)
	s.status.ShowSignals(s.signals.topic.Problem())
	s.Backlog(s.retained)
}

// reportPublication reports what the publication omits, and the tables for which a guarantee does not hold.
func (s *source) reportPublication(ctx context.Context, p *catalog.Membership) error {
	s.showUnapplied("snapshot.mode", s.at.tables != nil && s.at.only == "" && !s.takesSnapshots(),
		"The snapshot that began before snapshot.mode was changed continues; to skip a table, omit it from snapshot.include.collection.list.")
	s.status.ShowFit(s.at.layouts != "" || len(s.layouts.Tables) == 0)
	var found []plugin.TaskCondition
	for _, t := range s.layouts.Tables {
		if t.KeyUnsent && !t.HasChosenKey() {
			found = append(found, plugin.TaskCondition{
				Table: t.Name, Text: "The replica identity of " + t.Name + " lacks the primary key, so a delete fails and a change of the key is not seen.",
			})
		}
	}
	s.status.Replace(keyUnsent, found...)
	// An inventory reads the columns of all tables, so it is taken only after a change.
	state := fmt.Sprint(p.OID, p.Version, s.layouts.Version, s.at.members, s.at.layouts)
	if state == s.inventoried {
		return nil
	}
	s.inventoried = state
	return s.reportOmissions(ctx)
}

func (s *source) showUnapplied(key string, unapplied bool, why string) {
	if !unapplied {
		why = ""
	}
	s.status.ShowUnapplied(key, why)
}

// reportOmissions reports the tables, columns and rows that the filters include, and that the server does not send.
func (s *source) reportOmissions(ctx context.Context) error {
	v, err := s.catalog.Inventory(ctx)
	if err != nil {
		return err
	}
	found := v.Omissions(func(t *catalog.Table) bool { return s.namesTables() || slices.Contains(s.removed, t.String()) }, func(t *catalog.Table) bool {
		layout := s.layouts.ByOID(t.OID)
		return layout == nil && t.PrimaryKey != nil || layout != nil && layout.HasOwnKey()
	}, s.layouts.Gone)
	s.showUnapplied(config.ViaRootKey, s.Flag(config.ViaRootKey) && !v.Pub.ViaRoot, config.ViaRootKey+" is not applied to the existing publication "+
		s.Publication+"; ALTER PUBLICATION with SET (publish_via_partition_root = true) changes the topics of partitions.")
	s.showUnapplied("replica.identity.autoset.values", len(v.SkippedIdentities) > 0,
		"A table keeps its replica identity: "+strings.Join(v.SkippedIdentities, "; ")+".")
	for _, kind := range catalog.OmissionTypes() {
		s.status.Replace(kind.Code, found[kind.Code]...)
	}
	keys, err := s.catalog.ChosenKeys(ctx, v)
	if err == nil {
		s.status.ShowKeys(s.KeyColumns, keys)
	}
	return err
}

// unpublishedTables returns the tables that an earlier run has found to be left out. The offset forgets a table that leaves the publication.
func (s *source) unpublishedTables() (tables []string) {
	for _, c := range s.status.All() {
		if c.Code == catalog.TableLeftOut {
			tables = append(tables, c.Table)
		}
	}
	return tables
}

// reportSlot explains why a slot retains too much WAL, and what will happen next.
func (s *source) reportSlot(ctx context.Context, state slot) error {
	s.showUnapplied("slot.failover", s.Flag("slot.failover") && !state.failover, "slot.failover is not applied to the existing slot "+s.Slot+
		", so a promotion loses it; stop the connector, run ALTER_REPLICATION_SLOT with (FAILOVER) on a replication connection, and resume it.")
	c := plugin.TaskCondition{Code: walRetained, Text: fmt.Sprintf("Slot %s retains more WAL than slot.wal.limit.bytes. ", s.Slot)}
	if limit := s.Int("slot.wal.limit.bytes"); limit <= 0 || state.retained <= limit {
		s.status.Clear(c)
		return nil
	}
	var maxSize, oldest string
	var pid int
	if err := s.db.QueryRow(ctx, "SELECT current_setting('max_slot_wal_keep_size')").Scan(&maxSize); err != nil {
		return err
	}
	err := s.db.QueryRow(ctx, "SELECT pid, date_trunc('second', xact_start)::text FROM pg_stat_activity "+
		"WHERE backend_xid IS NOT NULL AND xact_start < now() - interval '1 minute' ORDER BY xact_start LIMIT 1").Scan(&pid, &oldest)
	if err != nil && !client.IsNoRows(err) {
		return err
	}
	if pid != 0 {
		c.Remedy = fmt.Sprintf("Process %d has had a transaction open since %s, which prevents its removal; to end it, run: "+
			"SELECT pg_terminate_backend(%d).", pid, oldest, pid)
	}
	switch invalidates := "At " + maxSize + " the server invalidates the slot. Then the connector "; {
	case maxSize == "-1":
		c.Text += "The server retains WAL until its disk is full; max_slot_wal_keep_size sets a limit."
	case s.resnapshots():
		c.Text += invalidates + "takes a new snapshot or repairs the tables."
	default:
		c.Text += invalidates + "fails; with snapshot.mode=when_needed it would repair the tables."
	}
	s.status.Raise(c)
	return nil
}
