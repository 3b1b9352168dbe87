package dbcopy

import "testing"

// An index of MySQL has 3,072 bytes. The first key fits with its declared lengths, and the UUIDs of the second leave less to its text.
func TestLongKeysFitIntoMySQL(t *testing.T) {
	t.Parallel()
	for name, x := range map[string]struct{ columns, row string }{
		"bytes": {"a bytea, b varchar(255), c bytea, d varchar(255)", "'a', repeat('😀', 255), 'c', repeat('😀', 255)"},
		"uuids": {"a uuid, b uuid, c int, d text", "gen_random_uuid(), gen_random_uuid(), 1, repeat('😀', 255)"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, postgres, mysql)
			source.run("CREATE TABLE timers ("+x.columns+", PRIMARY KEY (a, b, c, d))", "INSERT INTO timers VALUES ("+x.row+")")
			c.Run()
			says(t, c.Do("finish"), 0)
			target.has("SELECT char_length(d) FROM timers", "255")
		})
	}
}
