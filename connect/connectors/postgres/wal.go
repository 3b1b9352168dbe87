package postgres

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// walMessage is a replication message. One with empty Data is a keepalive: all transactions that committed before LSN have
// been sent.
type walMessage struct {
	LSN  uint64
	Data string // a pgoutput message
}

const (
	packetSize      = 64 << 10 // bytes of messages that Next returns together
	packetCount     = 32       // packets that can be queued
	confirmInterval = time.Second

	// backlogPause is how long a stream with a backlog lets messages collect. The server sends each one at once, and waking the reader for
	// each is a large part of the work on both sides.
	backlogPause = time.Millisecond
)

// walStream streams the write-ahead log from a logical replication slot.
// It reports the confirmed LSN to the server even while the caller is not reading.
type walStream struct {
	conn           *pgconn.HijackedConn // a PgConn is not safe for concurrent use, and the stream reads and writes concurrently
	packets        chan []walMessage
	failed         error // why packets was closed
	statusInterval time.Duration
	notice         func(*pgconn.Notice) // nil for none

	confirmed atomic.Uint64 // 0 until Confirm is called, since From may not be committed
	behind    atomic.Bool   // the task's last batch was full
	writing   sync.Mutex
	done      chan struct{}
	work      sync.WaitGroup
}

// walOptions configures a walStream.
type walOptions struct {
	Slot, Publication string
	From              uint64        // start LSN: all transactions that committed earlier were already read
	Status            time.Duration // interval between status updates
	Messages          bool          // include pg_logical_emit_message messages; needs PostgreSQL 14
}

// openWAL starts replication on conn. The stream takes over the connection and closes it on Close.
// The OnNotice handler of the connection is called from another goroutine.
func openWAL(ctx context.Context, conn *pgconn.PgConn, o walOptions) (*walStream, error) {
	args := []string{"proto_version '1'", "publication_names " + quoteText(quoteName(o.Publication))}
	if o.Messages {
		args = append(args, "messages 'true'")
	}
	if err := pglogrepl.StartReplication(ctx, conn, quoteName(o.Slot), pglogrepl.LSN(o.From), pglogrepl.StartReplicationOptions{PluginArgs: args}); err != nil {
		return nil, err
	}
	raw, err := conn.Hijack()
	if err != nil {
		return nil, err
	}
	s := &walStream{conn: raw, packets: make(chan []walMessage, packetCount), statusInterval: o.Status, done: make(chan struct{})}
	if handler := raw.Config.OnNotice; handler != nil {
		s.notice = func(n *pgconn.Notice) { handler(conn, n) }
	}
	s.work.Go(s.receive)
	s.work.Go(s.statusLoop)
	return s, nil
}

