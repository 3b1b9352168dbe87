// Package newapp provides the command that writes the project of a new stream app.
package newapp

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// template is a package of this module, so it is compiled and linted like any other.
//
//go:embed template
var template embed.FS

// templateName stands for the name of the app.
const templateName = "myapp"

// Command returns the weir new command.
func Command(c *cli.CLI) *cobra.Command {
	var module, from string
	cmd := &cobra.Command{
		Use: "new NAME", Short: "Create the project of a stream app", Args: cli.Args(cobra.ExactArgs(1)),
		Long: "Writes a Go module into the directory NAME: a topology, its test, a main that runs on an embedded broker or on a cluster,\n" +
			"and a Dockerfile. The last part of NAME is the application id. It needs the go command, which downloads the dependencies.\n\n" +
			"The project uses the release of this binary, or else the clone that it was built in. --weir names another source.",
		Example: "  weir new shop\n  weir new shop --weir ../weir\n  weir new shop --weir ssh://git.example.com/weir.git --module example.com/shop",
		RunE:    func(cmd *cobra.Command, args []string) error { return create(cmd.Context(), c, args[0], module, from) },
	}
	cmd.Flags().StringVar(&module, "module", "", "module path (default: the application id)")
	cmd.Flags().StringVar(&from, "weir", "", "where Weir comes from: a version, the directory of a clone, or a git URL with an optional @revision")
	return cmd
}

func create(ctx context.Context, c *cli.CLI, dir, module, from string) error {
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return err
	}
	// The name must do for a topic, an image and a file.
	name := filepath.Base(absolute)
	if dir == "" { // as from an unset variable
		name = ""
	}
	if !regexp.MustCompile(`^[a-z][a-z0-9]*([_-][a-z0-9]+)*$`).MatchString(name) || len(name) > 60 {
		return cli.Usagef("%q cannot be an application id: use up to 60 lowercase letters and digits, with - or _ between them, as in fraud-alerts", name)
	}
	weir, err := findSource(from)
	if err != nil {
		return err
	}
	if module == "" {
		module = name
	}
	files, err := writeFiles(absolute, name)
	if err == nil {
		c.Noticef("getting %s and its dependencies\n", weir)
		err = weir.addTo(ctx, absolute, module, c.Err)
	}
	if err != nil {
		return errors.Join(err, removeFiles(absolute, files))
	}
	if isBelowWorkspace(ctx, absolute) {
		c.Noticef("the project is below a go.work file; add it with: go work use %s\n", cli.ShellQuote(dir))
	}
	if c.JSON() {
		return c.PrintLine(map[string]any{"dir": absolute, "module": module, "files": files}, "")
	}
	return c.PrintLines([]string{
		"created " + name + ", whose logic is in topology.go. The first build takes a few minutes:", "  cd " + cli.ShellQuote(dir), "  go test", "  go run .",
	})
}

// writeFiles copies the template into a directory, and returns the names of the project's files. It overwrites nothing.
func writeFiles(dir, name string) (written []string, err error) {
	entries, err := fs.ReadDir(template, "template")
	if err != nil {
		return nil, err
	}
	fill := strings.NewReplacer(templateName, name, "//go:build examples\n\n", "")
	texts := map[string]string{}
	for _, e := range entries {
		text, err := template.ReadFile("template/" + e.Name())
		if err != nil {
			return nil, err
		}
		names := []string{e.Name()}
		if e.Name() == "ignore" {
			names = []string{".dockerignore", ".gitignore"}
		}
		for _, file := range names {
			written, texts[file] = append(written, file), fill.Replace(string(text))
		}
	}
	written = append(written, "go.mod", "go.sum")
	for _, file := range written {
		if _, err := os.Lstat(filepath.Join(dir, file)); err == nil {
			return nil, fmt.Errorf("%s exists; name a new or empty directory", filepath.Join(dir, file))
		}
	}
	if err := os.MkdirAll(dir, 0o755); err != nil { //nolint:gosec // the usual permissions of a source tree
		return nil, err
	}
	for file, text := range texts {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644); err != nil { //nolint:gosec // likewise
			return written, err
		}
	}
	return written, nil
}

// removeFiles undoes writeFiles, so that the command can be repeated.
func removeFiles(dir string, files []string) (err error) {
	for _, file := range files {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, file)))
	}
	if len(files) > 0 {
		_ = os.Remove(dir) // unless it has other files
	}
	return err
}
