package incidents

import (
	"net/http"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
)

type step struct {
	name string
	take func(r *run)
}

func allSteps() []step {
	return []step{
		{"truncate", (*run).truncate},
		{"truncate-partition", (*run).truncatePartition},
		{"move-rows", (*run).moveRows},
		{"swap-unique-values", (*run).swapUniqueValues},
		{"cascade", (*run).cascade},
		{"add-partitions", (*run).addPartitions},
		{"lossy-value", (*run).writeLossyValue},
		{"expire-records", (*run).expireRecords},
		{"lose-log", (*run).loseLog},
		{"kill", (*run).kill},
	}
}

func (r *run) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// without does something while a connector is stopped.
func (r *run) without(connector string, do func()) {
	r.worker.Request(http.MethodPut, "/connectors/"+connector+"/stop", nil)
	r.await(func() string {
		if !strings.Contains(r.worker.Status(connector), "STOPPED") {
			return connector + " does not stop"
		}
		return ""
	})
	do()
	r.worker.Request(http.MethodPut, "/connectors/"+connector+"/resume", nil)
}

// behind does something between two writes, and half of the time lets the sink read all of it at once.
func (r *run) behind(do func()) {
	all := func() {
		r.writeToTopics()
		do()
		r.writeToTopics()
	}
	if r.rand.IntN(2) == 0 {
		r.without("sink", all)
	} else {
		all()
	}
}

// writeToTopics writes rows, and waits until the last of them are in Kafka.
func (r *run) writeToTopics() {
	topic := r.topics()[len(columns)-1]
	before := r.worker.EndOffsets(topic)
	r.source.write()
	r.await(func() string {
		if r.worker.EndOffsets(topic) <= before {
			return "the source sends nothing to " + topic
		}
		return ""
	})
}

func (r *run) truncate() {
	r.behind(func() { r.source.run("TRUNCATE TABLE %s", []string{"prices", "events", "orders"}[r.rand.IntN(3)]) })
}

// truncatePartition is in neither server's log as a change of the whole table.
func (r *run) truncatePartition() {
	r.behind(func() {
		r.source.run("%s", r.source.either("TRUNCATE events_1", "ALTER TABLE events TRUNCATE PARTITION events_1"))
	})
}

func (r *run) moveRows() {
	r.behind(func() {
		for range 1 + r.rand.IntN(3) {
			r.source.run("UPDATE events SET region = 3 - region WHERE mod(id, 2) = %d", r.rand.IntN(2))
		}
	})
}

// swapUniqueValues hands the values of a unique index round, among rows that are probably in different partitions.
func (r *run) swapUniqueValues() {
	r.behind(func() {
		ids := []int{r.source.insert(), r.source.insert(), r.source.insert(), r.source.insert()}
		const set = "UPDATE customers SET login = %d WHERE id = %d"
		r.source.run(set, -ids[0], ids[0])
		for i := range ids {
			r.source.run(set, ids[i], ids[(i+1)%len(ids)])
		}
	})
}

// cascade changes the key of a parent, and deletes another. A binlog lacks what that does to their children.
func (r *run) cascade() {
	r.behind(func() {
		r.source.run("UPDATE customers SET id = %d WHERE id = %d", r.source.newID(), r.source.insert())
		r.source.run("DELETE FROM customers WHERE id = %d", r.source.insert())
	})
}

func (r *run) addPartitions() {
	r.behind(func() {
		added, err := r.admin.CreatePartitions(r.t.Context(), 1+r.rand.IntN(3), r.topics()...)
		r.must(err)
		r.must(added.Error())
		r.worker.Request(http.MethodPost, "/connectors/source/restart?includeTasks=true", nil) // or its producer would see them in five minutes
		r.source.write()
	})
}

// writeLossyValue writes a value that its field cannot hold. Another kind of server has no type to compare it with.
func (r *run) writeLossyValue() {
	if r.source.isPostgres() != r.target.isPostgres() {
		r.source.write()
		return
	}
	r.source.run("%s", r.source.either("SET intervalstyle = postgres", "SET sql_mode = ''"))
	r.source.run("UPDATE prices SET valid = '%s' WHERE id = %d", r.source.either("1 month", "0000-00-00"), r.source.insert())
}

func (r *run) expireRecords() {
	i := r.rand.IntN(len(columns))
	r.mayDiffer[columns[i].table] = true
	r.without("sink", func() {
		r.writeToTopics()
		ends, err := r.admin.ListCommittedOffsets(r.t.Context(), r.topics()[i])
		r.must(err)
		var deleted kadm.DeleteRecordsResponses
		deleted, err = r.admin.DeleteRecords(r.t.Context(), ends.Offsets())
		r.must(err)
		r.must(deleted.Error())
	})
}

// loseLog drops the slot, or purges the binlog, before the source has read some changes.
func (r *run) loseLog() {
	r.without("source", func() {
		r.source.write()
		r.await(r.tryToLoseLog)
	})
}

// tryToLoseLog fails while the server still counts the stopped task as a reader.
func (r *run) tryToLoseLog() (problem string) {
	ctx, db := r.t.Context(), r.source.db
	if r.source.isPostgres() {
		if _, err := db.ExecContext(ctx, "SELECT pg_drop_replication_slot($1)", r.source.name); err != nil {
			return err.Error()
		}
		return ""
	}
	r.source.run("FLUSH BINARY LOGS")
	r.source.run("PURGE BINARY LOGS BEFORE now() + INTERVAL 1 DAY")
	files, err := db.QueryContext(ctx, "SHOW BINARY LOGS")
	r.must(err)
	defer files.Close()
	if files.Next(); files.Next() {
		problem = "the server keeps an old binlog"
	}
	r.must(files.Err())
	return problem
}

func (r *run) kill() {
	r.source.write()
	r.worker.Kill()
	r.source.write()
	r.worker.Start()
}
