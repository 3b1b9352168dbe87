package dbcopy

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
)

// tripwire is a proxy to a database. While it has a text, a statement with that text does not arrive.
type tripwire struct {
	addr    string
	text    atomic.Pointer[string]
	stalls  atomic.Bool // the connection stays open
	tripped atomic.Bool
}

func newTripwire(t *testing.T, server *rig.Server) *tripwire {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	w := &tripwire{addr: listener.Addr().String()}
	go func() {
		for {
			in, err := listener.Accept()
			if err != nil {
				return
			}
			go w.forward(t, in, "127.0.0.1:"+server.Port)
		}
	}()
	return w
}

func (w *tripwire) forward(t *testing.T, in net.Conn, to string) {
	defer in.Close()
	out, err := new(net.Dialer).DialContext(t.Context(), "tcp", to)
	if err != nil {
		return
	}
	defer out.Close()
	go func() { _, _ = io.Copy(in, out); _ = in.Close() }()
	for buffer := make([]byte, 1<<16); ; {
		n, err := in.Read(buffer)
		if text := w.text.Load(); text != nil && bytes.Contains(buffer[:n], []byte(*text)) {
			if w.tripped.Store(true); w.stalls.Load() {
				_, _ = io.Copy(io.Discard, in)
			}
			return
		}
		if _, failure := out.Write(buffer[:n]); err != nil || failure != nil {
			return
		}
	}
}

func (w *tripwire) arm(text string, stalls bool) {
	w.tripped.Store(false)
	w.stalls.Store(stalls)
	w.text.Store(&text)
}

// TestFinishIsInterruptedAtEachStep kills finish at each of its writes to the target, or has that write fail. Until the point of no return,
// the copy then goes on without the triggers and foreign keys of the cutover. In the end, finish succeeds.
func TestFinishIsInterruptedAtEachStep(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"postgres", "mysql"} {
		for _, how := range []string{"killed", "failing"} {
			t.Run(kind+"-"+how, func(t *testing.T) {
				t.Parallel()
				testInterruptions(t, servers[kind], how == "killed")
			})
		}
	}
}

func testInterruptions(t *testing.T, server *rig.Server, kills bool) {
	t.Helper()
	source, target, c := pair(t, server, server)
	here, counter := "database()", "AUTO_INCREMENT="
	trigger := []string{"CREATE TRIGGER doubles BEFORE INSERT ON orders FOR EACH ROW SET NEW.n = 2 * NEW.n"}
	if source.IsPostgres() {
		here, counter, trigger = "'public'", "setval(", []string{
			"CREATE FUNCTION doubles() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.n = 2 * NEW.n; RETURN NEW; END'",
			"CREATE TRIGGER doubles BEFORE INSERT ON orders FOR EACH ROW EXECUTE FUNCTION doubles()",
		}
	}
	source.run("CREATE TABLE carts (id int PRIMARY KEY)", "CREATE TABLE orders (id serial PRIMARY KEY, n int, cart int, CONSTRAINT in_cart FOREIGN KEY (cart) REFERENCES carts (id))",
		"CREATE TABLE notes (n int)", "INSERT INTO notes VALUES (1), (1)", "INSERT INTO orders (n) VALUES (0), (0)", "DELETE FROM orders")
	source.run(trigger...)
	wire := newTripwire(t, server)
	c.Target = strings.Replace(c.Target, "127.0.0.1:"+server.Port, wire.addr, 1) + "?sslmode=disable"
	run := c.Run()
	says(t, c.Do("verify", "-t", "orders"), 0)
	interrupt := func(text string) {
		t.Helper()
		if wire.arm(text, kills); kills {
			finish := c.Spawn("finish", func() bool { return true })
			rig.Wait(t, "finish to reach "+text, func() bool { return wire.tripped.Load() || finish.HasExited() })
			finish.Kill()
		} else {
			says(t, c.Do("finish"), 1)
		}
		if wire.text.Store(nil); !wire.tripped.Load() {
			t.Fatalf("finish has not sent %s", text)
		}
	}
	acting := "SELECT (SELECT count(*) FROM information_schema.triggers WHERE trigger_schema = " + here + ") + " +
		"(SELECT count(*) FROM information_schema.referential_constraints WHERE constraint_schema = " + here + ")"
	for i, text := range []string{"'cutover', '', 0", "FOREIGN KEY (", "EACH ROW", counter, "'proven', "} {
		// Like the rows of a refused transaction, this leaves the counter ahead of the target's.
		source.run("INSERT INTO orders (n) VALUES (0)", "DELETE FROM orders WHERE n = 0", "BEGIN", "INSERT INTO orders (n) VALUES (0)", "ROLLBACK")
		if interrupt(text); i == 3 { // whichever process comes next takes the cutover back
			run.Kill()
			run.Start()
		}
		source.run(fmt.Sprintf("INSERT INTO orders (n) VALUES (%d)", i+1))
		target.await("SELECT max(n) FROM orders", fmt.Sprint(2*(i+1)))
		target.has(acting, "0")
	}
	interrupt("DELETE FROM weir_offsets WHERE connector = '")
	source.run("INSERT INTO carts VALUES (1)")
	says(t, c.Do("finish"), 1, "the databases have changed since then")
	source.run("DELETE FROM carts")
	says(t, c.Do("finish"), 0, "can take over")
	target.has(acting, "2")
	target.has("SELECT table_name FROM information_schema.tables WHERE table_schema = "+here+" ORDER BY 1", "carts,notes,orders")
	for _, d := range []database{source, target} {
		d.run("INSERT INTO orders (n) VALUES (100)")
	}
	const newest = "SELECT id FROM orders WHERE n = 200"
	target.has(newest, source.value(newest))
}
