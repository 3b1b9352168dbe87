package copies

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"
)

// incident is a step that needs the running worker.
type incident struct {
	name  string
	fits  func(route) bool
	apply func(*site)
}

func incidents() []incident {
	captures := func(r route) bool { return r.mode == capture && !r.losesHistory }
	losesHistory := func(r route) bool { return r.losesHistory }
	return []incident{
		{"false-alarm", captures, (*site).raiseFalseAlarm},
		{"add-to-list", captures, (*site).addToList},
		{"kill-in-repair", func(r route) bool { return r.smallChunks }, (*site).killDuringRepair},
		{"expire-records", func(r route) bool { return r.topics == expiring }, (*site).expireRecords},
		{"outbox", func(r route) bool { return r.outbox }, (*site).changeOutbox},
		{"lost-log", losesHistory, func(s *site) { s.loseHistory(s.write, s.insertAny, s.dropLog) }},
		{"empty-database", losesHistory, func(s *site) { s.loseHistory(s.emptyTables, s.dropLog) }},
		{"older-database", losesHistory, (*site).restoreBackup},
	}
}

func (s *site) incident() string {
	possible := slices.DeleteFunc(incidents(), func(i incident) bool { return !isChosen(i.name) || !i.fits(s.route) })
	if len(possible) == 0 {
		s.write()
		return "write"
	}
	i := pick(s.rand, possible)
	s.unchecked = append(s.unchecked, "(in "+i.name+")")
	i.apply(s)
	return i.name
}

// raiseFalseAlarm rewrites a table without changing a value, and then replaces it by one that lacks a row. When that row has left the copy,
// the repair has run, and [site.checkRepeats] has seen all that it has sent.
func (s *site) raiseFalseAlarm() {
	t := pick(s.rand, s.freeTables())
	gone := s.insert(t)
	s.awaitEqual()
	s.run(s.either("VACUUM FULL `%s`", "ALTER TABLE `%s` FORCE"), t.name)
	s.replaceTable(t, t.partitioned, fmt.Sprint("id <> ", gone))
	s.awaitEqual()
}

// addToList captures a table that already has rows.
func (s *site) addToList() {
	t := s.createTable(s.newName("t") + "x")
	for range 3 {
		s.insert(t)
	}
	s.awaitEqual()
	s.tables, s.listed = append(s.tables, t), append(s.listed, t.name)
	s.configure("source", s.sourceConfig())
}

// killDuringRepair replaces a table by one with many other rows, and kills the worker when the first of them is in the topic.
func (s *site) killDuringRepair() {
	t := pick(s.rand, s.freeTables())
	s.insert(t)
	s.awaitEqual()
	name := s.topicOf(t).name
	ends := func() (sum int64) {
		listed, err := s.admin.ListCommittedOffsets(s.t.Context(), name)
		s.must(err)
		for _, p := range listed[name] {
			sum += p.Offset
		}
		return sum
	}
	const rows = 40
	before := ends()
	s.replaceTableWith(t, t.partitioned, func(shadow string) {
		for range rows {
			s.insertInto(shadow, t, s.newID(t))
		}
	})
	for deadline := time.Now().Add(*patience); ends() == before && s.task("source").State != "FAILED" && time.Now().Before(deadline); {
		time.Sleep(30 * time.Millisecond)
	}
	s.worker.Kill()
	if ends() < before+rows {
		s.count("killed before the last row")
	}
	s.write()
	s.worker.Start()
	s.awaitEqual()
}

// expireRecords deletes the records that the sink had written at the time of the previous call.
func (s *site) expireRecords() {
	s.awaitEqual()
	if len(s.written) > 0 {
		deleted, err := s.admin.DeleteRecords(s.t.Context(), s.written)
		s.must(err)
		s.must(deleted.Error())
	}
	committed, err := s.admin.FetchOffsets(s.t.Context(), "connect-sink")
	s.must(err)
	s.written = committed.Offsets()
}

func (s *site) createOutbox() {
	s.run("CREATE TABLE outbox (id int PRIMARY KEY, aggregatetype varchar(9) NOT NULL, aggregateid varchar(9) NOT NULL, payload text NOT NULL)")
	s.addEvent()
}

func (s *site) addEvent() {
	s.events++
	s.run("INSERT INTO outbox (id, aggregatetype, aggregateid, payload) VALUES (%d, 'order', '%d', 'placed')", s.events, s.events%2)
}

