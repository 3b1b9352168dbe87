package postgres

import (
	"errors"
	"fmt"
	"strings"

	"github.com/weirstream/weir/connect/connectors/postgres/change"
	"github.com/weirstream/weir/connect/connectors/postgres/internal/continuity"
	"github.com/weirstream/weir/connect/plugin"
)

// place is where a connector stands. The names in its offsets are Debezium's, so that a
// connector can move from there.
type place struct {
	commit uint64 // all transactions that were committed before have been read
	// Of a transaction that is read in part: its number, its last change that was read, and how
	// many changes with the place of that were.
	xid   int64
	lsn   uint64
	count int64

	log         continuity.Identity
	last        continuity.Mark
	publication string // that last and members are about
	members     string // encoded continuity.Members

	micros int64 // time of the last commit
	counts change.Transaction
	tables *cursor // how far the tables are read; nil when all are
	// Rows that this snapshot has yet to read are in Kafka from an earlier one, so all their changes are sent.
	repeated bool

	asked   []request // snapshots that signals asked for
	resting bool      // they have to wait
}

// cursor is how far the tables are read, in the order of their names.
type cursor struct {
	table   string   // the one that is read at the moment; those before are complete
	key     []string // of the last row that was read, nil for none
	columns []string // of that key
	unread  []string // see snapshot.unread
}

const (
	countPrefix   = "transaction_data_collection_order_"
	timelineField = "timeline"
)

// end returns how long a log must be to have all that was read.
func (p *place) end() uint64 { return max(p.commit, p.last.End()) }

// pass moves the place to the end of a transaction.
func (p *place) pass(lsn uint64) {
	p.commit, p.xid, p.lsn, p.count, p.counts = lsn, 0, 0, 0, change.Transaction{}
}

// jump moves the place to an LSN without reading the log up to there.
func (p *place) jump(lsn uint64) {
	p.pass(lsn)
	p.last = continuity.Mark{LSN: lsn}
}

// writeLog adds to an offset which log it belongs to.
func (p *place) writeLog(offset map[string]any) {
	if p.log.System == "" {
		return
	}
	offset["system_id"], offset[timelineField], offset["database_oid"] = p.log.System, int64(p.log.Timeline), int64(p.log.Database)
	offset["publication"], offset["last_transaction"] = p.publication, p.last.Encode(p.commit)
	if p.members != "" {
		offset["publication_tables"] = p.members
	}
}

// readLog reads what writeLog wrote.
func (p *place) readLog(offset map[string]any) {
	text := func(name string) string {
		value, _ := offset[name].(string)
		return value
	}
	p.log = continuity.Identity{
		System: text("system_id"), Timeline: uint32(whole(offset[timelineField])), Database: uint32(whole(offset["database_oid"])),
	}
	p.publication, p.members = text("publication"), text("publication_tables")
	p.last = continuity.DecodeMark(text("last_transaction"), p.commit)
	if p.log.System == "" && whole(offset["lsn_commit"]) == whole(offset["lsn_proc"]) && offset["lsn_commit"] != nil {
		p.commit = recordStart(p.commit)
	}
}

// recordStart undoes a fault of earlier versions, which stored and confirmed the LSN of a message plus 1.
// A record of the log begins at a multiple of 8, and the server skips a commit that begins below the position.
func recordStart(lsn uint64) uint64 {
	if lsn%8 == 1 {
		return lsn - 1
	}
	return lsn
}

