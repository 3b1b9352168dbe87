package env

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// newSocketSet returns a socket set and both ends of a connection.
func newSocketSet(t *testing.T) (set Sockets, client net.Conn, server Socket) {
	t.Helper()
	set, err := RealNetwork().(SocketParker).Sockets()
	if err != nil {
		t.Fatal(err)
	}
	l, err := RealNetwork().Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	if client, err = RealNetwork().Dial(t.Context(), l.Addr().String()); err != nil {
		t.Fatal(err)
	}
	accepted, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	server = accepted.(*net.TCPConn)
	t.Cleanup(func() {
		_ = set.Close()
		_ = client.Close()
		_ = server.Close()
	})
	return set, client, server
}

// parkAndWake parks a connection, has its peer send data, and returns the woken socket.
func parkAndWake(t *testing.T, set Sockets, id uint64, client net.Conn, server Socket, send string) Socket {
	t.Helper()
	fd, err := set.Park(server, id)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := server.Write([]byte("x")); !errors.Is(err, net.ErrClosed) && !errors.Is(err, os.ErrClosed) {
		t.Errorf("write to a parked connection: %v", err)
	}
	if _, err := client.Write([]byte(send)); err != nil {
		t.Fatal(err)
	}
	if ids, err := set.Wait([]uint64{7}); err != nil || len(ids) != 2 || ids[0] != 7 || ids[1] != id {
		t.Fatalf("waited for %v, %v; want [7 %d]", ids, err, id)
	}
	return set.Wake(fd)
}

func wantBytes(t *testing.T, from io.Reader, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(from, got); err != nil || string(got) != want {
		t.Fatalf("read %q, %v; want %q", got, err, want)
	}
}

func TestParkedSocketsWakeAndParkAgain(t *testing.T) {
	set, client, server := newSocketSet(t)
	defer func() { _ = server.Close() }()
	for round, id := range []uint64{1, 1<<63 + 5, 3, 4} {
		server = parkAndWake(t, set, id, client, server, "hello")
		wantBytes(t, server, "hello")
		if round%2 == 0 { // block, so that it is a file when it is parked again
			go func() { _, _ = client.Write([]byte("more")) }()
			wantBytes(t, server, "more")
		}
		if _, err := server.Write([]byte("response")); err != nil {
			t.Fatal(err)
		}
		wantBytes(t, client, "response")
	}
	_ = client.Close()
	fd, err := set.Park(server, 9)
	if err != nil {
		t.Fatal(err)
	}
	if ids, err := set.Wait(nil); err != nil || len(ids) != 1 || ids[0] != 9 {
		t.Fatalf("EOF on a parked connection: %v, %v", ids, err)
	}
	server = set.Wake(fd)
	if n, err := server.Read(make([]byte, 1)); n != 0 || !errors.Is(err, io.EOF) {
		t.Errorf("after EOF %d bytes were read, %v", n, err)
	}
}

func TestAWokenSocketKeepsDeadlines(t *testing.T) {
	set, client, server := newSocketSet(t)
	server = parkAndWake(t, set, 1, client, server, "hello")
	defer func() { _ = server.Close() }()
	past := func() time.Time { return time.Now().Add(-time.Second) }
	_ = server.SetReadDeadline(past())
	_ = server.SetWriteDeadline(past())
	wantBytes(t, server, "hello") // already buffered, so the deadline does not apply
	for _, again := range []bool{false, true} {
		if _, err := server.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("read, again %v: %v", again, err)
		}
		_ = server.SetReadDeadline(past())
	}
	if _, err := server.Write([]byte("x")); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("write: %v", err)
	}
	_ = server.SetWriteDeadline(time.Time{})
	if _, err := server.Write([]byte("x")); err != nil {
		t.Errorf("write without a deadline: %v", err)
	}
}

func TestWokenSocketWritesBeyondSendBuffer(t *testing.T) {
	set, client, server := newSocketSet(t)
	server = parkAndWake(t, set, 1, client, server, "x")
	wantBytes(t, server, "x") // closing with unread data would reset the connection
	want := bytes.Repeat([]byte("0123456789"), 2<<20)
	got := make(chan []byte)
	go func() {
		all, _ := io.ReadAll(client)
		got <- all
	}()
	if n, err := server.Write(want); n != len(want) || err != nil {
		t.Errorf("wrote %d bytes, %v", n, err)
	}
	_ = server.Close()
	if all := <-got; !bytes.Equal(all, want) {
		t.Errorf("received %d bytes that differ from those sent", len(all))
	}
}

