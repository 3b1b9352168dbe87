// Package cli has what all commands share: the standard streams, the flags that name a cluster, printing and exit codes.
package cli

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/textfile"
)

// Streams are the standard streams of one run, replaced in tests.
type Streams struct {
	In       io.Reader
	Out, Err io.Writer
}

// CLI is what all commands share.
type CLI struct {
	Streams
	Output  string // text or json
	brokers []string
	reach   string           // file of client properties
	callers []*cobra.Command // that have --brokers
	cluster *kafka.Cluster   // the result of Cluster
}

// Say tells people something beside the result.
func (s Streams) Say(format string, args ...any) {
	_, _ = fmt.Fprintf(s.Err, format, args...) // without standard error there is nobody to tell
}

// RecordValue returns the contents of a file as the value of a record, and warns about what an editor may have added.
func (s Streams) RecordValue(file string, raw []byte) []byte {
	value, warnings := textfile.RecordValue(raw)
	for _, warning := range warnings {
		s.Say("warning: %s: %s\n", file, warning)
	}
	return value
}

// Typed says that somebody sits before the command, rather than a script.
func (s Streams) Typed() bool {
	in, ok := s.In.(*os.File)
	return ok && isTerminal(in)
}

// Logger returns a logger that writes to standard error: text for a terminal, JSON otherwise.
func (c *CLI) Logger(level string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, Usagef("--log-level %s: want debug, info, warn or error", level)
	}
	opts := &slog.HandlerOptions{Level: l}
	if file, ok := c.Err.(*os.File); ok && isTerminal(file) {
		return slog.New(slog.NewTextHandler(c.Err, opts)), nil
	}
	return slog.New(slog.NewJSONHandler(c.Err, opts)), nil
}

func isTerminal(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// Version returns the version of this binary.
func Version() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return "devel"
}
