package postgres

import (
	"errors"
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
	"github.com/weirstream/weir/connect/plugin"
)

// position is the decoded form of a connector's offset. Offsets use Debezium's field names, so that a connector can be
// migrated from Debezium.
type position struct {
	commit uint64 // every transaction that committed before this LSN has been read
	// For a partially read transaction: its XID, the LSN of the last change read, and the number of changes read at
	// that LSN.
	xid   int64
	lsn   uint64
	count int64

	identity    continuity.Identity
	last        continuity.Mark
	publication string // the publication that last and members refer to
	members     string // encoded continuity.Members

	micros int64 // time of the last commit
	counts change.Transaction
	tables *cursor // progress of the snapshot; nil once it is complete
	// An earlier snapshot already wrote the rows that this one has yet to read, so all their changes are emitted.
	repeated bool

	requests []request // pending incremental snapshots
	paused   bool      // incremental snapshots are paused
}

// cursor is the progress of a snapshot, which reads tables in name order.
type cursor struct {
	table   string   // the current table; earlier ones are complete
	key     []string // key of the last row read, or nil
	columns []string // the key's column names
	unread  []string // see snapshot.unread
}

const (
	countPrefix   = "transaction_data_collection_order_"
	timelineField = "timeline"
)

// end returns the LSN that the WAL must reach to contain everything that was read.
func (p *position) end() uint64 { return max(p.commit, p.last.End()) }

// advance moves the position to the end of a transaction.
func (p *position) advance(lsn uint64) {
	p.commit, p.xid, p.lsn, p.count, p.counts = lsn, 0, 0, 0, change.Transaction{}
}

// skipTo moves the position to an LSN without reading the WAL in between.
func (p *position) skipTo(lsn uint64) {
	p.advance(lsn)
	p.last = continuity.Mark{LSN: lsn}
}

// writeIdentity adds the WAL's identity to an offset.
func (p *position) writeIdentity(offset map[string]any) {
	if p.identity.System == "" {
		return
	}
	offset["system_id"], offset[timelineField], offset["database_oid"] = p.identity.System, int64(p.identity.Timeline), int64(p.identity.Database)
	offset["publication"], offset["last_transaction"] = p.publication, p.last.Encode(p.commit)
	if p.members != "" {
		offset["publication_tables"] = p.members
	}
}

// readIdentity is the inverse of writeIdentity.
func (p *position) readIdentity(offset map[string]any) {
	text := func(name string) string {
		value, _ := offset[name].(string)
		return value
	}
	p.identity = continuity.Identity{
		System: text("system_id"), Timeline: uint32(toInt64(offset[timelineField])), Database: uint32(toInt64(offset["database_oid"])),
	}
	p.publication, p.members = text("publication"), text("publication_tables")
	p.last = continuity.DecodeMark(text("last_transaction"), p.commit)
	if p.identity.System == "" && toInt64(offset["lsn_commit"]) == toInt64(offset["lsn_proc"]) && offset["lsn_commit"] != nil {
		p.commit = recordStart(p.commit)
	}
}

// recordStart works around a bug in earlier versions, which stored and confirmed a message's LSN plus 1. WAL records
// are aligned to 8 bytes, and the server skips a commit record that starts before the position.
func recordStart(lsn uint64) uint64 {
	if lsn%8 == 1 {
		return lsn - 1
	}
	return lsn
}

// offset encodes the position as a source offset.
func (p *position) offset() map[string]any {
	all := map[string]any{"lsn_proc": int64(p.commit), "lsn_commit": int64(p.commit), "lsn": int64(p.commit)}
	p.writeIdentity(all)
	if p.micros != 0 {
		all["ts_usec"] = p.micros
	}
	if p.xid != 0 {
		all["txId"], all["lsn"], all["lsn_events_processed"] = p.xid, int64(p.lsn), p.count
	}
	if p.counts.ID != "" {
		all["transaction_id"] = p.counts.ID
		for table, n := range p.counts.Tables {
			all[countPrefix+table] = n
		}
	}
	if len(p.requests) > 0 {
		list := make([]any, len(p.requests))
		for i, r := range p.requests {
			list[i] = map[string]any{
				"table": r.table, "key": encodeStrings(r.key), "columns": encodeStrings(r.columns), "condition": r.condition,
			}
		}
		all["incremental_snapshot"], all["incremental_snapshot_paused"] = list, p.paused
	}
	if p.tables != nil {
		all["snapshot"], all["snapshot_completed"], all["last_snapshot_record"] = "INITIAL", false, false
		all["snapshot_table"], all["snapshot_key"] = p.tables.table, encodeStrings(p.tables.key)
		all["snapshot_key_columns"] = encodeStrings(p.tables.columns)
		if p.repeated {
			all["snapshot_repeated"] = true
		}
		all["snapshot_unread"] = encodeStrings(p.tables.unread)
	}
	return all
}

