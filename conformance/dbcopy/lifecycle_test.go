package dbcopy

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/copycmd"
)

const orders = "CREATE TABLE orders (id int PRIMARY KEY, item varchar(20), secret varchar(20))"

func TestRunNamesWhatStandsInTheWay(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, mysql)
	source.run(orders, "CREATE TABLE log (line text)", "CREATE TABLE shapes (id int PRIMARY KEY, area polygon, grid int[][])",
		"CREATE UNLOGGED TABLE cache (id int PRIMARY KEY)", "CREATE TABLE codes (code int NOT NULL UNIQUE)", "CREATE TABLE items (id int PRIMARY KEY)",
		"CREATE SCHEMA a", "CREATE TABLE a.b (id int PRIMARY KEY)", "CREATE TABLE a_b (id int PRIMARY KEY)")
	target.run(orders, "INSERT INTO orders (id) VALUES (7)", "CREATE TABLE items (id int)")
	says(t, c.Do("run"), 1, "public.shapes.area: MySQL has no type for polygon", "orders has rows", "items needs a primary key", "a.b and public.a_b would both be copied")
	says(t, c.Do("run", "-t", "order"), 1, "no table to copy", "the pattern order matches nothing")
	says(t, c.Do("run", "-t", "orders,shapes", "--exclude-column", "shapes.area,*.grid", "--allow-existing-rows", "--dry-run"), 0,
		"CREATE TABLE `shapes`", `"write.as.replica": "true"`)
	says(t, c.Do("run", "-t", "log,cache,codes", "--dry-run"), 0, "public.log (8.0 KiB) is copied during weir copy finish, because it has no key",
		"SET LOGGED", "ALTER TABLE codes REPLICA IDENTITY FULL")
	says(t, copyOf(t, source, source).Do("run"), 1, "the same database")
	says(t, copyOf(t, source, source).Do("verify"), 1, "the same database")
	for _, command := range []string{"finish", "status", "remove"} {
		says(t, c.Do(command), 1, "was not found")
	}
	source.has("SELECT count(*) FROM pg_publication", "0")
	target.has("SELECT count(*) FROM information_schema.tables WHERE table_schema = database()", "2")
	if _, err := os.Stat(c.Dir); !os.IsNotExist(err) {
		t.Errorf("a copy that has not started has left its directory: %v", err)
	}
}

func TestSelectionLastsAndNewTablesJoin(t *testing.T) {
	t.Parallel()
	for name, server := range map[string]*rig.Server{"postgres": postgres, "mysql": mysql} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			source, target, c := pair(t, server, postgres)
			source.run(orders, "INSERT INTO orders VALUES (1, 'tea', 'hidden')", "CREATE TABLE other (id int)")
			run := c.Run("-T", "other", "--exclude-column", "orders.secret", "--target-name", "old_${table}")
			target.await("SELECT count(*) FROM old_orders", "1")
			run.Kill()

			// A transaction writes before the table can be published, and commits after the copy has seen it.
			source.run("CREATE TABLE `订单, new` (id int PRIMARY KEY)", "CREATE TABLE keyless (id int)", "INSERT INTO keyless VALUES (1)",
				"CREATE TABLE vacant (id int PRIMARY KEY)", "BEGIN", "INSERT INTO `订单, new` VALUES (1)")
			run = c.Run()
			rig.Wait(t, "the new tables", func() bool { return run.Printed("vacant: copied") > 0 && run.Printed("because it has no key") > 0 })
			source.run("COMMIT", "UPDATE keyless SET id = 2", "ALTER TABLE keyless ADD PRIMARY KEY (id)", "UPDATE orders SET item = 'salt'")
			target.await("SELECT id FROM old_keyless", "2")
			c.Flags = nil // the two URLs are enough
			says(t, c.Do("verify"), 0, "3 rows in 4 tables")
			target.has("SELECT row_to_json(o)::text FROM old_orders o", `{"id":1,"item":"salt"}`)
			says(t, c.Do("run"), 1, "already running")
		})
	}
}

