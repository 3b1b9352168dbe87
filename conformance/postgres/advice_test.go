package postgres

import (
	"regexp"
	"testing"

	"github.com/weirstream/weir/conformance/rig/cdc"
)

// TestIdentityBlocksNothing configures replica identities that would block updates of an already published table.
func TestIdentityBlocksNothing(t *testing.T) {
	t.Parallel()
	db := open(t)
	db.run("CREATE TABLE a (id int PRIMARY KEY, n int, g int GENERATED ALWAYS AS (n + 1) STORED)", "INSERT INTO a VALUES (1, 1)",
		"CREATE PUBLICATION "+db.name+" FOR TABLE a")
	identities := []string{"NOTHING"}
	if db.isVersion(18) {
		identities = append(identities, "FULL")
	}
	for _, identity := range identities {
		x := db.task(config{"replica.identity.autoset.values": "public.a:" + identity})
		x.WantFinding(false, "with REPLICA IDENTITY "+identity+", public.a")
		x.mustStart().Stop()
		db.run("UPDATE a SET n = 2")
		cdc.Equal(t, db.list("SELECT relreplident::text FROM pg_class WHERE oid = 'a'::regclass"), "d")
	}
}

func TestDoctorSuggestsFixes(t *testing.T) {
	t.Parallel()
	db := open(t)
	user := db.name + "_reader"
	db.run("CREATE TABLE a (id int PRIMARY KEY)", "CREATE TABLE keyless (id text, type text, data text)", "CREATE PUBLICATION p",
		"CREATE USER "+user+" REPLICATION PASSWORD 'p'", "ALTER TABLE a OWNER TO "+user)
	filtered := func(list, key, value string) *task {
		return db.task(config{"publication.name": "p", "publication.autocreate.mode": "filtered", "table.include.list": list, key: value})
	}
	filtered("public.a", "signal.data.collection", "public.keyless").WantFinding(false, "name another table in signal.data.collection")
	filtered("public.*", "snapshot.mode", "initial").WantFinding(false, "remove it from table.include.list")
	filtered("public.a", "slot.drop.on.stop", "true").WantFinding(true, "snapshot.mode=when_needed")

	x := filtered("public.a", "database.user", user)
	x.Values["database.password"] = "p"
	db.run(regexp.MustCompile("ALTER PUBLICATION .*").FindString(x.WantFinding(false, "only the owner of publication p")))
	x.WantNoFinding(false)
	x.mustStart()
}
