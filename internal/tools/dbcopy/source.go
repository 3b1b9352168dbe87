package dbcopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstream/weir/internal/tools/dbcopy/plan"
	"github.com/weirstream/weir/internal/tools/dbcopy/sqldb"
)

// logPosition is an LSN, or the number of a binlog file and a position in it.
type logPosition struct{ file, offset uint64 }

func (p logPosition) before(other logPosition) bool {
	return cmp.Or(cmp.Compare(p.file, other.file), cmp.Compare(p.offset, other.offset)) < 0
}

func binlogPosition(file string, offset uint64) logPosition {
	number, _ := strconv.ParseUint(file[strings.LastIndexByte(file, '.')+1:], 10, 64) // 0 for an empty name
	return logPosition{number, offset}
}

func (o *sourceOffset) position(kind sqldb.Kind) logPosition {
	if kind == sqldb.PostgreSQL {
		return logPosition{offset: o.LSN}
	}
	return binlogPosition(o.File, o.Pos)
}

const walEnd = "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END"

// With synchronous_commit=off, a commit is visible for up to this many milliseconds before it is flushed.
const flushDelay = `CASE WHEN pg_is_in_recovery() THEN 0 WHEN pg_current_wal_insert_lsn() > pg_current_wal_flush_lsn()
	THEN (SELECT 3 * setting::int FROM pg_settings WHERE name = 'wal_writer_delay') ELSE 0 END`

// logEnd returns the end of the source's log, and the age of the oldest commit that may be beyond it.
func (c *Copy) logEnd(ctx context.Context) (_ logPosition, unflushed time.Duration, _ error) {
	// MySQL 8.2 has renamed the statement.
	query := "/*!80200 SHOW BINARY LOG STATUS */ /*M! SHOW MASTER STATUS */"
	if c.Source.Kind == sqldb.PostgreSQL {
		query = "SELECT " + flushDelay + ", " + walEnd + " - '0/0'"
	}
	rows, err := c.Source.Rows(ctx, query)
	if len(rows) == 0 && c.Source.Kind == sqldb.MySQL && (err == nil || strings.Contains(err.Error(), "Query was empty")) {
		rows, err = c.Source.Rows(ctx, "SHOW MASTER STATUS")
	}
	if len(rows) == 0 {
		return logPosition{}, 0, fmt.Errorf("read the position of %s: %w", c.Source.Endpoint, cmp.Or(err, errors.New("it has no binlog")))
	}
	offset, err := strconv.ParseUint(rows[0][1], 10, 64)
	if c.Source.Kind == sqldb.MySQL {
		return binlogPosition(rows[0][0], offset), 0, err
	}
	delay, _ := strconv.Atoi(rows[0][0]) // the query has computed it
	return logPosition{offset: offset}, time.Duration(delay) * time.Millisecond, err
}

// Slot is the replication slot of a copy.
type Slot struct {
	Name          string `json:"name"`
	Database      string `json:"database"`
	Active        bool   `json:"active"`
	RetainedBytes int64  `json:"retained_bytes"`
}

// String describes a slot that nobody reads.
func (s Slot) String() string {
	return fmt.Sprintf("replication slot %s of database %s is not read, and makes the server keep all WAL since then: %s so far",
		s.Name, s.Database, humanize.IBytes(uint64(s.RetainedBytes)))
}

// Slots returns the slots of all copies on the source's server.
func (c *Copy) Slots(ctx context.Context) (slots []Slot, err error) {
	if c.Source.Kind != sqldb.PostgreSQL {
		return nil, nil
	}
	rows, err := c.Source.Rows(ctx, "SELECT slot_name, database, active, "+walEnd+" - restart_lsn FROM pg_replication_slots "+
		"WHERE starts_with(slot_name, '"+plan.SlotPrefix+"') ORDER BY 1")
	for _, row := range rows {
		retained, _ := strconv.ParseInt(row[3], 10, 64) // a slot that has lost its WAL has none
		slots = append(slots, Slot{row[0], row[1], row[2] == "t", max(retained, 0)})
	}
	return slots, err
}

// Slot returns the copy's slot, or nil.
func (c *Copy) Slot(ctx context.Context) (*Slot, error) {
	slots, err := c.Slots(ctx)
	for _, s := range slots {
		if s.Name == c.Name.Slot() {
			return &s, nil
		}
	}
	return nil, err
}

// errElsewhere means that the copy may be running in another place.
var errElsewhere = errors.New("cannot be dropped")

