package redis

import (
	"context"
	"io"
	"net"
	"strings"
	"sync"
	"testing"

	redigo "github.com/gomodule/redigo/redis"

	"github.com/weirstream/weir/internal/env"
)

// These stand for a response in the script of a mockServer.
const (
	hangUp  = "hang up"
	silence = "silence"
)

const helloResponse = "*4\r\n$5\r\nproto\r\n:2\r\n$7\r\nversion\r\n$5\r\n7.0.0\r\n"

// mockServer records commands, and gives the responses of a script.
type mockServer struct {
	t       *testing.T
	network env.Network
	addr    string

	mu     sync.Mutex
	script map[string][]string // the next responses by command name; after them, the command succeeds
	log    []string            // the commands, and "dial" for each connection
	conns  []net.Conn
}

func startMock(t *testing.T, network env.Network) *mockServer {
	t.Helper()
	listener, err := network.Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	m := &mockServer{t: t, network: network, addr: listener.Addr().String(), script: map[string][]string{}}
	go func() {
		for socket, err := listener.Accept(); err == nil; socket, err = listener.Accept() {
			m.mu.Lock()
			m.log, m.conns = append(m.log, "dial"), append(m.conns, socket)
			m.mu.Unlock()
			go m.serve(socket)
		}
	}()
	return m
}

func (m *mockServer) serve(socket net.Conn) {
	defer socket.Close()
	for in := redigo.NewConn(socket, 0, 0); ; {
		request, err := redigo.Strings(in.Receive()) // a command has the format of a response
		if err != nil {
			return
		}
		switch response := m.execute(request); response {
		case hangUp:
			return
		case silence:
		default:
			io.WriteString(socket, response)
		}
	}
}

func (m *mockServer) execute(request []string) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	name := request[0]
	if name == "EVAL" {
		request[1] = "script"
	}
	m.log = append(m.log, strings.Join(request, " "))
	if next := m.script[name]; len(next) > 0 {
		m.script[name] = next[1:]
		return next[0]
	}
	if name == "HELLO" {
		return helloResponse
	}
	return "+OK\r\n"
}

func (m *mockServer) respond(name string, responses ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.script[name] = responses
}

func (m *mockServer) takeLog() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	log := strings.Join(m.log, "; ")
	m.log = nil
	return log
}

// expect checks the commands since the last call.
func (m *mockServer) expect(want string) {
	m.t.Helper()
	if got := m.takeLog(); got != want {
		m.t.Errorf("the server got %q, want %q", got, want)
	}
}

func (m *mockServer) connect(ctx context.Context, settings string) (*client, error) {
	return connectOver(ctx, m.network, configOf("uri=redis://"+m.addr+" "+settings))
}

// open returns a client, and omits its login from the log.
func (m *mockServer) open(ctx context.Context, settings string) *client {
	m.t.Helper()
	cl, err := m.connect(ctx, settings)
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { expectError(m.t, cl.close(), "") })
	m.takeLog()
	return cl
}

// expectError checks that err contains want, or is nil if want is empty.
func expectError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}
