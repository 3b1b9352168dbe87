package databases

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
)

// TestErrorsNameMissingPrivileges starts with a user who can only log in, and runs the statements that the errors
// suggest until the connectors work.
func TestErrorsNameMissingPrivileges(t *testing.T) {
	forEachDatabase(t, serverKinds(), func(t *testing.T, db *database) {
		own := quoteName(db.kind, "my orders")
		db.run("CREATE TABLE "+own+" (id int PRIMARY KEY, item varchar(9), n serial)", "INSERT INTO "+own+" (id, item) VALUES (1, 'tea')")
		user := "some-" + db.name
		if db.kind == "postgresql" {
			db.run(`CREATE USER "` + user + `"`)
		} else {
			db.run("CREATE USER '"+user+"'@'127.0.0.1'", "GRANT CREATE TEMPORARY TABLES ON "+db.name+".* TO '"+user+"'@'127.0.0.1'")
		}
		url := strings.Replace(db.url, "user="+db.server.Admin, "user="+user, 1)
		grantUntilOK := func(what string, attempt func() error) {
			for range 10 {
				err := attempt()
				if err == nil {
					return
				}
				match := regexp.MustCompile(`database administrator to run: ([^;\n]*)`).FindStringSubmatch(err.Error())
				if match == nil {
					t.Fatalf("%s: %v", what, err)
				}
				statement := match[1]
				t.Logf("%s: %s", what, statement)
				db.run(statement)
			}
			t.Errorf("%s: ten grants were not enough", what)
		}
		grantUntilOK("source", func() error {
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
			grantUntilOK(mode, func() (err error) {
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
