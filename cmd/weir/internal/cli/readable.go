package cli

import (
	"io"
	"os"

	"github.com/spf13/cobra"
)

// ReadableFlags choose between the readable form of records and their bytes. Without them, a terminal gets the first, and a script the second.
type ReadableFlags struct{ Readable, Raw bool }

// Add gives a command the flags.
func (f *ReadableFlags) Add(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&f.Readable, "readable", "r", false,
		"show decimals, times, windowed keys and change events as values; the default on a terminal")
	cmd.Flags().BoolVar(&f.Raw, "raw", false, "show keys and values as they are stored, also on a terminal")
}

// Choose reports whether records are shown in their readable form.
func (f *ReadableFlags) Choose(c *CLI) (bool, error) {
	if f.Readable && f.Raw {
		return false, Usagef("--readable and --raw exclude each other")
	}
	return f.Readable || !f.Raw && !c.JSON() && IsTerminal(c.Out), nil
}

// IsTerminal reports whether a standard stream is a terminal.
func IsTerminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	return ok && isTerminal(f)
}
