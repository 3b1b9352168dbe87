// Package cli contains the code that all commands share: standard streams, connection flags, output and exit codes.
package cli

import (
	"bufio"
	"context"
	_ "embed"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/kafka"
)

// Streams are the standard streams of one invocation. Tests replace them.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// CLI is the state that all commands share.
type CLI struct {
	Streams
	Output         string // text or json
	brokers        []string
	commandConfig  string           // path of the client properties file
	registry       string           // the value of --registry
	usesRegistry   []*cobra.Command // the commands that have --registry
	clientCommands []*cobra.Command // the commands that have --brokers
	cluster        *kafka.Cluster   // cached result of Cluster

	clusterProperties map[string]string
}

// Noticef writes a message for the user to standard error, separate from the command's result.
func (s Streams) Noticef(format string, args ...any) {
	_, _ = fmt.Fprintf(s.Err, format, args...) // there is nowhere to report a failure of standard error
}

// WarnOfTypo warns of a name that does not exist, if there is a hint at the one that was meant. It is for a command that goes on.
func (s Streams) WarnOfTypo(kind, name, hint string) {
	if hint != "" {
		s.Noticef("warning: %s %s does not exist; %s\n", kind, Escape(name), Escape(hint))
	}
}

// RecordValue returns a file's contents as a record value, and warns about bytes that an editor may have added.
func (s Streams) RecordValue(file string, raw []byte) []byte {
	value, warnings := textfile.RecordValue(raw)
	for _, warning := range warnings {
		s.Noticef("warning: %s: %s\n", file, warning)
	}
	return value
}

// Interactive reports whether standard input is a terminal.
func (s Streams) Interactive() bool {
	in, ok := s.In.(*os.File)
	return ok && isTerminal(in)
}

// Confirm asks a question on the terminal, and reports whether the answer is yes.
func (s Streams) Confirm(ctx context.Context, question string) bool {
	s.Noticef("%s [y/N] ", question)
	answer := make(chan string, 1)
	go func() { // reading a terminal cannot be interrupted
		line, _ := bufio.NewReader(s.In).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case word := <-answer:
		return word == "y" || word == "yes"
	case <-ctx.Done():
		return false
	}
}

// Logger returns a logger that writes to standard error: text for a terminal, JSON otherwise.
func (c *CLI) Logger(level string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, Usagef("--log-level %s: want debug, info, warn or error", level)
	}
	opts := &slog.HandlerOptions{Level: l}
	if IsTerminal(c.Err) {
		return slog.New(slog.NewTextHandler(c.Err, opts)), nil
	}
	return slog.New(slog.NewJSONHandler(c.Err, opts)), nil
}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// version is empty, except in release builds: scripts/release overlays the file with one that holds the version.
//
//go:embed version.txt
var version string

// Version returns the version of this binary: the one set by the release build, or else the module version that the go
// command recorded, as it does for "go install ...@v1.2.3".
func Version() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return "devel"
}