func TestForgottenSlotIsHardToMiss(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, nil)
	source.run(orders, "INSERT INTO orders VALUES (1, 'tea', '')")
	run := c.Run()
	target.await("SELECT count(*) FROM orders", "1")
	name := c.Status().Name
	if run.Stop(); run.Printed("makes the source keep all WAL") != 1 || run.Printed("or end it:  ") != 1 {
		t.Error("the stop has not warned of the slot")
	}
	says(t, c.Do("status"), 0, "stopped", "is not read")
	says(t, copyOf(t, source, create(t, nil)).Do("run", "--dry-run"), 0, "weir copy remove SOURCE TARGET --name "+name)
	if err := os.RemoveAll(c.Dir); err != nil {
		t.Fatal(err)
	}
	says(t, c.Do("run"), 1, "has been started with another --data")
	says(t, c.Do("remove"), 0, "is removed")
	source.has("SELECT count(*) FROM pg_replication_slots WHERE database = current_database() UNION ALL SELECT count(*) FROM pg_publication", "0,0")
	target.has("SELECT name FROM sqlite_master WHERE type = 'table'", "orders")

	source.run("INSERT INTO orders VALUES (2, 'salt', '')")
	c.Run("--allow-existing-rows").Stop()
	says(t, c.Do("finish"), 0, "this command runs it meanwhile", "2 rows in 1 table")
}

func TestFinishWaitsForAQuietSource(t *testing.T) {
	t.Parallel()
	source, _, c := pair(t, postgres, postgres)
	source.run(orders)
	c.Run()
	says(t, c.Do("verify"), 0)
	source.run("BEGIN", "INSERT INTO orders (id) VALUES (0)")
	says(t, c.Do("finish", "--timeout", "0"), 1, "still open", "the copy goes on")
	source.run("COMMIT")
	finish, id := c.Start("finish", "--timeout", "0"), 0
	rig.Wait(t, "weir copy finish", func() bool {
		id++
		source.run(fmt.Sprintf("INSERT INTO orders (id) VALUES (%d)", id))
		r, ended := finish()
		if ended {
			says(t, r, 1, "changes in public.orders")
		}
		return ended
	})
	says(t, c.Do("finish"), 0, fmt.Sprint(id+1, " rows"))
}