// changeOutbox does to the outbox what would have another table repaired. The repair of another table then gives it the time for that.
func (s *site) changeOutbox() {
	s.addEvent()
	s.awaitEqual()
	s.run("%s", pick(s.rand, []string{
		s.either("ALTER TABLE outbox ALTER payload TYPE text USING payload || '!'", "ALTER TABLE outbox MODIFY payload varchar(99) NOT NULL"),
		"ALTER TABLE outbox ADD `" + s.newName("c") + "` int NOT NULL DEFAULT 7",
		"TRUNCATE TABLE outbox",
	}))
	s.addEvent()
	s.raiseFalseAlarm()
}

// loseHistory changes the database behind the connector's back. Unless the user has allowed a new snapshot, the source must stop, and
// the copy must keep its rows until they do.
func (s *site) loseHistory(steps ...func()) {
	s.write()
	s.insertAny()
	s.awaitEqual()
	before := s.content()
	s.worker.Stop()
	for _, step := range steps {
		step()
	}
	s.snapshotAgain = s.isPostgres()
	s.worker.Start()
	if s.whenNeeded {
		s.awaitEqual()
		return
	}
	var stopped task
	s.await(func() string {
		stopped = s.task("source")
		if now := s.content(); now != before {
			s.t.Fatalf("the copy has changed unasked, from\n%s\nto\n%s", before, now)
		} else if stopped.Failure.Code == "" {
			return "the source has not stopped with a code, although its history is lost"
		}
		return ""
	})
	if !strings.Contains(stopped.Failure.Remedy, "snapshot.mode=when_needed") {
		s.t.Fatalf("the stop lacks the remedy: %+v", stopped)
	}
	s.count("stop: " + stopped.Failure.Code)
	s.handled[fmt.Sprint("source", stopped.Failure)] = true
	s.whenNeeded = true
	s.configure("source", s.sourceConfig())
	s.request(http.MethodPost, "source/restart?includeTasks=true&onlyFailed=true", nil)
	s.awaitEqual()
}

// content returns the rows of the copy.
func (s *site) content() string {
	var lines []string
	for _, t := range s.tables {
		rows, err := s.copyRows("sink", t)
		s.must(err)
		lines = append(lines, s.lines(t, rows)...)
	}
	return strings.Join(lines, "\n")
}

func (s *site) emptyTables() {
	for _, t := range slices.Backward(s.tables) {
		s.run("DELETE FROM `%s`", t.name)
	}
}

// dropLog drops the slot, or purges the binlog. That fails while the server still counts the stopped task as a reader.
func (s *site) dropLog() {
	s.script = append(s.script, "-- the log is lost")
	s.await(func() string {
		if s.isPostgres() {
			if _, err := s.query(s.session, fmt.Sprintf("SELECT pg_drop_replication_slot('%s')", s.name)); err != nil {
				return err.Error()
			}
			return ""
		}
		s.run("FLUSH BINARY LOGS")
		s.run("PURGE BINARY LOGS BEFORE now() + INTERVAL 1 DAY")
		if files, err := s.query(s.session, "SHOW BINARY LOGS"); len(files) != 1 {
			return fmt.Sprint("the server keeps an old binlog: ", files, err)
		}
		return ""
	})
}

// restoreBackup takes the database back to before some changes that the copy has. It may then grow past the connector's position.
func (s *site) restoreBackup() {
	s.awaitEqual()
	s.worker.Stop()
	backup := s.server.Backup(s.t)
	s.script = append(s.script, "-- backup")
	s.connectSource()
	s.worker.Start()
	s.loseHistory(func() {
		s.server.Restore(s.t, backup)
		s.script = append(s.script, "-- restore")
		s.connectSource()
		for range 8 * s.rand.IntN(2) {
			s.write()
		}
	})
}

// passWeek ends a seed whose topics hold every row. After a week, it adds a second sink, or resumes one that has missed deletes.
func (s *site) passWeek() {
	switch n := s.rand.IntN(3); {
	case !s.keepsRows() || s.schemaless:
		return
	case n == 0 && isChosen("late-sink"):
		s.note("late-sink")
		s.age()
		s.addSink("late", nil)
	case n == 1 && isChosen("long-outage"):
		s.note("long-outage")
		s.whileStopped("sink", func() {
			for _, t := range s.freeTables() {
				s.run("DELETE FROM `%s` WHERE id %% 2 = 0", t.name)
			}
			s.awaitTopics()
			s.age("delete.retention.ms", "1")
		})
	}
	s.awaitEqual()
}
