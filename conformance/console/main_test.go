package console

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/browser"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

// site is a running console and what is behind it.
type site struct {
	url      string
	cluster  *rig.Cluster
	database string // the demo's SQLite file
}

// startDev runs weir dev until the test ends.
func startDev(t *testing.T, flags ...string) *site {
	t.Helper()
	dir, broker := t.TempDir(), rig.FreeAddr(t)
	p := rig.Spawn(t, func() bool { return true }, append([]string{"dev", "--data", dir, "--listen", broker, "--free-ports"}, flags...)...)
	var ready [][]byte
	rig.Wait(t, "weir dev", func() bool {
		output, _ := os.ReadFile(p.Log)
		ready = regexp.MustCompile(`weir is ready: open (\S+)\n|(?m)^weir: `).FindSubmatch(output)
		return ready != nil
	})
	if ready[1] == nil {
		t.Fatal("weir dev failed")
	}
	cluster := &rig.Cluster{Properties: map[string]string{"bootstrap.servers": broker}}
	return &site{string(ready[1]), cluster, filepath.Join(dir, "demo", "site.db")}
}

// awaitLoaded waits until the page has a heading or an error, and no panel is loading.
func awaitLoaded(b *browser.Browser) {
	b.Await(`document.querySelector("main :is(h1, .failure)") && !document.querySelector(".loading")`)
}

func checkLog(t *testing.T, b *browser.Browser) {
	t.Helper()
	for _, line := range b.Errors() {
		t.Errorf("the browser logged %s", line)
	}
}
