package newapp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

const weirModule = "github.com/weirstream/weir"

// source says where a project gets Weir from.
type source struct {
	clone   string // a directory that replaces the module
	git     string // a repository that stands in for the module's own
	version string // unless clone is set
}

// String describes the source for a user.
func (s source) String() string {
	if s.clone != "" {
		return "Weir from " + s.clone
	}
	return "Weir " + s.version + " from " + cmp.Or(s.git, weirModule)
}

// findSource interprets the flag --weir.
func findSource(flag string) (source, error) {
	// The revision follows the last @, unless that is the one after a user's name.
	git := regexp.MustCompile(`^(\w+://.+?|[\w.-]+@[\w.-]+:.+?|.+?\.git)(?:@([\w.-]+))?$`).FindStringSubmatch(flag)
	switch _, missing := os.Stat(flag); {
	case flag == "":
		return defaultSource(cli.Version()), nil
	case isClone(flag):
		clone, err := filepath.Abs(flag)
		return source{clone: clone}, err
	case git != nil && strings.Contains(git[1], ":"):
		return source{git: git[1], version: cmp.Or(git[2], "HEAD")}, nil
	case git != nil:
		path, err := filepath.Abs(git[1])
		return source{git: "file://" + filepath.ToSlash(path), version: cmp.Or(git[2], "HEAD")}, err
	case missing == nil || strings.Contains(flag, "/"):
		return source{}, cli.Usagef("--weir: %s is not a clone of Weir: it has no go.mod with the module %s", flag, weirModule)
	}
	return source{version: flag}, nil
}

// defaultSource prefers a clone to the version of a commit, which may never have been pushed.
func defaultSource(version string) source {
	if regexp.MustCompile(`^v\d+\.\d+\.\d+(-(alpha|beta|rc)[.\d]*)?$`).MatchString(version) {
		return source{version: version}
	}
	_, built, _, _ := runtime.Caller(0)
	binary, _ := os.Executable()
	current, _ := filepath.Abs("file")
	for _, path := range []string{built, binary, current} {
		for ; filepath.IsAbs(path) && path != filepath.Dir(path); path = filepath.Dir(path) {
			if isClone(path) {
				return source{clone: path}
			}
		}
	}
	if !strings.HasPrefix(version, "v") {
		return source{version: "latest"}
	}
	return source{version: strings.TrimSuffix(version, "+dirty")}
}

func isClone(dir string) bool {
	text, _ := os.ReadFile(filepath.Clean(filepath.Join(dir, "go.mod")))
	return regexp.MustCompile(`(?m)^module ` + regexp.QuoteMeta(weirModule) + `\s*$`).Match(text)
}

// addTo makes a directory a module that builds with this source.
func (s source) addTo(ctx context.Context, dir, module string, progress io.Writer) error {
	run := func(args ...string) error {
		var messages strings.Builder
		cmd := exec.CommandContext(ctx, "go", args...) //nolint:gosec // the user chooses the module and the version
		cmd.Dir, cmd.Env, cmd.Stderr = dir, s.environment(), &downloads{progress, &messages}
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%w\n%s", err, &messages)
		}
		return nil
	}
	switch err := run("mod", "init", module); {
	case errors.Is(err, exec.ErrNotFound):
		return errors.New("the go command is not in the PATH; install Go from https://go.dev/dl")
	case err != nil:
		return fmt.Errorf("go mod init: %wChoose another path with --module", err)
	}
	var err error
	if s.clone == "" {
		err = run("get", weirModule+"@"+s.version)
	} else {
		// With the clone's checksums, the go command needs no network for the modules in its cache.
		sums, _ := os.ReadFile(filepath.Clean(filepath.Join(s.clone, "go.sum")))
		err = errors.Join(os.WriteFile(filepath.Join(dir, "go.sum"), sums, 0o644), //nolint:gosec // the usual permissions of a source tree
			run("mod", "edit", "-require", weirModule+"@v0.0.0", "-replace", weirModule+"="+s.clone))
	}
	if err == nil && run("mod", "tidy") != nil { // it needs more modules than a build on this machine, which may be offline
		if err = run("list", "-mod=mod", "-deps", "-test", "./..."); err == nil {
			_, err = io.WriteString(progress, "go mod tidy has failed; the project builds here, but run that before you build its image\n")
		}
	}
	switch {
	case err == nil:
		return nil
	case strings.Contains(err.Error(), "ambiguous import: found package "+module+" "):
		return fmt.Errorf("%s is also a package of Go; choose another module path, as in --module example.com/%[1]s", module)
	}
	return fmt.Errorf("cannot get %s: %wName a version, a clone or a git URL with --weir", s, err)
}

// isBelowWorkspace reports whether the go command uses a go.work file in a directory.
func isBelowWorkspace(ctx context.Context, dir string) bool {
	cmd := exec.CommandContext(ctx, "go", "env", "GOWORK")
	cmd.Dir = dir
	path, _ := cmd.Output() // it only decides about a hint
	return strings.Contains(string(path), "go.work")
}

// environment makes git fetch the module from s.git. Later builds find it in the module cache.
func (s source) environment() []string {
	env := append(os.Environ(), "GOWORK=off")
	if s.git == "" {
		return env
	}
	n, _ := strconv.Atoi(os.Getenv("GIT_CONFIG_COUNT"))
	return append(env, "GONOPROXY="+weirModule+","+os.Getenv("GONOPROXY")+","+os.Getenv("GOPRIVATE"),
		"GONOSUMDB="+weirModule+","+os.Getenv("GONOSUMDB")+","+os.Getenv("GOPRIVATE"), fmt.Sprint("GIT_CONFIG_COUNT=", n+1),
		fmt.Sprintf("GIT_CONFIG_KEY_%d=url.%s.insteadOf", n, s.git), fmt.Sprintf("GIT_CONFIG_VALUE_%d=https://%s", n, weirModule))
}

// downloads shows the go command's downloads as progress, and keeps its other messages for an error.
type downloads struct{ progress, others io.Writer }

// Write implements io.Writer.
func (d *downloads) Write(text []byte) (int, error) {
	for line := range strings.Lines(string(text)) {
		to := d.others
		if strings.HasPrefix(line, "go: downloading ") {
			to = d.progress
		}
		if _, err := io.WriteString(to, line); err != nil {
			return 0, err
		}
	}
	return len(text), nil
}
