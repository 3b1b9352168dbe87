package kubernetes

import (
	"archive/tar"
	"encoding/json"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
)

const (
	repository = "../.."
	imageUser  = 65532
)

// image is an unpacked container image.
type image struct {
	root                    string
	entrypoint, cmd, health []string
	env                     []string
	uid                     int
	writable                []string // the directories in which imageUser may write
}

func needTools(t *testing.T, tools ...string) {
	t.Helper()
	testkit.Soak(t, "it builds the image or starts Kubernetes")
	for _, tool := range tools {
		if _, err := exec.LookPath(tool); err != nil {
			testkit.SkipMissing(t, "%s is missing; .ci/install kubernetes installs it", tool)
		}
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// check is for errors of the test's own files.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}

// builder carries out a Dockerfile. The host stands in for the first stage, with the repository as its working directory and a
// temporary directory as /out.
type builder struct {
	image
	t        *testing.T
	dir, ref string
	final    bool
}

// buildImage builds deploy/Dockerfile. An instruction that it does not know fails the test.
func buildImage(t *testing.T) *image {
	t.Helper()
	needTools(t, "umoci", "bwrap")
	b := &builder{t: t, dir: t.TempDir()}
	b.ref = b.dir + "/layout:weir"
	b.umoci("init", "--layout", b.dir+"/layout")
	b.umoci("new", "--image", b.ref)
	text := string(must(os.ReadFile(repository + "/deploy/Dockerfile")))
	for line := range strings.Lines(strings.ReplaceAll(text, "\\\n", "")) {
		switch instruction, rest, _ := strings.Cut(strings.TrimSpace(line), " "); {
		case instruction == "" || instruction == "#":
		case instruction == "FROM" && rest == "scratch":
			b.final = true
		case b.final:
			b.assemble(instruction, rest)
		default:
			b.compile(instruction, rest)
		}
	}
	b.umoci("unpack", "--rootless", "--image", b.ref, b.dir+"/bundle")
	var config struct {
		Process struct {
			Env  []string
			User struct{ UID int }
		}
	}
	check(json.Unmarshal(must(os.ReadFile(b.dir+"/bundle/config.json")), &config))
	b.root, b.env, b.uid = b.dir+"/bundle/rootfs", config.Process.Env, config.Process.User.UID
	return &b.image
}

func (b *builder) umoci(args ...string) { run(b.t, exec.Command("umoci", args...)) }

func (b *builder) onHost(text string) string { return strings.ReplaceAll(text, "/out/", b.dir+"/out/") }

// compile carries out an instruction of the first stage.
func (b *builder) compile(instruction, rest string) {
	switch {
	case instruction == "FROM" && strings.HasPrefix(rest, "golang:"), instruction == "WORKDIR", instruction == "COPY":
	case instruction == "RUN":
		cmd := exec.Command("sh", "-c", "umask 022; "+b.onHost(rest))
		cmd.Dir = repository
		run(b.t, cmd)
	default:
		b.t.Fatalf("cannot build %s %s", instruction, rest)
	}
}

// assemble carries out an instruction of the final stage.
func (b *builder) assemble(instruction, rest string) {
	configure := func(key string, values ...string) {
		args := []string{"config", "--image", b.ref}
		for _, value := range values {
			args = append(args, "--config."+key, value)
		}
		b.umoci(args...)
	}
	switch instruction {
	case "COPY":
		b.copy(strings.Fields(rest))
	case "USER", "ENV", "VOLUME":
		configure(strings.ToLower(instruction), rest)
	case "EXPOSE":
		configure("exposedports", strings.Fields(rest)...)
	case "ENTRYPOINT":
		check(json.Unmarshal([]byte(rest), &b.entrypoint))
		configure("entrypoint", b.entrypoint...)
	case "CMD":
		check(json.Unmarshal([]byte(rest), &b.cmd))
		configure("cmd", b.cmd...)
	case "HEALTHCHECK": // not part of an OCI image
		check(json.Unmarshal([]byte(strings.TrimPrefix(rest, "CMD ")), &b.health))
	default:
		b.t.Fatalf("cannot build %s %s", instruction, rest)
	}
}

// copy adds a layer with a file of the first stage, or with the contents of a directory.
func (b *builder) copy(args []string) {
	owner, from, to := 0, b.onHost(args[len(args)-2]), args[len(args)-1]
	switch flags := strings.Join(args[:len(args)-2], " "); flags {
	case "--from=build":
	case "--from=build --chown=65532:65532":
		owner = imageUser
	default:
		b.t.Fatalf("cannot build COPY %s", flags)
	}
	file := must(os.CreateTemp(b.dir, "layer"))
	defer file.Close()
	layer := tar.NewWriter(file)
	check(filepath.Walk(from, func(name string, info fs.FileInfo, err error) error {
		if err != nil || name == from && info.IsDir() {
			return err
		}
		target, _ := os.Readlink(name) // it fails for all but links
		h := must(tar.FileInfoHeader(info, target))
		h.Name, h.Uid, h.Gid, h.Uname, h.Gname = path.Join(".", to, strings.TrimPrefix(name, from)), owner, owner, "", ""
		if info.IsDir() && (owner == imageUser || h.Mode&0o002 != 0) {
			b.writable = append(b.writable, "/"+h.Name)
		}
		if err := layer.WriteHeader(h); err != nil || !info.Mode().IsRegular() {
			return err
		}
		content := must(os.Open(name))
		defer content.Close()
		_, err = io.Copy(layer, content)
		return err
	}))
	check(layer.Close())
	b.umoci("raw", "add-layer", "--image", b.ref, file.Name())
}
