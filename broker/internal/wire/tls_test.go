package wire

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/secure"
)

// countedSocket counts calls. It still has the methods of the socket, with which a Writer could send files in clear.
type countedSocket struct {
	*net.TCPConn
	reads, writes int
}

func (s *countedSocket) Read(p []byte) (int, error) {
	s.reads++
	n, err := s.TCPConn.Read(p)
	if errors.Is(err, os.ErrDeadlineExceeded) { // as a socket that was parked reports it
		err = &fs.PathError{Op: "read", Err: os.ErrDeadlineExceeded}
	}
	return n, err
}

func (s *countedSocket) Write(p []byte) (int, error) {
	s.writes++
	return s.TCPConn.Write(p)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// tlsPair returns both ends of a loopback connection after the handshake.
func tlsPair(tb testing.TB) (client *tls.Conn, server *TLSConn, socket *countedSocket) {
	tb.Helper()
	ca := must(secure.NewCA("test CA", time.Now()))
	store := must(ca.Issue(secure.Request{CommonName: "broker", Hosts: []string{"broker"}}))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca.CertPEM())
	ln := must(env.RealNetwork().Listen(tb.Context(), "127.0.0.1:0"))
	defer func() { _ = ln.Close() }()
	raw := must(env.RealNetwork().Dial(tb.Context(), ln.Addr().String()))
	client = tls.Client(raw, &tls.Config{RootCAs: roots, ServerName: "broker", DynamicRecordSizingDisabled: true})
	socket = &countedSocket{TCPConn: must(ln.Accept()).(*net.TCPConn)}
	config := &tls.Config{Certificates: []tls.Certificate{must(tls.X509KeyPair(store, store))}}
	server = NewTLSConn(socket, nil, config, env.RealClock(), new(Buffers))
	tb.Cleanup(func() { _, _ = raw.Close(), server.Close() })
	done := make(chan error)
	go func() { done <- client.HandshakeContext(tb.Context()) }()
	_, err := server.Handshake(tb.Context())
	if err := errors.Join(err, <-done); err != nil {
		tb.Fatal(err)
	}
	socket.reads, socket.writes = 0, 0
	return client, server, socket
}

func TestTLSEncryptsFileRangesInFewWrites(t *testing.T) {
	t.Parallel()
	client, server, socket := tlsPair(t)
	file, content := testFile(t, 1<<20)
	var out Out
	out.Buf = append(out.Buf, "head"...)
	out.Splice(fileBody{file, 0, len(content), false, new(int)})
	out.Buf = append(out.Buf, "tail"...)
	done := make(chan error, 1)
	go func() { done <- NewWriter(server, env.RealClock(), new(Buffers), time.Minute).Write(&out) }()
	got := make([]byte, out.Len())
	if _, err := io.ReadFull(client, got); err != nil { // bytes in clear are no valid record
		t.Fatal(err)
	}
	if err := <-done; err != nil || !bytes.Equal(got, []byte("head"+string(content)+"tail")) || socket.writes > 5 {
		t.Errorf("%v after %d writes, or the bytes differ", err, socket.writes)
	}
}

func TestTLSIsDrainedOnlyWhenNoRecordIsLeft(t *testing.T) {
	t.Parallel()
	client, server, _ := tlsPair(t)
	if server.Drained() {
		t.Error("drained after the handshake, which may have read ahead")
	}
	_ = server.SetReadDeadline(time.Unix(1, 0))
	if _, err := server.Read(make([]byte, 4)); !errors.Is(err, os.ErrDeadlineExceeded) || !server.Drained() {
		t.Fatalf("a timeout returned %v; drained: %v", err, server.Drained())
	}
	_ = server.SetReadDeadline(time.Time{})
	must(client.Write([]byte("abcdef")))
	for _, want := range []struct {
		text    string
		drained bool
	}{{"abcd", false}, {"ef", true}} {
		got := make([]byte, 4)
		if n, err := server.Read(got); string(got[:n]) != want.text || server.Drained() != want.drained {
			t.Errorf("read %q, %v; drained: %v; want %v", got[:n], err, server.Drained(), want)
		}
	}
}

