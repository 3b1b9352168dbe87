package sql

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/tools/query"
)

const maxScriptBytes = 16 << 20

// runScript runs statements until one fails. The last needs no semicolon.
func (s *session) runScript(ctx context.Context, in io.Reader) error {
	script, err := unlessDone(ctx, func() ([]byte, error) { return io.ReadAll(io.LimitReader(in, maxScriptBytes+1)) })
	if err != nil {
		return explain(ctx, err, "")
	} else if len(script) > maxScriptBytes {
		return fmt.Errorf("the statements have more than %d MiB", maxScriptBytes>>20)
	}
	text, err := textfile.UTF8(script)
	if err != nil {
		return err
	}
	statements, rest := query.Split(string(text) + "\n")
	if rest != "" {
		statements = append(statements, rest)
	}
	if len(statements) == 0 {
		return cli.Usagef("there is no statement; try: weir sql \"show tables\"")
	}
	for _, statement := range statements {
		if err := s.run(ctx, statement); err != nil {
			return err
		}
	}
	return nil
}

// unlessDone returns the result of read, or returns when ctx is done although that goes on.
func unlessDone[T any](ctx context.Context, read func() (T, error)) (none T, _ error) {
	var data T
	done := make(chan error, 1)
	go func() {
		var err error
		data, err = read()
		done <- err
	}()
	select {
	case <-ctx.Done():
		return none, ctx.Err()
	case err := <-done:
		return data, err
	}
}

const shellHelp = `End a statement with a semicolon. SHOW TABLES lists the tables, and DESCRIBE TABLE the columns of one.
Ctrl-C stops a query, and Ctrl-D leaves.
`

// shell reads statements from the terminal. An interrupt stops only the query, so it does not use the signals of its context.
func (s *session) shell(parent context.Context) error {
	ctx, stop := signal.NotifyContext(context.WithoutCancel(parent), syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	editor, pending := newEditor(s.Streams), ""
	s.Noticef(shellHelp)
	for ctx.Err() == nil {
		line, err := editor.readLine(ctx, pending != "")
		switch word := strings.ToLower(strings.Trim(line, " ;.\\")); {
		case errors.Is(err, errTooLong):
			s.Noticef("error: %v\n", err)
			fallthrough
		case errors.Is(err, errInterrupted):
			pending = ""
			continue
		case errors.Is(err, io.EOF) || ctx.Err() != nil || pending == "" && slices.Contains([]string{"exit", "quit", "q"}, word):
			return nil
		case err != nil:
			return err
		case pending == "" && (word == "help" || strings.IndexAny(line, `?.\`) == 0):
			s.Noticef(shellHelp)
			continue
		}
		var statements []string
		statements, pending = query.Split(pending + line + "\n")
		editor.history.remember(statements)
		s.runInterruptibly(ctx, statements)
	}
	return nil
}

func (s *session) runInterruptibly(ctx context.Context, statements []string) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	defer stop()
	for _, statement := range statements {
		if err := s.run(ctx, statement); err != nil {
			for line := range strings.Lines("error: " + err.Error()) {
				s.Noticef("%s\n", cli.Escape(strings.TrimSuffix(line, "\n")))
			}
			return
		}
	}
}

// maxLineLength is that of package term, which ignores further characters.
const maxLineLength = 4096

var (
	errInterrupted = errors.New("interrupted")
	errTooLong     = fmt.Errorf("a line has at most %d characters; break it, or pass the statement as standard input", maxLineLength-1)
)

// history implements [term.History] with whole statements, each on one line.
type history []string

func (h *history) remember(statements []string) {
	for _, statement := range statements {
		*h = append(*h, query.OneLine(statement)+";")
	}
}

// Add ignores a line, which may be a part of a statement.
func (h *history) Add(string) {}

// Len returns the number of statements.
func (h *history) Len() int { return len(*h) }

// At returns a statement, counted from the last.
func (h *history) At(i int) string { return (*h)[len(*h)-1-i] }

// editor edits lines, with a history.
type editor struct {
	in       *bufio.Reader
	fd       int
	terminal *term.Terminal
	io.Writer
	history     history
	interrupted bool
}

func newEditor(s cli.Streams) *editor {
	e := &editor{in: bufio.NewReader(s.In), Writer: s.Err}
	if file, ok := s.In.(*os.File); ok {
		e.fd = int(file.Fd())
	}
	e.terminal = term.NewTerminal(e, "")
	e.terminal.History = &e.history
	return e
}

// Read passes on one key. Package term would take Ctrl-C for the end of the input, so that becomes the keys that discard a line.
func (e *editor) Read(p []byte) (int, error) {
	const ctrlC, toEndEraseAndEnter = 3, "\x05\x15\r"
	key, err := e.in.ReadByte()
	if err != nil {
		return 0, err
	}
	switch key {
	case ctrlC:
		e.interrupted = true
		return copy(p, toEndEraseAndEnter), nil
	case '\t': // of a pasted statement
		key = ' '
	}
	p[0] = key
	return 1, nil
}

func (e *editor) readLine(ctx context.Context, continues bool) (line string, err error) {
	state, err := term.MakeRaw(e.fd)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, term.Restore(e.fd, state)) }()
	if width, height, err := term.GetSize(e.fd); err == nil && width > 0 {
		_ = e.terminal.SetSize(width, height) // a failure to write shows again below
	}
	e.terminal.SetPrompt(map[bool]string{false: "sql> ", true: "...> "}[continues])
	return e.nextLine(ctx)
}

func (e *editor) nextLine(ctx context.Context) (string, error) {
	line, err := unlessDone(ctx, e.terminal.ReadLine)
	switch {
	case err != nil && !errors.Is(err, term.ErrPasteIndicator):
		return "", err
	case e.interrupted:
		e.interrupted = false
		return "", errInterrupted
	case utf8.RuneCountInString(line) >= maxLineLength:
		return "", errTooLong
	}
	return line, nil
}
