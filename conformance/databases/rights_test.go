package databases

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

// TestErrorsSayWhatToGrant begins with a user who may log in and nothing else, and runs what
// the errors say until the connectors work.
func TestErrorsSayWhatToGrant(t *testing.T) {
	onEach(t, both(), func(t *testing.T, db *database) {
		own := name(db.kind, "my orders")
		db.run("CREATE TABLE "+own+" (id int PRIMARY KEY, item varchar(9), n serial)", "INSERT INTO "+own+" (id, item) VALUES (1, 'tea')")
		user := "some-" + db.name
		if db.kind == "postgresql" {
			db.run(`CREATE USER "` + user + `"`)
		} else {
			db.run("CREATE USER '"+user+"'@'127.0.0.1'", "GRANT CREATE TEMPORARY TABLES ON "+db.name+".* TO '"+user+"'@'127.0.0.1'")
		}
		url := strings.Replace(db.url, "user="+db.server.Admin, "user="+user, 1)
		obey := func(what string, try func() error) {
			for range 10 {
				err := try()
				if err == nil {
					return
				}
				said := regexp.MustCompile(`database administrator to run: ([^;\n]*)`).FindStringSubmatch(err.Error())
				if said == nil {
					t.Fatalf("%s: %v", what, err)
				}
				todo := said[1]
				t.Logf("%s: %s", what, todo)
				db.run(todo)
			}
			t.Errorf("%s: ten rights were not enough", what)
		}
		obey("source", func() error {
			s, err := db.source(map[string]string{"connection.url": url, "mode": "incrementing", "incrementing.column.name": "id", "table.whitelist": "my orders"})
			if err != nil {
				return err
			}
			defer s.Close()
			for {
				if b, err := s.Read(t.Context()); err != nil || len(b.Records) > 0 {
					return err
				}
			}
		})
		n, next := int64(2), int64(0)
		config := map[string]string{"connection.url": url, "table.name.format": "my orders", "pk.mode": "record_value", "pk.fields": "id", "auto.evolve": "true"}
		for _, mode := range []string{"insert", "upsert", "update"} {
			config["insert.mode"] = mode
			var s *sink
			obey(mode, func() (err error) {
				n++
				if s == nil {
					if s, err = db.trySink(config); err != nil {
						s = nil
						return err
					}
					s.next = next
				}
				defer func() { next = s.next }()
				return s.write(&plugin.Record{Value: object("id", kind(plugin.Int32), int32(n), "item", kind(plugin.String), "salt", fmt.Sprintf("new %s", mode), kind(plugin.String), "x")})
			})
		}
	})
}
