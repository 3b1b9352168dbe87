package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/debezium"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/catalog"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/client"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
	"github.com/weirstream/weir/connect/plugin"
)

const (
	operationsUnsent  = "operations_not_published"
	sentAsPartitions  = "sent_as_partitions"
	keyDeferrable     = "key_deferrable"
	keyUnsent         = "key_not_in_identity"
	bitLengthsLost    = "bit_lengths_lost"
	walRetained       = "wal_retained"
	slotLacksFailover = "slot_without_failover"
	snapshotContinues = "snapshot_continues"
)

func conditionTypes() []plugin.ConditionType {
	return debezium.ConditionTypes(append(catalog.OmissionTypes(), []plugin.ConditionType{
		{
			Code: operationsUnsent, Severity: plugin.Advice, Doc: "The publication omits inserts, updates, deletes, or truncations that are not skipped.",
			Remedy: "Run ALTER PUBLICATION with SET (publish = 'insert, update, delete, truncate'), and rebuild the copies.",
		},
		{
			Code: sentAsPartitions, Severity: plugin.DataDiffers, Doc: "A partitioned table has taken the name of a table, whose topic now gets no changes.",
			Remedy: "Set publish_via_partition_root = true in the publication and rebuild the copy, or exclude the name in the table filters.",
		},
		{
			Code: keyDeferrable, Severity: plugin.Advice, Doc: "A primary key is deferrable, so two rows can share a key within a transaction.",
			Remedy: "Name columns that are always unique in message.key.columns.",
		},
		{
			Code: keyUnsent, Severity: plugin.Advice, Doc: "A table's replica identity is an index that lacks the primary key.",
			Remedy: "Set REPLICA IDENTITY DEFAULT or FULL, or name the identity's columns in message.key.columns.",
		},
		{
			Code: bitLengthsLost, Severity: plugin.Advice, Doc: "A key or an array has the type bit varying, whose leading zeros the records lack.",
			Remedy: "Change the column to text, exclude it, or name other columns in message.key.columns.",
		},
		{
			Code: walRetained, Severity: plugin.Advice, Doc: "The slot retains more WAL than slot.wal.limit.bytes.",
			Remedy: "Let the connector catch up, and end long transactions.",
		},
		{
			Code: slotLacksFailover, Severity: plugin.Advice, Doc: "slot.failover is set, but the slot was created without it.",
			Remedy: "Stop the connector, run ALTER_REPLICATION_SLOT with (FAILOVER) on a replication connection to PostgreSQL 17 or later, and resume it.",
		},
		{
			Code: snapshotContinues, Severity: plugin.Advice, Doc: "snapshot.mode asks for no snapshot, but the offset has an unfinished one.",
			Remedy: "Let it finish. To skip a table, omit it from snapshot.include.collection.list.",
		},
	}...)...)
}

// report updates the gaps and the backlog in the task's status.
func (s *source) report() {
	_, _ = s.repairer.Schedule(time.Now()) // without a worker it only notes that no gap is repaired
	s.status.ShowQueue(&s.at.queue)
	s.status.ShowSignals(s.signals.topic.Problem())
	s.Backlog(s.retained)
}

// reportPublication reports what the publication omits, and the tables for which a guarantee does not hold.
func (s *source) reportPublication(ctx context.Context, p *catalog.Membership) error {
	unsent := slices.DeleteFunc(slices.Clone(p.Skipped), func(op string) bool {
		return op == "truncations" && strings.ContainsRune(s.maker.Skip, debezium.Truncate)
	})
	s.status.Update(len(unsent) > 0, plugin.TaskCondition{
		Code: operationsUnsent, Text: fmt.Sprintf("Publication %s sends no %s.", s.Publication, strings.Join(unsent, " and no ")),
	})
	s.status.Update(s.at.tables != nil && s.at.only == "" && !s.takesSnapshots(), plugin.TaskCondition{
		Code: snapshotContinues, Text: "The snapshot that began before snapshot.mode was changed continues.",
	})
	var partitioned []plugin.TaskCondition
	for _, t := range p.Tables {
		if t.Captured && t.Published && slices.Contains(s.layouts.Gone, t.Name) {
			partitioned = append(partitioned, plugin.TaskCondition{Table: t.Name, Text: "The changes of " + t.Name + " now go to the topics of partitions."})
		}
	}
	s.status.Replace(sentAsPartitions, partitioned...)
	s.status.ShowFit(s.at.layouts != "" || len(s.layouts.Tables) == 0)
	s.reportTables(keyDeferrable, "The key of %s is deferrable: if two rows share a key within a transaction, copies can lose one.",
		func(t *continuity.Layout) bool { return t.Deferrable && !s.hasCustomKey(t) })
	s.reportTables(keyUnsent, "The replica identity of %s lacks the primary key, so a delete fails and a change of the key is not seen.",
		func(t *continuity.Layout) bool { return t.KeyUnsent && !s.hasCustomKey(t) })
	s.reportTables(bitLengthsLost, "The key or an array of %s has the type bit varying, whose leading zeros the records lack, so copies can differ.",
		func(t *continuity.Layout) bool { return t.LosesBitLengths(s.catalog.CustomKey) })
	// An inventory reads the columns of all tables, so it is taken only after a change.
	state := fmt.Sprint(p.OID, p.Version, s.layouts.Version, s.at.members, s.at.layouts)
	if state == s.inventoried {
		return nil
	}
	s.inventoried = state
	return s.reportOmissions(ctx)
}

func (s *source) reportTables(code, format string, applies func(*continuity.Layout) bool) {
	var found []plugin.TaskCondition
	for _, t := range s.layouts.Tables {
		if applies(t) {
			found = append(found, plugin.TaskCondition{Table: t.Name, Text: fmt.Sprintf(format, t.Name)})
		}
	}
	s.status.Replace(code, found...)
}

// reportOmissions reports the tables, columns and rows that the filters include, and that the server does not send.
func (s *source) reportOmissions(ctx context.Context) error {
	v, err := s.catalog.Inventory(ctx)
	if err != nil {
		return err
	}
	found := v.Omissions(func(t *catalog.Table) bool { return s.namesTables() || slices.Contains(s.removed, t.String()) })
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
	s.status.Update(s.Flag("slot.failover") && !state.failover, plugin.TaskCondition{
		Code: slotLacksFailover, Text: fmt.Sprintf("slot.failover is not applied to the existing slot %s, so a promotion loses it.", s.Slot),
	})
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
		c.Text += invalidates + "takes a new snapshot."
	default:
		c.Text += invalidates + "fails; with snapshot.mode=when_needed it would take a new snapshot."
	}
	s.status.Raise(c)
	return nil
}