func TestAWokenSocketWhosePeerIsGoneFails(t *testing.T) {
	set, client, server := newSocketSet(t)
	server = parkAndWake(t, set, 1, client, server, "x")
	defer func() { _ = server.Close() }()
	_ = client.(*net.TCPConn).SetLinger(0)
	_ = client.Close() // linger 0 sends a reset
	if _, err := io.ReadAll(server); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("read: %v", err)
	}
	if _, err := server.Write([]byte("x")); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("write: %v", err)
	}
}

func TestClosedSocketsReturnErrClosed(t *testing.T) {
	for name, file := range map[string]bool{"socket": false, "file": true} {
		t.Run(name, func(t *testing.T) {
			set, client, server := newSocketSet(t)
			server = parkAndWake(t, set, 1, client, server, "x")
			if file {
				if _, err := server.SyscallConn(); err != nil {
					t.Fatal(err)
				}
			}
			if err := server.Close(); err != nil {
				t.Fatal(err)
			}
			_, read := server.Read(make([]byte, 1))
			_, write := server.Write(make([]byte, 1))
			for what, err := range map[string]error{"read": read, "write": write, "close": server.Close()} {
				if !errors.Is(err, os.ErrClosed) {
					t.Errorf("%s: %v", what, err)
				}
			}
			if _, err := set.Park(server, 2); err == nil {
				t.Error("a closed connection was parked")
			}
			if _, err := client.Read(make([]byte, 1)); err == nil {
				t.Error("the peer does not see the close")
			}
		})
	}
}

func TestDroppedSocketsAreClosed(t *testing.T) {
	set, client, server := newSocketSet(t)
	fd, err := set.Park(server, 1)
	if err != nil {
		t.Fatal(err)
	}
	if err := set.Drop(fd); err != nil {
		t.Error(err)
	}
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the peer of a dropped socket reads %v", err)
	}
	if err := set.Drop(fd); !errors.Is(err, syscall.EBADF) {
		t.Errorf("dropped twice: %v", err)
	}
}

func TestParkFailsOnClosedSet(t *testing.T) {
	set, client, server := newSocketSet(t)
	woken := parkAndWake(t, set, 1, client, server, "x")
	fd, err := set.Park(woken, 1)
	if err != nil {
		t.Fatal(err)
	}
	waited := make(chan error)
	go func() { // x is unread, so the socket is reported again
		ids, err := set.Wait(nil)
		if err == nil && len(ids) == 1 {
			_, err = set.Wait(nil)
		}
		waited <- err
	}()
	if err := set.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-waited; !errors.Is(err, net.ErrClosed) {
		t.Errorf("Wait on a closed set returned %v", err)
	}
	woken = set.Wake(fd)
	defer func() { _ = woken.Close() }()
	for range 2 { // as a socket, then as a file
		if _, err := set.Park(woken, 1); err == nil {
			t.Error("a closed set parked a connection")
		}
		if _, err := woken.Write([]byte("x")); err != nil {
			t.Errorf("a connection that was not parked: %v", err)
		}
		if _, err := woken.SyscallConn(); err != nil {
			t.Error(err)
		}
	}
	wantBytes(t, woken, "x")
}

func TestParkFailsWithoutDescriptors(t *testing.T) {
	set, client, server := newSocketSet(t)
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	few := limit
	few.Cur = 1
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &few); err != nil {
		t.Fatal(err)
	}
	_, parkErr := set.Park(server, 1)
	_, setErr := RealNetwork().(SocketParker).Sockets()
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	for what, err := range map[string]error{"park": parkErr, "set": setErr} {
		if !errors.Is(err, syscall.EMFILE) && !errors.Is(err, syscall.EINVAL) {
			t.Errorf("%s without descriptors: %v", what, err)
		}
	}
	_, _ = client.Write([]byte("hello"))
	wantBytes(t, server, "hello") // the connection is unchanged
}
