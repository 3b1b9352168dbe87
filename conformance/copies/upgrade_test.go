package copies

import (
	"fmt"
	"slices"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// TestConnectorsOfEarlierReleases upgrades a worker that has a backlog. Each change must be in the table's topic once, and a row must keep
// the bytes of its key, its schema and its values. Repairs must then work on the older topics, and leave an archive its rows.
func TestConnectorsOfEarlierReleases(t *testing.T) {
	t.Parallel()
	if !testkit.Full() {
		t.Skip("it builds earlier releases; set TEST_FULL=1")
	}
	for i, release := range []string{"d5443dbe", "a50876c4", rig.LastRelease} {
		t.Run(release, func(t *testing.T) { upgradeRoutes(t, release, uint64(1_000_000+100*i)) })
	}
}

func upgradeRoutes(t *testing.T, release string, firstSeed uint64) {
	t.Helper()
	old, count := rig.ReleasedBinary(t, release), newCounter(t)
	routes := []route{{mode: capture, converter: converters[0], flattened: "source", schemaless: true}}
	for _, converter := range converters {
		routes = append(routes, route{mode: capture, converter: converter}, route{mode: "timestamp", converter: converter, flattened: "source"})
	}
	for kind, servers := range servers {
		for i, r := range routes {
			t.Run(fmt.Sprint(kind, "/", r.mode, "/", i), func(t *testing.T) {
				t.Parallel()
				r.topics, r.partitions, r.unattended, r.manual = older, 3, true, true
				d := newDatabase(t, servers[0], firstSeed+uint64(i), r, count)
				s := upgrade(d, old, release == rig.LastRelease)
				if release == rig.LastRelease && r.mode == capture && !r.schemaless {
					s.repairBesideArchive()
				}
			})
		}
	}
}

// upgrade has values whose form a new connector would choose otherwise, if the old binary is the last release.
func upgrade(d *database, old string, isLast bool) *site {
	t := &table{name: "t1", columns: []column{
		{name: id, kind: "int"}, {name: "created", kind: "instant"}, {name: updated, kind: "instant"}, {name: "n", kind: "int"}, {name: "price", kind: "money"},
	}}
	d.tables = []*table{t}
	d.run("CREATE TABLE t1 (id %[1]s, created %[2]s NOT NULL DEFAULT CURRENT_TIMESTAMP(3), updated %[2]s NOT NULL DEFAULT CURRENT_TIMESTAMP(3), "+
		"n int NOT NULL DEFAULT 7, price decimal(8,2), PRIMARY KEY (id, created))", d.either("serial", "int AUTO_INCREMENT"), d.either("timestamptz(3)", "timestamp(3)"))
	d.run("INSERT INTO t1 (id, price) VALUES (1, 19.99), (2, 19.99), (3, 19.99)")
	s := startSite(d, d.server, old)
	s.awaitRecords(t, 3)
	d.update(t, "id = 3", "n = 8")
	s.awaitRecords(t, 4)
	if isLast && d.mode == capture && !d.schemaless {
		s.addSink("archive", config{"delete.enabled": nil})
	}
	s.awaitEqual()
	s.worker.Stop()
	d.update(t, "id = 1", "n = 8")
	s.worker.Program = ""
	s.worker.Start()
	s.awaitRecords(t, 5)
	d.update(t, "id = 2", "n = 9")
	s.awaitRecords(t, 6)
	s.awaitEqual()

	records, keys, forms := s.topicOf(t).records(), map[string]bool{}, map[string]bool{}
	for _, r := range records {
		c := s.decode(r)
		keys[string(r.Key)], forms[fmt.Sprint(c.schema, c.fields["price"].text("money"))] = true, true
	}
	if len(records) != 6 || len(keys) != 3 || isLast && len(forms) != 1 {
		d.t.Errorf("the topic has %d records, want 6 with 3 keys and one form of values: %v\n%v", len(records), keys, forms)
	}
	return s
}

func (s *site) awaitRecords(t *table, n int) {
	s.await(func() string {
		if got := len(s.topicOf(t).records()); got < n {
			return fmt.Sprintf("the topic has %d of %d records", got, n)
		}
		return ""
	})
}

// repairBesideArchive removes rows by a delete and behind the log's back. The sink that was created without delete.enabled keeps them.
func (s *site) repairBesideArchive() {
	t, archive := s.tables[0], s.copies["archive"]
	delete(s.copies, "archive")
	s.run("DELETE FROM t1 WHERE id = 1")
	s.run("CREATE TABLE shadow %s", s.either("(LIKE t1 INCLUDING ALL)", "LIKE t1"))
	s.run("INSERT INTO shadow SELECT id, created, updated, 10, price FROM t1 WHERE id = 3")
	s.rename(t.name, "former", "shadow", t.name)
	s.note("repair of an older topic")
	s.awaitEqual()
	s.run("INSERT INTO t1 (id) VALUES (4)")
	s.awaitEqual()
	s.await(func() string {
		rows, err := s.query(archive, "SELECT id, n FROM t1 ORDER BY id")
		want := []string{"map[id:1 n:8]", "map[id:2 n:9]", "map[id:3 n:10]", "map[id:4 n:7]"}
		if !slices.EqualFunc(rows, want, func(r row, text string) bool { return fmt.Sprint(r) == text }) {
			return fmt.Sprintf("the archive has %v (%v), want %v", rows, err, want)
		}
		return ""
	})
}
