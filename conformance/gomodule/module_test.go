package gomodule

import (
	"bytes"
	"encoding/json"
	"io"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
	"golang.org/x/mod/modfile"
	"golang.org/x/mod/module"
	"golang.org/x/mod/zip"
)

const (
	root       = "../.."
	modulePath = "github.com/weirstream/weir"
	version    = "v1.2.3"
)

// "go install ...@version" rejects a module with these directives, and "go get" ignores them.
func TestGoModHasNoReplaceOrExclude(t *testing.T) {
	file, err := modfile.Parse("go.mod", readFile(t, filepath.Join(root, "go.mod")), nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range file.Replace {
		t.Errorf("go.mod replaces %s", r.Old.Path)
	}
	for _, e := range file.Exclude {
		t.Errorf("go.mod excludes %s", e.Mod)
	}
}

func TestZipOmitsOnlyTheConformanceModule(t *testing.T) {
	checked, err := zip.CheckFiles(trackedFiles(t))
	if err != nil {
		t.Fatal(err)
	}
	for _, omitted := range checked.Omitted {
		if !strings.HasPrefix(omitted.Path, "conformance/") {
			t.Errorf("the module zip omits %v", omitted)
		}
	}
}

func TestModuleWorksFromAProxy(t *testing.T) {
	bin := t.TempDir()
	env := append(proxyEnv(t), "GOBIN="+bin)

	t.Run("go install", func(t *testing.T) {
		command := modulePath + "/cmd/weir@" + version
		if !testkit.Full() {
			run(t, bin, env, "go", "install", "-n", command)
			return
		}
		run(t, bin, env, "go", "install", command)
		out := run(t, bin, nil, filepath.Join(bin, "weir"), "version", "-o", "json")
		var got struct{ Version string }
		if err := json.Unmarshal([]byte(out), &got); err != nil || got.Version != version {
			t.Errorf("weir version printed %s (%v), want %s", out, err, version)
		}
	})

	t.Run("go get", func(t *testing.T) {
		dir := t.TempDir()
		writeFile(t, filepath.Join(dir, "main.go"), readFile(t, "testdata/app/main.go"))
		run(t, dir, env, "go", "mod", "init", "app")
		run(t, dir, env, "go", "get", modulePath+"/broker@"+version, modulePath+"/streams@"+version)
		if !testkit.Full() {
			run(t, dir, env, "go", "list", "-deps", ".")
			return
		}
		if out := run(t, dir, env, "go", "run", "."); !strings.Contains(out, "the broker is ready") {
			t.Errorf("the program printed %q", out)
		}
	})
}

// proxyEnv publishes the module in a directory, and returns the environment of a go command that downloads only from that
// directory and, for dependencies, from the user's module cache, whose download directory has the layout of a proxy.
//
// The command gets an empty module cache, because a fake version must not end up in the user's. With -trimpath the location
// of the sources is not part of the build cache key, so later runs still reuse compiled packages.
func proxyEnv(t *testing.T) []string {
	t.Helper()
	var archive bytes.Buffer
	if err := zip.Create(&archive, module.Version{Path: modulePath, Version: version}, trackedFiles(t)); err != nil {
		t.Fatal(err)
	}
	proxy := t.TempDir()
	for name, data := range map[string][]byte{
		"list":            []byte(version + "\n"),
		version + ".info": []byte(`{"Version":"` + version + `"}`),
		version + ".mod":  readFile(t, filepath.Join(root, "go.mod")),
		version + ".zip":  archive.Bytes(),
	} {
		writeFile(t, filepath.Join(proxy, modulePath, "@v", name), data)
	}

	run(t, root, nil, "go", "mod", "download") // does nothing if the dependencies are cached
	dependencies := filepath.Join(strings.TrimSpace(run(t, root, nil, "go", "env", "GOMODCACHE")), "cache", "download")
	return []string{
		"GOPROXY=" + fileURL(proxy) + "," + fileURL(dependencies),
		"GONOPROXY=none", "GOSUMDB=off", "GOTOOLCHAIN=local", "GOWORK=off",
		"GOMODCACHE=" + t.TempDir(),
		"GOFLAGS=-modcacherw -trimpath -ldflags=-s",
	}
}

func fileURL(path string) string { return (&url.URL{Scheme: "file", Path: path}).String() }

// trackedFile is a file of the working tree, named by its path from the repository root.
type trackedFile string

func (f trackedFile) Path() string                { return string(f) }
func (f trackedFile) Lstat() (fs.FileInfo, error) { return os.Lstat(filepath.Join(root, string(f))) }

func (f trackedFile) Open() (io.ReadCloser, error) { return os.Open(filepath.Join(root, string(f))) }

// trackedFiles returns the files that git tracks, which are those that a proxy would see.
func trackedFiles(t *testing.T) []zip.File {
	t.Helper()
	if _, err := os.Stat(filepath.Join(root, ".git")); err != nil {
		testkit.SkipMissing(t, "this is not a git checkout: %v", err)
	}
	var files []zip.File
	for name := range strings.SplitSeq(strings.TrimSuffix(run(t, root, nil, "git", "ls-files", "-z"), "\x00"), "\x00") {
		files = append(files, trackedFile(name))
	}
	return files
}

// run runs a command in dir with additional environment variables, and returns its standard output.
func run(t *testing.T, dir string, env []string, name string, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(cmd.Environ(), env...)
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, &stderr)
	}
	return string(out)
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func writeFile(t *testing.T, path string, data []byte) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
}