// encodeStrings converts a string list, such as a row key, for an offset.
func encodeStrings(key []string) []any {
	all := make([]any, len(key))
	for i, text := range key {
		all[i] = text
	}
	return all
}

// decodeStrings is the inverse of encodeStrings. It returns nil for an empty list.
func decodeStrings(value any) (key []string) {
	items, _ := value.([]any)
	for _, item := range items {
		text, _ := item.(string)
		key = append(key, text)
	}
	return key
}

// decodeRequests decodes the pending incremental snapshots.
func decodeRequests(value any) (all []request) {
	items, _ := value.([]any)
	for _, item := range items {
		r, _ := item.(map[string]any)
		table, _ := r["table"].(string)
		condition, _ := r["condition"].(string)
		all = append(all, request{table: table, key: decodeStrings(r["key"]), columns: decodeStrings(r["columns"]), condition: condition})
	}
	return all
}

// parsePosition decodes an offset written by Weir or Debezium. It returns false if there is no offset, or if it belongs
// to a snapshot that Debezium did not complete.
func parsePosition(offset map[string]any) (position, bool) {
	if offset == nil {
		return position{}, false
	}
	p := position{commit: uint64(toInt64(offset["lsn_commit"])), micros: toInt64(offset["ts_usec"])}
	if p.commit == 0 {
		p.commit = uint64(max(toInt64(offset["lsn_proc"]), toInt64(offset["lsn"])))
	}
	p.readIdentity(offset)
	if n := toInt64(offset["lsn_events_processed"]); n > 0 {
		p.xid, p.lsn, p.count = toInt64(offset["txId"]), uint64(toInt64(offset["lsn"])), n
	}
	if id, ok := offset["transaction_id"].(string); ok {
		p.counts = change.Transaction{ID: id, Tables: map[string]int64{}}
		for name, n := range offset {
			if table, ok := strings.CutPrefix(name, countPrefix); ok {
				p.counts.Tables[table] = toInt64(n)
			}
		}
	}
	p.requests = decodeRequests(offset["incremental_snapshot"])
	p.paused, _ = offset["incremental_snapshot_paused"].(bool)
	if table, ok := offset["snapshot_table"].(string); ok {
		p.tables = &cursor{table: table, key: decodeStrings(offset["snapshot_key"]), columns: decodeStrings(offset["snapshot_key_columns"])}
		p.repeated, _ = offset["snapshot_repeated"].(bool)
		p.tables.unread = decodeStrings(offset["snapshot_unread"])
		return p, true
	}
	completed, inSnapshot := offset["snapshot_completed"].(bool)
	last, _ := offset["last_snapshot_record"].(bool)
	return p, p.commit != 0 && (!inSnapshot || completed || last)
}

func toInt64(n any) int64 {
	switch x := n.(type) {
	case int64:
		return x
	case float64:
		return int64(x)
	case int:
		return int64(x)
	}
	return 0
}

// checkOffset rejects an offset that a task cannot resume from.
func checkOffset(c plugin.Config, p plugin.Position) error {
	if p.Partition["server"] != c.String("topic.prefix") {
		return fmt.Errorf(`the source partition of this connector must be {"server":%q}`, c.String("topic.prefix"))
	}
	if id, ok := p.Offset["system_id"]; ok {
		if _, ok := id.(string); !ok {
			return errors.New(`want system_id as a string, such as "7301234567890123456", or omit it to accept the current server`)
		}
	}
	if at, ok := parsePosition(p.Offset); !ok || int64(at.commit) < 0 {
		return errors.New(`want an offset with an LSN, such as {"lsn":24023128}`)
	}
	return nil
}