// dropSlot drops the copy's slot and publication. A connector that was just deleted may hold the slot for a moment.
func (c *Copy) dropSlot(ctx context.Context) error {
	if c.Source.Kind != sqldb.PostgreSQL {
		return nil
	}
	start, name := c.Clock.Now(), c.Name.Slot()
	err := c.poll(ctx, func() (bool, error) {
		switch slot, err := c.Slot(ctx); {
		case slot == nil:
			return true, err
		case slot.Database != c.Source.Database:
			return true, fmt.Errorf("slot %s %w: it belongs to a copy of the database %s; give that database as the source", name, errElsewhere, slot.Database)
		case !slot.Active:
			return true, c.Source.Exec(ctx, "SELECT pg_drop_replication_slot('"+name+"')")
		case c.Clock.Now().Sub(start) > 10*time.Second:
			return true, fmt.Errorf("slot %s %w: it is in use, so the copy still runs somewhere; say where with --data or --url, or stop it", name, errElsewhere)
		}
		return false, nil
	})
	if err != nil {
		return err
	}
	if found, err := c.hasPublication(ctx); !found {
		return err
	}
	return c.Source.Exec(ctx, "DROP PUBLICATION "+name)
}

// hasPublication reports whether the source has a publication that the copy may drop. A standby is read-only, so it never has.
func (c *Copy) hasPublication(ctx context.Context) (bool, error) {
	if c.Source.Kind != sqldb.PostgreSQL {
		return false, nil
	}
	found, err := c.Source.Value(ctx, "SELECT 1 FROM pg_publication WHERE pubname = '"+c.Name.Slot()+"' AND NOT pg_is_in_recovery()")
	return found != "", err
}

// publishTable adds a new table to the publication of PostgreSQL.
//
// The connector would do that too, but without a lock. The server does not send what a transaction has written before the table was
// published, and the snapshot would not see it if it commits later. So this waits for a moment at which the table has no writer.
func (c *Copy) publishTable(ctx context.Context, t *sqldb.Table) error {
	if c.Source.Kind != sqldb.PostgreSQL {
		return nil
	}
	name := sqldb.PostgreSQL.Qualified(t.Name)
	if published, err := c.isPublished(ctx, t); err != nil || published {
		return err
	}
	if blocked, err := c.Source.Value(ctx, fmt.Sprintf(generatedInIdentity, sqldb.PostgreSQL.Text(name), c.Name.Slot())); err != nil {
		return err
	} else if blocked != "" {
		return fmt.Errorf("the replica identity of %s has a generated column, so the server would refuse updates if it were published; "+
			"give it a primary key and run: ALTER TABLE %[1]s REPLICA IDENTITY DEFAULT", blocked)
	}
	return c.Source.Exec(ctx, "SET LOCAL lock_timeout = '200ms'; LOCK "+sqldb.PostgreSQL.From(t)+" IN SHARE ROW EXCLUSIVE MODE; "+
		"ALTER PUBLICATION "+c.Name.Slot()+" ADD TABLE ONLY "+name)
}

// generatedInIdentity finds the table or partition that PostgreSQL 18 could not publish. It takes the table and the publication.
const generatedInIdentity = `SELECT c.oid::regclass FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid, pg_publication p
	WHERE current_setting('server_version_num')::int >= 180000 AND coalesce(pg_partition_root(c.oid)::oid, c.oid) = %s::regclass AND c.relkind = 'r'
	AND p.pubname = '%s' AND NOT a.attisdropped AND a.attgenerated <> '' AND (a.attgenerated <> 's' OR to_jsonb(p) ->> 'pubgencols' <> 's')
	AND (c.relreplident = 'f' OR EXISTS (SELECT FROM pg_index WHERE indrelid = c.oid AND indisreplident AND a.attnum = ANY (indkey)))`

func (c *Copy) isPublished(ctx context.Context, t *sqldb.Table) (bool, error) {
	found, err := c.Source.Value(ctx, "SELECT 1 FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid WHERE pubname = '"+
		c.Name.Slot()+"' AND prrelid = "+sqldb.PostgreSQL.Text(sqldb.PostgreSQL.Qualified(t.Name))+"::regclass")
	return found != "", err
}

// unpublish removes tables from the publication. The server refuses updates in a published table that has lost its key.
func (c *Copy) unpublish(ctx context.Context, tables []*sqldb.Table) error {
	for _, t := range tables {
		published, err := c.isPublished(ctx, t)
		if published {
			err = c.Source.Exec(ctx, "ALTER PUBLICATION "+c.Name.Slot()+" DROP TABLE ONLY "+sqldb.PostgreSQL.Qualified(t.Name))
		}
		if err != nil {
			return err
		}
	}
	return nil
}
