package debezium

import "strings"

const countPrefix = "transaction_data_collection_order_"

// AddTo adds the queue to an offset.
func (q *Queue) AddTo(offset map[string]any) {
	if len(q.Gaps) > 0 {
		gaps := make([]any, len(q.Gaps))
		for i, g := range q.Gaps {
			gaps[i] = g.encode()
		}
		offset["snapshot_needed"] = gaps
	}
	if q.CheckedAt != 0 {
		offset["tables_checked_ms"] = q.CheckedAt
	}
	if q.SnapshotSkipped {
		offset["snapshot_skipped"] = true
	}
	if q.SnapshotList != "" {
		offset["snapshot_list"] = q.SnapshotList
	}
	if len(q.Requests) == 0 {
		return
	}
	list := make([]any, len(q.Requests))
	for i, r := range q.Requests {
		fields := map[string]any{"table": r.Table, "key": EncodeStrings(r.Key), "columns": EncodeStrings(r.Columns), "condition": r.Condition}
		if r.Outdated {
			fields["outdated"] = true
		}
		if r.SurrogateKey != "" {
			fields["surrogate_key"] = r.SurrogateKey
		}
		if r.Blocking {
			fields["blocking"] = true
		}
		if r.Appends {
			fields["append"] = true
		}
		if r.Replaces {
			fields["replaces"] = true
		}
		if list[i] = fields; r.Repair != nil {
			fields["repair"] = r.Repair.encode()
		}
	}
	offset["incremental_snapshot"], offset["incremental_snapshot_paused"] = list, q.Paused
}

// ParseQueue is the inverse of [Queue.AddTo].
func ParseQueue(offset map[string]any) (q Queue) {
	gaps, _ := offset["snapshot_needed"].([]any)
	for _, item := range gaps {
		q.Gaps = append(q.Gaps, decodeGap(item))
	}
	q.CheckedAt = DecodeInt(offset["tables_checked_ms"])
	q.SnapshotSkipped, _ = offset["snapshot_skipped"].(bool)
	q.SnapshotList, _ = offset["snapshot_list"].(string)
	q.Paused, _ = offset["incremental_snapshot_paused"].(bool)
	items, _ := offset["incremental_snapshot"].([]any)
	for _, item := range items {
		fields, _ := item.(map[string]any)
		r := Request{Key: DecodeStrings(fields["key"]), Columns: DecodeStrings(fields["columns"])}
		r.Table, _ = fields["table"].(string)
		r.Condition, _ = fields["condition"].(string)
		r.Outdated, _ = fields["outdated"].(bool)
		r.SurrogateKey, _ = fields["surrogate_key"].(string)
		r.Blocking, _ = fields["blocking"].(bool)
		r.Appends, _ = fields["append"].(bool)
		r.Replaces, _ = fields["replaces"].(bool)
		if fields["repair"] != nil {
			r.Repair = new(decodeGap(fields["repair"]))
		}
		q.Requests = append(q.Requests, r)
	}
	return q
}

// AddTo adds the counts of an unfinished transaction to an offset.
func (t *Transaction) AddTo(offset map[string]any) {
	if t.ID == "" {
		return
	}
	offset["transaction_id"] = t.ID
	for table, n := range t.Tables {
		offset[countPrefix+table] = n
	}
}

// ParseTransaction is the inverse of [Transaction.AddTo].
func ParseTransaction(offset map[string]any) Transaction {
	id, ok := offset["transaction_id"].(string)
	if !ok {
		return Transaction{}
	}
	t := Transaction{ID: id, Tables: map[string]int64{}}
	for name, n := range offset {
		if table, ok := strings.CutPrefix(name, countPrefix); ok {
			t.Tables[table] = DecodeInt(n)
		}
	}
	return t
}

// EncodeStrings converts a string list, such as a row key, for an offset.
func EncodeStrings(list []string) []any {
	all := make([]any, len(list))
	for i, text := range list {
		all[i] = text
	}
	return all
}

// DecodeStrings is the inverse of [EncodeStrings]. It returns nil for an empty list.
func DecodeStrings(value any) (list []string) {
	items, _ := value.([]any)
	for _, item := range items {
		text, _ := item.(string)
		list = append(list, text)
	}
	return list
}

// DecodeInt returns a number of an offset, or 0 for any other value.
func DecodeInt(value any) int64 {
	switch n := value.(type) {
	case int64:
		return n
	case float64:
		return int64(n)
	case int:
		return int64(n)
	}
	return 0
}