func TestTLSCarriesFramesOfEverySize(t *testing.T) {
	t.Parallel()
	client, server, _ := tlsPair(t)
	sizes := []int{1, 1 << 20, maxTLSRecord, 100, busyBufferSize, 300 << 10, 7}
	go func() {
		for _, size := range sizes {
			_, _ = client.Write(framed(size)) // the reader reports a failure
		}
		_ = client.CloseWrite()
	}()
	f := NewFrames(server, env.RealClock(), new(Buffers), time.Minute)
	defer f.Close()
	next := func() ([]byte, error) {
		for {
			if frame, err := f.Next(1 << 20); !errors.Is(err, ErrQuiet) {
				return frame, err
			}
		}
	}
	for _, size := range sizes {
		if got, err := next(); err != nil || !bytes.Equal(got, framed(size)[prefixSize:]) {
			t.Fatalf("a frame of %d bytes came as %d bytes, %v", size, len(got), err)
		}
	}
	if _, err := next(); !errors.Is(err, io.EOF) {
		t.Errorf("after the last frame: %v", err)
	}
}

func TestFramesBeforeALoginHaveTheirOwnBudget(t *testing.T) {
	t.Parallel()
	client, server, _ := tlsPair(t)
	go func() { _, _ = client.Write(framed(200 << 10)) }() // the reader reports a failure
	var buffers Buffers
	var logins MemoryBudget
	buffers.Large.Limit(1 << 20)
	logins.Limit(1 << 20)
	f := NewFrames(server, env.RealClock(), &buffers, time.Minute)
	defer f.Close()
	f.SetBudget(&logins)
	_, err := f.Next(1 << 20)
	for errors.Is(err, ErrQuiet) {
		_, err = f.Next(1 << 20)
	}
	if err != nil || logins.reserved == 0 || buffers.Large.reserved != 0 {
		t.Errorf("%v; reserved %d bytes for logins and %d for requests", err, logins.reserved, buffers.Large.reserved)
	}
	f.SetBudget(&buffers.Large)
	if f.Done(); logins.reserved != 0 || buffers.Large.reserved != 0 {
		t.Errorf("%d and %d bytes stay reserved", logins.reserved, buffers.Large.reserved)
	}
}

// BenchmarkTLSWrite writes responses with a file range. The client discards them without decrypting.
func BenchmarkTLSWrite(b *testing.B) {
	name := filepath.Join(b.TempDir(), "segment")
	if err := os.WriteFile(name, make([]byte, 1<<20), 0o600); err != nil {
		b.Fatal(err)
	}
	file := must(os.Open(name))
	defer func() { _ = file.Close() }()
	for _, batched := range []bool{false, true} {
		b.Run(fmt.Sprint("batched=", batched), func(b *testing.B) {
			client, server, socket := tlsPair(b)
			go func() {
				_, _ = io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{client.NetConn()}, make([]byte, 1<<20))
			}()
			w := NewWriter(server, env.RealClock(), new(Buffers), time.Minute)
			if !batched {
				w.tls, server.socket.corked = nil, true
			}
			var out Out
			out.Buf = append(out.Buf, "a response header"...)
			out.Splice(fileBody{file, 0, 1 << 20, false, new(int)})
			b.SetBytes(1 << 20)
			b.ReportAllocs()
			for b.Loop() {
				if err := w.Write(&out); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(socket.writes)/float64(b.N), "writes/op")
		})
	}
}

// BenchmarkTLSNext reads frames of one size.
func BenchmarkTLSNext(b *testing.B) {
	for _, size := range []int{10 << 10, 1 << 20} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			client, server, socket := tlsPair(b)
			go func() {
				for one, err := framed(size), error(nil); err == nil; {
					_, err = client.Write(one)
				}
			}()
			f := NewFrames(server, env.RealClock(), new(Buffers), time.Minute)
			defer f.Close()
			b.SetBytes(int64(size))
			b.ReportAllocs()
			for b.Loop() {
				if _, err := f.Next(100 << 20); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(socket.reads)/float64(b.N), "reads/op")
		})
	}
}