// Next returns the next messages, or nil when timeout fires. It returns an error when ctx is done or the stream has
// failed.
func (s *walStream) Next(ctx context.Context, timeout <-chan time.Time) ([]walMessage, error) {
	select {
	case packet, ok := <-s.packets:
		if !ok {
			return nil, s.failed
		}
		return packet, nil
	case <-timeout:
		return nil, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Waiting reports whether Next would return messages immediately.
func (s *walStream) Waiting() bool { return len(s.packets) > 0 }

// Confirm lets the server discard the WAL of transactions that committed before lsn.
func (s *walStream) Confirm(lsn uint64) { s.confirmed.Store(max(lsn, s.confirmed.Load())) }

// Close reports the last confirmed LSN to the server and closes the stream.
func (s *walStream) Close() error {
	_ = s.sendStatus(false) // the connection may be broken; unconfirmed changes are redelivered
	close(s.done)
	s.writing.Lock()
	s.conn.Frontend.Send(&pgproto3.Terminate{})
	_ = s.conn.Frontend.Flush() // as above
	s.writing.Unlock()
	err := s.conn.Conn.Close() // wakes the receiver
	s.work.Wait()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// receive reads messages and queues them as a packet when it is full or the read buffer is empty.
func (s *walStream) receive() {
	defer close(s.packets)
	var packet []walMessage
	size := 0
	for {
		m, reply, err := s.readMessage()
		if err == nil && reply {
			err = s.sendStatus(false)
		}
		if err == nil && (m.Data != "" || m.LSN != 0) {
			packet, size = append(packet, m), size+len(m.Data)
		}
		if len(packet) > 0 && (err != nil || size >= packetSize || s.conn.Frontend.ReadBufferLen() == 0) {
			select {
			case s.packets <- packet:
				s.pauseAfter(size)
				packet, size = nil, 0
			case <-s.done:
				err = io.ErrClosedPipe
			}
		}
		if err != nil {
			s.failed = err
			return
		}
	}
}

// pauseAfter waits for backlogPause if a packet of a backlog was not full.
func (s *walStream) pauseAfter(size int) {
	if size < packetSize && s.behind.Load() {
		<-time.After(backlogPause)
	}
}

// readMessage reads one message. reply is set if the server requests a status update.
func (s *walStream) readMessage() (m walMessage, reply bool, err error) {
	received, err := s.conn.Frontend.Receive()
	if err != nil {
		return m, false, fmt.Errorf("the connection to the server has broken: %w", err)
	}
	switch x := received.(type) {
	case *pgproto3.ErrorResponse:
		return m, false, pgconn.ErrorResponseToPgError(x)
	case *pgproto3.NoticeResponse:
		return m, false, s.handleNotice(pgconn.ErrorResponseToPgError((*pgproto3.ErrorResponse)(x)))
	case *pgproto3.CopyDone, *pgproto3.CommandComplete: // the latter when it shuts down
		return m, false, fmt.Errorf("the server has ended the stream: %w", io.ErrUnexpectedEOF)
	case *pgproto3.CopyData:
		if len(x.Data) == 0 {
			return m, false, io.ErrUnexpectedEOF
		}
		switch x.Data[0] {
		case pglogrepl.PrimaryKeepaliveMessageByteID:
			alive, err := pglogrepl.ParsePrimaryKeepaliveMessage(x.Data[1:])
			return walMessage{LSN: uint64(alive.ServerWALEnd)}, alive.ReplyRequested, err
		case pglogrepl.XLogDataByteID:
			data, err := pglogrepl.ParseXLogData(x.Data[1:])
			return walMessage{LSN: uint64(data.WALStart), Data: string(data.WALData)}, false, err
		}
	}
	return m, false, nil
}

// handleNotice forwards a notice. Since version 18, the server only warns about a missing publication and skips the
// changes. That warning is turned into the error of earlier versions, before any later position is read.
func (s *walStream) handleNotice(n *pgconn.PgError) error {
	if s.notice != nil {
		s.notice((*pgconn.Notice)(n))
	}
	if n.Routine != "LoadPublications" { // the message may be translated
		return nil
	}
	const undefinedObject = "42704"
	failure := *n
	failure.Code = undefinedObject
	return &failure
}

// statusLoop sends status updates periodically, and soon after each confirmation.
func (s *walStream) statusLoop() {
	tick := time.NewTicker(min(confirmInterval, s.statusInterval))
	defer tick.Stop()
	reported, last := uint64(0), time.Now()
	for {
		select {
		case <-s.done:
			return
		case <-tick.C:
		}
		due := time.Since(last) >= s.statusInterval
		if !due && s.confirmed.Load() == reported {
			continue
		}
		if reported = s.confirmed.Load(); due {
			last = time.Now()
		}
		// While it decodes WAL without changes, the server reports its position only on request.
		if s.sendStatus(due) != nil {
			return // the receiver sees it too
		}
	}
}

// sendStatus sends a standby status update with the confirmed LSN. That LSN is also reported as written: while it lags,
// the server sends a keepalive with its own position before it waits.
func (s *walStream) sendStatus(reply bool) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	lsn, epoch := s.confirmed.Load(), time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	status, replyFlag := []byte{pglogrepl.StandbyStatusUpdateByteID}, byte(0)
	for _, n := range []uint64{lsn, lsn, lsn, uint64(time.Since(epoch).Microseconds())} { // written, flushed, applied, clock
		status = binary.BigEndian.AppendUint64(status, n)
	}
	if reply {
		replyFlag = 1
	}
	s.conn.Frontend.Send(&pgproto3.CopyData{Data: append(status, replyFlag)})
	return s.conn.Frontend.Flush()
}

func quoteName(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
func quoteText(text string) string { return "'" + strings.ReplaceAll(text, "'", "''") + "'" }
