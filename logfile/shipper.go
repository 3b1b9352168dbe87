package logfile

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/weirstream/weir/logfile/internal/files"
	"github.com/weirstream/weir/logfile/internal/lines"
)

const (
	maxRecords = 20_000           // limits a transaction of followed files
	outageWait = 10 * time.Second // a transaction that takes longer is reported
)

// Shipper sends the lines of its input to a topic. Its methods must not be called concurrently.
type Shipper struct {
	config   Config
	format   lines.Format
	snapshot *files.Source // with Once, after Check
}

// New validates the configuration. It does no I/O.
func New(c Config) (*Shipper, error) {
	switch {
	case (len(c.Paths) == 0) == (c.Reader == nil):
		return nil, errors.New("logfile: set either Config.Paths or Config.Reader")
	case slices.Contains(c.Paths, ""):
		return nil, errors.New("logfile: Config.Paths has an empty path")
	case c.Rate < 0:
		return nil, errors.New("logfile: Config.Rate is negative; use 0 for no limit")
	}
	if c.Paths = slices.Clone(c.Paths); c.OnWarning == nil {
		log := slog.Default()
		c.OnWarning = func(message string) { log.Warn("logfile", slog.String("warning", message)) }
	}
	if c.OnStatus == nil {
		c.OnStatus = func(Status) {}
	}
	return &Shipper{config: c, format: c.format()}, nil
}

// Check looks for mistakes in the input, without contacting a broker. It is optional. The fingerprint is the same for the same input in
// every run and release, so a program can derive its [Target] from it.
//
// With Once, Check reads all of the text, and Run sends just that, even if a file grows in between. The fingerprint is that of the text.
//
// For followed files it is that of the absolute paths, and is returned also with an error. Run tolerates what Check reports, such as a
// missing file, because a run that resumes may find its files in any state. A Reader that is followed has no fingerprint.
func (s *Shipper) Check(ctx context.Context) (fingerprint string, err error) {
	var text files.Source
	switch c := &s.config; {
	case s.snapshot != nil:
		return s.snapshot.Fingerprint, nil
	case c.Once && c.Reader != nil:
		text, err = files.Buffer(ctx, c.Reader, s.format)
	case c.Once:
		text, err = files.Snapshot(c.Paths, s.format)
	case c.Reader != nil:
		return "", nil
	default:
		return files.Fingerprint(c.Paths), files.CheckFollowed(c.Paths, s.format)
	}
	if err != nil {
		return "", err
	}
	for _, message := range text.Warnings {
		s.config.OnWarning(message)
	}
	s.snapshot = &text
	return text.Fingerprint, nil
}

// Run sends the lines. It follows files until ctx is done, and then returns nil. With Once or a Reader, it returns nil when all lines are
// sent, and an error if ctx is done before. After an error, another run continues at the last committed position.
func (s *Shipper) Run(ctx context.Context, t Target) error {
	if t.Topic == "" {
		return errors.New("logfile: Target.Topic is empty; name the topic for the records")
	}
	if s.config.Once {
		if _, err := s.Check(ctx); err != nil {
			return err
		}
	}
	if s.config.Once || s.config.Reader != nil {
		return s.sendText(ctx, t)
	}
	if err := s.follow(ctx, t); ctx.Err() == nil {
		return err
	}
	return nil
}

// follow sends the records of each poll and the positions after them in one transaction.
func (s *Shipper) follow(ctx context.Context, t Target) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	p, err := openProducer(ctx, t, true, fail)
	if err != nil {
		return err
	}
	defer p.client.Close()
	saved, err := p.savedPositions(ctx)
	if err != nil {
		return err
	}
	logs, err := files.Follow(s.config.Paths, s.format, saved, s.config.Backfill, s.config.OnWarning)
	if err != nil {
		return fmt.Errorf("topic %s: %w; use another Target.Name", p.positions, err)
	}
	defer logs.Close()
	limit := maxRecords
	if rate := s.config.Rate; rate > 0 {
		limit = min(limit, 1+rate/int(time.Second/commitInterval))
	}
	ticker := time.NewTicker(commitInterval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		if err := s.sendPoll(ctx, p, logs, limit); err != nil {
			return err
		}
		status := Status(logs.Status())
		if s.config.OnStatus(status); status.CaughtUp {
			select {
			case <-ticker.C:
			case <-ctx.Done():
			}
		}
	}
	return context.Cause(ctx)
}

func (s *Shipper) sendPoll(ctx context.Context, p *producer, logs *files.Follower, limit int) error {
	pace := newPacer(s.config.Rate)
	records, positions, err := logs.Poll(time.Now(), limit)
	if err != nil || len(positions) == 0 {
		return err
	}
	defer s.warnAfter(outageWait, "the brokers have not accepted the last lines yet; the files are not read until they do")()
	for _, r := range records {
		p.send(ctx, r)
		pace.wait(ctx)
	}
	return p.commit(ctx, positions)
}

// warnAfter gives a warning unless stop is called in time. stop waits for it, so that callbacks never overlap.
func (s *Shipper) warnAfter(wait time.Duration, message string) (stop func()) {
	done := make(chan struct{})
	timer := time.AfterFunc(wait, func() {
		defer close(done)
		s.config.OnWarning(message)
	})
	return func() {
		if !timer.Stop() {
			<-done
		}
	}
}

// sendText sends a snapshot from its saved position, or a stream.
func (s *Shipper) sendText(ctx context.Context, t Target) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	p, err := openProducer(ctx, t, s.config.Once, fail)
	if err != nil {
		return err
	}
	defer p.client.Close()
	if !s.config.Once {
		return s.sendLines(ctx, p, files.Stream(ctx, s.config.Reader, s.format), 0)
	}
	from, err := p.importedLines(ctx, s.snapshot.Fingerprint)
	if err != nil {
		return err
	}
	return s.sendLines(ctx, p, *s.snapshot, from)
}

// sendLines sends the records of the lines from a number on. It reads the earlier lines too, for the status.
func (s *Shipper) sendLines(ctx context.Context, p *producer, text files.Source, from int64) error {
	status, pace, passed := Status{CaughtUp: true}, newPacer(s.config.Rate), int64(0)
	var firstInvalid error
	for e, err := range text.Entries() {
		switch passed++; {
		case err != nil && !p.transactional: // a stream cannot be read again
			return errors.Join(err, p.client.Flush(ctx))
		case err != nil:
			return err
		case e.Err == nil:
			if status.Valid++; passed > from {
				p.send(ctx, e.Record)
				pace.wait(ctx)
			}
		case !errors.Is(e.Err, ErrSkip):
			if status.Invalid++; firstInvalid == nil {
				firstInvalid = e.Err
				s.config.OnWarning(e.Warning())
			}
		}
		if p.isDue() || ctx.Err() != nil {
			if err := p.commit(ctx, importPosition(text.Fingerprint, passed)); err != nil {
				return err
			}
		}
	}
	if err := p.commit(ctx, importPosition(text.Fingerprint, passed)); err != nil {
		return err
	}
	if s.config.OnStatus(status); status.Valid == 0 && firstInvalid != nil {
		return files.NoneValid(firstInvalid)
	}
	return nil
}