func TestPasswordsAppearNowhere(t *testing.T) {
	t.Parallel()
	const password = `p@ss/w:rd${env:X}"'%41`
	source, target, c := pair(t, mysql, mysql)
	user := "u" + source.name()
	source.run(orders, "INSERT INTO orders VALUES (1, 'tea', '')", "CREATE USER "+user+" IDENTIFIED BY '"+strings.ReplaceAll(password, "'", "''")+"'",
		"GRANT ALL ON *.* TO "+user, "CREATE USER r"+user, "GRANT SELECT ON "+source.name()+".* TO r"+user, "GRANT SELECT ON "+target.name()+".* TO r"+user)
	file := filepath.Join(testkit.Dir(t), "password")
	if err := os.WriteFile(file, []byte("\ufeff"+password+"\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	reader := copycmd.New(t, strings.Replace(c.Source, mysql.Admin, "r"+user, 1), strings.Replace(c.Target, mysql.Admin, "r"+user, 1))
	c.Source = strings.Replace(c.Source, mysql.Admin, user+":p%40ss%2Fw%3Ard%24%7Benv%3AX%7D%22%27%2541", 1)
	c.Target = strings.Replace(c.Target, mysql.Admin, user, 1)
	says(t, c.Do("run"), 1, "Access denied")
	c.Flags = append(c.Flags, "--target-password-file", file)
	plan := c.Must("run", "--dry-run")
	run := c.Run("--log-level", "debug", "--source-config", "producer.override.compression.type=none")
	target.await("SELECT count(*) FROM orders", "1")
	reader.Flags = nil
	says(t, reader.Do("verify"), 0)
	run.Stop()
	if run.Printed("w:rd")+run.Printed("w%3Ard") > 0 || strings.Contains(plan.Out, "w:rd") || !strings.Contains(plan.Out, "${env:WEIR_TARGET_PASSWORD}") {
		t.Errorf("the output has the password:\n%s", plan.Out)
	}
	err := filepath.WalkDir(c.Dir, func(path string, entry fs.DirEntry, err error) error {
		if text, _ := os.ReadFile(path); bytes.Contains(text, []byte("w:rd")) {
			t.Errorf("%s has the password", path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

func get(t *testing.T, url string) string {
	t.Helper()
	response, err := http.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return string(text)
}

func TestConsoleAndMetricsHaveTheVerification(t *testing.T) {
	t.Parallel()
	source, target, c := pair(t, postgres, nil)
	source.run(orders, "INSERT INTO orders VALUES (1, 'tea', '')")
	console, metrics := rig.FreeAddr(t), rig.FreeAddr(t)
	c.Flags = []string{"--name", "shop"}
	c.Run("--console-listen", console, "--listen", metrics)
	target.await("SELECT count(*) FROM orders", "1")
	target.run("UPDATE orders SET item = 'Tea'")
	says(t, c.Do("verify"), 1, "id=1: differs", "item: 'tea' in the source, 'Tea' in the copy")
	for _, want := range []string{`weir_copy_verification_result{copy="shop",result="different"} 1`, `weir_copy_lag_records{copy="shop"} 0`} {
		if got := get(t, "http://"+metrics+"/metrics"); !strings.Contains(got, want) {
			t.Errorf("want %s in\n%s", want, got)
		}
	}
	if got := get(t, "http://"+console+"/api/copies"); !strings.Contains(got, `"unequal_tables":["public.orders"]`) {
		t.Error(got)
	}
}

func TestOnAWorker(t *testing.T) {
	t.Parallel()
	testOnAWorker(t, rig.StartWeir(t))
}

func TestOnKafka(t *testing.T) {
	t.Parallel()
	testOnAWorker(t, rig.StartSecureKafka(t))
}

func testOnAWorker(t *testing.T, cluster *rig.Cluster) {
	t.Helper()
	source, target, c := pair(t, postgres, mysql)
	dir, user := testkit.Dir(t), "u"+target.name()
	source.run(orders, "INSERT INTO orders VALUES (1, 'tea', ''), (2, 'salt', '')", "CREATE TABLE quiet (id int PRIMARY KEY)", "INSERT INTO quiet VALUES (1)")
	target.run("CREATE USER "+user+" IDENTIFIED BY 'hunter22'", "GRANT ALL ON "+target.name()+".* TO "+user)
	for name, text := range map[string]string{"secrets": "target=hunter22", "client": strings.Join(cluster.Lines(), "\n")} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	w := rig.StartWorkerOn(t, cluster, "copies", "config.providers=file", "config.providers.file.class=FileConfigProvider")
	c.Target, c.Flags = strings.Replace(c.Target, mysql.Admin, user+":hunter22", 1), []string{"--url", w.URL, "--command-config", filepath.Join(dir, "client"), "--name", user}
	says(t, c.Do("run"), 1, "config.providers")
	flags := []string{"--target-password-ref", "${file:" + dir + "/secrets:target}", "--exclude-column", "*.secret"}
	for key := range cluster.Properties {
		flags = append(flags, "--source-config", "signal.consumer."+key+"=${file:"+dir+"/client:"+key+"}")
	}
	var plan struct {
		Connectors []struct {
			Name   string
			Config map[string]string
		}
	}
	if err := json.Unmarshal([]byte(c.Must("run", append(flags, "--dry-run", "-o", "json")...).Out), &plan); err != nil || len(plan.Connectors) != 2 {
		t.Fatal(plan, err)
	}
	run := c.Run(flags...)
	for _, x := range plan.Connectors {
		want, _ := json.Marshal(x.Config)
		var stored map[string]string
		_, text := w.Request("GET", "/connectors/"+x.Name+"/config", nil)
		_ = json.Unmarshal([]byte(text), &stored)
		if got, _ := json.Marshal(stored); !bytes.Equal(got, want) || strings.Contains(text, "hunter22") {
			t.Errorf("the worker has\n%s\nand the dry run\n%s", got, want)
		}
	}
	says(t, c.Do("verify"), 0)
	run.Stop()

	// A paused sink is lag, and no difference.
	sink := "/connectors/copy-" + user + "-sink"
	w.Request("PUT", sink+"/stop", nil)
	rig.Wait(t, "the sink to stop", func() bool {
		_, text := w.Request("GET", sink+"/status", nil)
		return strings.Contains(text, `"tasks":[]`)
	})
	source.run("UPDATE orders SET item = 'rice' WHERE id = 1")
	says(t, c.Do("verify", "--max-lag", "1s"), 1, "undecided: the copy is behind", "id=1")
	// Meanwhile the offsets of its group expire.
	if _, err := kafka.Check(kadm.NewClient(cluster.Client(t)).DeleteGroups(t.Context(), "connect-copy-"+user+"-sink")); err != nil {
		t.Fatal(err)
	}
	w.Request("PUT", sink+"/resume", nil)
	target.run("DELETE FROM orders WHERE id = 2")
	says(t, c.Do("verify", "--repair", "--yes"), 0, "send 1 row again")
	says(t, c.Do("finish"), 0)
	says(t, c.Do("status"), 0, "finished", "last verification")
	if _, text := w.Request("GET", "/connectors", nil); strings.TrimSpace(text) != "[]" {
		t.Error(text)
	}
}

func TestDirectoryMayHaveAComma(t *testing.T) {
	t.Parallel()
	source, _, c := pair(t, postgres, nil)
	source.run(plainOrders, "INSERT INTO orders VALUES (1)")
	c.Dir += ", too"
	c.Flags = []string{"--data", c.Dir}
	c.Run().Stop()
	says(t, c.Do("finish"), 0, "1 row")
}
