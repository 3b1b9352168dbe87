package wal

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// server is the other side of a stream.
type server struct {
	t *testing.T
	*pgproto3.Backend
	conn  net.Conn
	asked string // the command that began the stream

	notices chan string // that the client's connection has handled
}

// follow opens a stream to a server of the test.
func follow(t *testing.T, o Options) (*Stream, *server) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	ready := make(chan *server, 1)
	go func() {
		defer close(ready)
		conn, err := l.Accept()
		if err != nil {
			t.Error(err)
			return
		}
		s := &server{t: t, Backend: pgproto3.NewBackend(conn, conn), conn: conn}
		if _, err := s.ReceiveStartupMessage(); err != nil {
			t.Error(err)
			return
		}
		s.send(&pgproto3.AuthenticationOk{}, &pgproto3.ReadyForQuery{TxStatus: 'I'})
		m, err := s.Receive()
		if q, ok := m.(*pgproto3.Query); ok {
			s.asked = q.String
		} else {
			t.Error(m, err)
		}
		s.send(&pgproto3.CopyBothResponse{})
		ready <- s
	}()
	config, err := pgconn.ParseConfig("postgres://a@" + l.Addr().String() + "/b?sslmode=disable")
	if err != nil {
		t.Fatal(err)
	}
	notices := make(chan string, 1)
	config.OnNotice = func(_ *pgconn.PgConn, n *pgconn.Notice) { notices <- n.Message }
	conn, err := pgconn.ConnectConfig(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	stream, err := Open(t.Context(), conn, o)
	if err != nil {
		t.Fatal(err)
	}
	s := <-ready
	s.notices = notices
	t.Cleanup(func() { _ = s.conn.Close() })
	return stream, s
}

func (s *server) send(all ...pgproto3.BackendMessage) {
	for _, m := range all {
		s.Send(m)
	}
	if err := s.Flush(); err != nil {
		s.t.Error(err)
	}
}

// data is a message of the log, or with "" a word that the server lives and may want an answer.
func data(lsn uint64, text string, ask byte) *pgproto3.CopyData {
	if text == "" {
		out := binary.BigEndian.AppendUint64([]byte{'k'}, lsn)
		return &pgproto3.CopyData{Data: append(binary.BigEndian.AppendUint64(out, 0), ask)}
	}
	out := binary.BigEndian.AppendUint64([]byte{'w'}, lsn)
	out = binary.BigEndian.AppendUint64(out, lsn)
	return &pgproto3.CopyData{Data: append(binary.BigEndian.AppendUint64(out, 0), text...)}
}

// told returns the place that the stream reports next.
func (s *server) told() uint64 {
	s.t.Helper()
	for {
		m, err := s.Receive()
		if err != nil {
			s.t.Fatal(err)
		}
		if d, ok := m.(*pgproto3.CopyData); ok && d.Data[0] == 'r' {
			return binary.BigEndian.Uint64(d.Data[9:])
		}
	}
}

func TestStream(t *testing.T) {
	stream, s := follow(t, Options{Slot: "a", Publication: `my "pub`, From: 7, Status: time.Hour, Messages: true})
	if want := `START_REPLICATION SLOT "a" LOGICAL 0/7 (proto_version '1', publication_names '"my ""pub"', messages 'true')`; s.asked != want {
		t.Errorf("asked %s, want %s", s.asked, want)
	}
	s.send(data(10, "one", 0), data(11, "two", 0), data(12, "", 1))
	if got := s.told(); got != 0 {
		t.Errorf("told %d before anything was confirmed", got)
	}
	var got []Message
	for len(got) < 3 {
		packet, err := stream.Next(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, packet...)
	}
	if got[0] != (Message{10, "one"}) || got[1] != (Message{11, "two"}) || got[2] != (Message{12, ""}) {
		t.Error(got)
	}
	stream.Confirm(11)
	stream.Confirm(5) // it never goes back
	if got := s.told(); got != 11 {
		t.Errorf("told %d, want 11", got)
	}
	late := make(chan time.Time, 1)
	late <- time.Time{}
	if packet, err := stream.Next(t.Context(), late); packet != nil || err != nil {
		t.Error(packet, err)
	}
	ctx, stop := context.WithCancel(t.Context())
	stop()
	if _, err := stream.Next(ctx, nil); !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	stream.Confirm(12)
	if err := stream.Close(); err != nil {
		t.Error(err)
	}
	if got := s.told(); got != 12 {
		t.Errorf("told %d in the end, want 12", got)
	}
}

// TestFailures has what the server says instead of changes.
func TestFailures(t *testing.T) {
	for _, c := range []struct {
		name, want string
		fail       func(s *server)
	}{
		{"error", "slot is gone", func(s *server) {
			s.send(&pgproto3.ErrorResponse{Severity: "ERROR", Code: "42704", Message: "slot is gone"})
		}},
		{"missing publication", "SQLSTATE 42704", func(s *server) {
			s.send(&pgproto3.NoticeResponse{Severity: "WARNING", Code: "55000", Routine: "LoadPublications"}, data(99, "", 0))
		}},
		{"shutdown", "ended the stream", func(s *server) { s.send(&pgproto3.CommandComplete{CommandTag: []byte("COPY 0")}) }},
		{"end", "ended the stream", func(s *server) { s.send(&pgproto3.CopyDone{}) }},
		{"broken connection", "has broken", func(s *server) { _ = s.conn.Close() }},
		{"short message", "at least 24 bytes", func(s *server) { s.send(&pgproto3.CopyData{Data: []byte("wx")}) }},
	} {
		stream, s := follow(t, Options{Slot: "a", Publication: "p", Status: time.Hour})
		c.fail(s)
		if _, err := stream.Next(t.Context(), nil); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v, want %s", c.name, err, c.want)
		}
		if err := stream.Close(); err != nil {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

// TestNotices passes notices on, and keeps the messages that came before an error.
func TestNotices(t *testing.T) {
	stream, s := follow(t, Options{Slot: "a", Publication: "p", Status: time.Hour})
	defer stream.Close()
	s.send(&pgproto3.NoticeResponse{Severity: "WARNING", Message: "hello"}, data(10, "one", 0), &pgproto3.ErrorResponse{Severity: "ERROR"})
	if packet, err := stream.Next(t.Context(), nil); err != nil || len(packet) != 1 {
		t.Error(packet, err)
	}
	if got := <-s.notices; got != "hello" {
		t.Error(got)
	}
}

// TestNobodyReads fills the queue, and closes the stream then.
func TestNobodyReads(t *testing.T) {
	stream, s := follow(t, Options{Slot: "a", Publication: "p", Status: time.Hour})
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		for { // until the stream is closed: more than it holds
			s.Send(data(1, strings.Repeat("x", packetSize), 0))
			if s.Flush() != nil {
				return
			}
		}
	}()
	for len(stream.packets) < packetCount {
		select {
		case <-t.Context().Done():
			t.Fatal("the queue is never full")
		case <-time.After(time.Millisecond):
		}
	}
	if err := stream.Close(); err != nil {
		t.Error(err)
	}
	<-sent
}
