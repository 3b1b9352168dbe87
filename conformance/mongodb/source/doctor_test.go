package source

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/cdc"
)

func TestDoctor(t *testing.T) {
	f := newFixture(t)
	f.task(nil).WantFinding(true, "does not exist")
	f.insert("c", `{}`)
	f.run(`{create: "view", viewOn: "c"}`)
	f.task(nil).WantNoFinding(true)
	f.task(nil).WantNoFinding(false)
	f.task(config{"copy.existing.namespace.regex": "^c$"}).WantFinding(true, "matches no collection")
	f.insert("a.b", `{}`)
	f.insert("a_b", `{}`)
	f.task(nil).WantFinding(true, "a_b: Kafka does not tell")
	f.insert("a b", `{}`)
	f.task(nil).WantFinding(true, "not a valid topic name", "name its topic here")
	f.task(config{"startup.mode": "timestamp", "startup.mode.timestamp.start.at.operation.time": 1 << 31}).WantFinding(true, "in the future")
	f.task(config{"pipeline": `[{$set: {"fullDocument.a": 1}}]`}).WantFinding(true, "only the fields that it sets")
	f.task(config{"connection.uri": f.server.URI() + "&unknown=1"}).WantFinding(true, "no effect: unknown")
	f.task(config{"collection": "view"}).WantFinding(false, "view")
	f.task(config{"pipeline": `[{$group: {_id: 1}}]`}).WantFinding(false, "$group")
	f.task(config{"collation": `{locale: "nowhere"}`}).WantFinding(false, "nowhere")
	f.task(config{"connection.uri": "mongodb://" + rig.StartMongoDB(t, 0).Members[0].Addr}).WantFinding(false, "--replSet")
}

func TestLoginWithTLS(t *testing.T) {
	ca := rig.NewCA(t)
	f := fixtureOn(t, rig.StartSecureMongoDB(t, ca, 1))
	f.insert("c", `{_id: 1}`)
	f.runIn("admin", `{createRole: "watcher", roles: [], privileges: [{resource: {db: %q, collection: "c"}, actions: ["find", "changeStream"]}]}`, f.Name())
	f.runIn("admin", `{createUser: %q, pwd: %q, roles: ["watcher"]}`, rig.User, rig.Password(rig.User))
	host := f.server.Members[0].Addr
	uri := func(login, options string) string {
		return fmt.Sprintf("mongodb://%s%s/?serverSelectionTimeoutMS=500&%s", login, host, options)
	}
	login, trusting := rig.User+":"+rig.Password(rig.User)+"@", "tls=true&tlsCAFile="+ca.File
	for advice, c := range map[string]config{
		"lacks find and changeStream on " + f.Name(): {"connection.uri": uri(login, trusting)},
		"requires a login":                           {"connection.uri": uri("", trusting)},
		"check the user and the password":            {"connection.uri": uri("ann:wrong@", trusting)},
		"name the CA's certificate":                  {"connection.uri": uri(login, "tls=true")},
		"that tls in":                                {"connection.uri": uri(login, "tls=false")},
	} {
		f.task(c).WantFinding(false, advice)
	}
	c := config{"connection.uri": uri(login, "tls=true"), "connection.ssl.truststore": ca.File, "collection": "c"}
	f.task(c).WantNoFinding(false)
	task := f.streaming(1, c)
	task.Stop() // it continues without the privilege to read the oplog
	f.insert("c", `{_id: 2}`)
	want(t, task.MustStart(), "c insert {_id: 2}")

	w := cdc.StartWorker(t)
	c["connector.class"], c["database"], c["copy.existing"] = "mongodb-cdc", f.Name(), true
	w.Create("shop", c)
	w.Reader(f.Name() + ".c").Next(2)
	for _, path := range []string{"/connectors/shop", "/connectors/shop/offsets", "/connectors/shop/tasks"} {
		if status, text := w.Request("GET", path, nil); status != http.StatusOK || strings.Contains(text, rig.Password(rig.User)) {
			t.Errorf("%s: %d %s", path, status, text)
		}
	}
	if w.Printed(rig.Password(rig.User)) > 0 {
		t.Error("the log has the password")
	}
}