// offset writes the place as the offset of a source.
func (p *place) offset() map[string]any {
	all := map[string]any{"lsn_proc": int64(p.commit), "lsn_commit": int64(p.commit), "lsn": int64(p.commit)}
	p.writeLog(all)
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
	if len(p.asked) > 0 {
		list := make([]any, len(p.asked))
		for i, r := range p.asked {
			list[i] = map[string]any{"table": r.table, "key": texts(r.key), "columns": texts(r.columns), "condition": r.condition}
		}
		all["incremental_snapshot"], all["incremental_snapshot_paused"] = list, p.resting
	}
	if p.tables != nil {
		all["snapshot"], all["snapshot_completed"], all["last_snapshot_record"] = "INITIAL", false, false
		all["snapshot_table"], all["snapshot_key"] = p.tables.table, texts(p.tables.key)
		all["snapshot_key_columns"] = texts(p.tables.columns)
		if p.repeated {
			all["snapshot_repeated"] = true
		}
		all["snapshot_unread"] = texts(p.tables.unread)
	}
	return all
}

// texts writes the key of a row for an offset.
func texts(key []string) []any {
	all := make([]any, len(key))
	for i, text := range key {
		all[i] = text
	}
	return all
}

// readTexts reads the key of a row, nil for none.
func readTexts(value any) (key []string) {
	items, _ := value.([]any)
	for _, item := range items {
		text, _ := item.(string)
		key = append(key, text)
	}
	return key
}

// requests reads the snapshots that signals asked for.
func requests(value any) (all []request) {
	items, _ := value.([]any)
	for _, item := range items {
		r, _ := item.(map[string]any)
		table, _ := r["table"].(string)
		condition, _ := r["condition"].(string)
		all = append(all, request{table: table, key: readTexts(r["key"]), columns: readTexts(r["columns"]), condition: condition})
	}
	return all
}

// parsePlace reads an offset, also one of Debezium's. It returns false if there is none, or one
// of a snapshot that Debezium did not complete.
func parsePlace(offset map[string]any) (place, bool) {
	if offset == nil {
		return place{}, false
	}
	p := place{commit: uint64(whole(offset["lsn_commit"])), micros: whole(offset["ts_usec"])}
	if p.commit == 0 {
		p.commit = uint64(max(whole(offset["lsn_proc"]), whole(offset["lsn"])))
	}
	p.readLog(offset)
	if n := whole(offset["lsn_events_processed"]); n > 0 {
		p.xid, p.lsn, p.count = whole(offset["txId"]), uint64(whole(offset["lsn"])), n
	}
	if id, ok := offset["transaction_id"].(string); ok {
		p.counts = change.Transaction{ID: id, Tables: map[string]int64{}}
		for name, n := range offset {
			if table, ok := strings.CutPrefix(name, countPrefix); ok {
				p.counts.Tables[table] = whole(n)
			}
		}
	}
	p.asked = requests(offset["incremental_snapshot"])
	p.resting, _ = offset["incremental_snapshot_paused"].(bool)
	if table, ok := offset["snapshot_table"].(string); ok {
		p.tables = &cursor{table: table, key: readTexts(offset["snapshot_key"]), columns: readTexts(offset["snapshot_key_columns"])}
		p.repeated, _ = offset["snapshot_repeated"].(bool)
		p.tables.unread = readTexts(offset["snapshot_unread"])
		return p, true
	}
	completed, inSnapshot := offset["snapshot_completed"].(bool)
	last, _ := offset["last_snapshot_record"].(bool)
	return p, p.commit != 0 && (!inSnapshot || completed || last)
}

func whole(n any) int64 {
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

// checkOffset refuses an offset that no task can go on from.
func checkOffset(c plugin.Config, p plugin.Position) error {
	if p.Partition["server"] != c.String("topic.prefix") {
		return fmt.Errorf(`the partition of an offset of this connector is {"server":%q}`, c.String("topic.prefix"))
	}
	if id, ok := p.Offset["system_id"]; ok {
		if _, ok := id.(string); !ok {
			return errors.New(`want system_id as a string, such as "7301234567890123456", or leave it out to accept the present server`)
		}
	}
	if at, ok := parsePlace(p.Offset); !ok || int64(at.commit) < 0 {
		return errors.New(`want an offset with a place in the server's log, such as {"lsn":24023128}`)
	}
	return nil
}
