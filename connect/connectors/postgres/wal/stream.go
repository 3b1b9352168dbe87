package wal

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// Message is what the server says. With an empty Data it only says how far its log is read:
// all transactions that were committed before LSN have been sent.
type Message struct {
	LSN  uint64
	Data string // of pgoutput
}

const (
	packetSize  = 64 << 10 // bytes of messages that are handed over at once
	packetCount = 32       // of them that wait
	lookEvery   = time.Second
)

// Stream is an open stream of changes. The server is told of what was confirmed, also while
// nobody reads.
type Stream struct {
	conn    *pgconn.HijackedConn // a PgConn is for one goroutine, and the stream reads and writes at once
	packets chan []Message
	failed  error // why packets was closed
	every   time.Duration
	notice  func(*pgconn.Notice) // nil for none

	confirmed atomic.Uint64 // 0 for nothing yet: From may not be safe
	writing   sync.Mutex
	done      chan struct{}
	work      sync.WaitGroup
}

// Options say what to follow.
type Options struct {
	Slot, Publication string
	From              uint64        // all transactions that were committed before were seen
	Status            time.Duration // how often the server hears of the stream
	Messages          bool          // those of pg_logical_emit_message too; servers before 14 have none
}

// Open begins to follow the log, on a connection of its own that it closes in the end.
// The OnNotice handler of the connection is called from another goroutine.
func Open(ctx context.Context, conn *pgconn.PgConn, o Options) (*Stream, error) {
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
	s := &Stream{conn: raw, packets: make(chan []Message, packetCount), every: o.Status, done: make(chan struct{})}
	if handler := raw.Config.OnNotice; handler != nil {
		s.notice = func(n *pgconn.Notice) { handler(conn, n) }
	}
	s.work.Go(s.receive)
	s.work.Go(s.report)
	return s, nil
}

// Next returns the next messages, nil when it gets late. It returns an error when ctx ends or
// the stream has broken.
func (s *Stream) Next(ctx context.Context, late <-chan time.Time) ([]Message, error) {
	select {
	case packet, ok := <-s.packets:
		if !ok {
			return nil, s.failed
		}
		return packet, nil
	case <-late:
		return nil, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Waiting says that there are messages which Next returns at once.
func (s *Stream) Waiting() bool { return len(s.packets) > 0 }

// Confirm lets the server forget what was committed before a place in its log.
func (s *Stream) Confirm(lsn uint64) { s.confirmed.Store(max(lsn, s.confirmed.Load())) }

// Close tells the server what was confirmed last, and ends the stream.
func (s *Stream) Close() error {
	_ = s.tell(false) // the connection may have broken; changes that are not confirmed come again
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

// receive reads what the server sends, and hands it over when there is no more at the moment.
func (s *Stream) receive() {
	defer close(s.packets)
	var packet []Message
	size := 0
	for {
		m, ask, err := s.message()
		if err == nil && ask {
			err = s.tell(false)
		}
		if err == nil && (m.Data != "" || m.LSN != 0) {
			packet, size = append(packet, m), size+len(m.Data)
		}
		if len(packet) > 0 && (err != nil || size >= packetSize || s.conn.Frontend.ReadBufferLen() == 0) {
			select {
			case s.packets <- packet:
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

// message reads one message. ask is set when the server wants to hear from the stream.
func (s *Stream) message() (m Message, ask bool, err error) {
	received, err := s.conn.Frontend.Receive()
	if err != nil {
		return m, false, fmt.Errorf("the connection to the server has broken: %w", err)
	}
	switch x := received.(type) {
	case *pgproto3.ErrorResponse:
		return m, false, pgconn.ErrorResponseToPgError(x)
	case *pgproto3.NoticeResponse:
		return m, false, s.noticed(pgconn.ErrorResponseToPgError((*pgproto3.ErrorResponse)(x)))
	case *pgproto3.CopyDone, *pgproto3.CommandComplete: // the latter when it shuts down
		return m, false, fmt.Errorf("the server has ended the stream: %w", io.ErrUnexpectedEOF)
	case *pgproto3.CopyData:
		if len(x.Data) == 0 {
			return m, false, io.ErrUnexpectedEOF
		}
		switch x.Data[0] {
		case pglogrepl.PrimaryKeepaliveMessageByteID:
			alive, err := pglogrepl.ParsePrimaryKeepaliveMessage(x.Data[1:])
			return Message{LSN: uint64(alive.ServerWALEnd)}, alive.ReplyRequested, err
		case pglogrepl.XLogDataByteID:
			data, err := pglogrepl.ParseXLogData(x.Data[1:])
			return Message{LSN: uint64(data.WALStart), Data: string(data.WALData)}, false, err
		}
	}
	return m, false, nil
}

// noticed passes a notice on. From version 18 on, the server only warns that the publication does not exist,
// and leaves the changes out. That becomes the error of earlier versions, before any later position is read.
func (s *Stream) noticed(n *pgconn.PgError) error {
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

// report tells the server of the stream, soon after something was confirmed and now and then.
func (s *Stream) report() {
	tick := time.NewTicker(min(lookEvery, s.every))
	defer tick.Stop()
	told, last := uint64(0), time.Now()
	for {
		select {
		case <-s.done:
			return
		case <-tick.C:
		}
		due := time.Since(last) >= s.every
		if !due && s.confirmed.Load() == told {
			continue
		}
		if told = s.confirmed.Load(); due {
			last = time.Now()
		}
		// A server that works through log without changes does not say how far it is, unless it is asked.
		if s.tell(due) != nil {
			return // the receiver sees it too
		}
	}
}

// tell reports the place up to which all is confirmed. It stands for what was written, too: while
// that is behind, the server tells where it is before it waits.
func (s *Stream) tell(ask bool) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	lsn, epoch := s.confirmed.Load(), time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	status, reply := []byte{pglogrepl.StandbyStatusUpdateByteID}, byte(0)
	for _, n := range []uint64{lsn, lsn, lsn, uint64(time.Since(epoch).Microseconds())} { // written, flushed, applied, clock
		status = binary.BigEndian.AppendUint64(status, n)
	}
	if ask {
		reply = 1
	}
	s.conn.Frontend.Send(&pgproto3.CopyData{Data: append(status, reply)})
	return s.conn.Frontend.Flush()
}
