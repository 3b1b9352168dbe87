package pages

import (
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// Command returns weir docs, which renders the reference pages from the declarations in the code.
func Command() *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use: "docs", Short: "Render the reference pages", Hidden: true, Args: cli.Args(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			all, err := Render()
			if err != nil {
				return err
			}
			for name, text := range all {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "docs/reference", "output directory")
	return cmd
}
