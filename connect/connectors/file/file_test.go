package file

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/connect/plugin/plugintest"
	"github.com/weirstream/weir/internal/env"
)

func TestSource(t *testing.T) {
	name := filepath.Join(t.TempDir(), "in.txt")
	if err := os.WriteFile(name, []byte("one\r\ntwo\n\nümlaut\nfive\nno end yet"), 0o600); err != nil {
		t.Fatal(err)
	}
	plugintest.Source(t, plugintest.SourceCase{
		Connector: Source(env.RealFS(), nil), Config: map[string]string{"file": name, "topic": "t", "batch.size": "2"},
		Want: []string{"one", "two", "", "ümlaut", "five"},
	})
}

func TestSink(t *testing.T) {
	name := filepath.Join(t.TempDir(), "out.txt")
	plugintest.Sink(t, plugintest.SinkCase{
		Connector: Sink(env.RealFS(), nil), Config: map[string]string{"file": name},
		Record: func(offset int64) *plugin.Record {
			return &plugin.Record{Topic: "t", Value: plugin.Value{Data: fmt.Sprint("line ", offset)}}
		},
		Want: func(offset int64) string { return fmt.Sprint("line ", offset) },
		Rows: func(t *testing.T) []string {
			text, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			lines := strings.Split(strings.TrimSuffix(string(text), "\n"), "\n")
			seen := map[string]bool{}
			var once []string // this sink writes at least once
			for _, line := range lines {
				if !seen[line] {
					once = append(once, line)
				}
				seen[line] = true
			}
			return once
		},
	})
}

func TestFilesOutsideAllowedDirsAreRejected(t *testing.T) {
	key := fileKey([]string{"/data"}, "")
	for name, allowed := range map[string]bool{"/data/a": true, "/data/b/../c": true, "/data/../etc/passwd": false, "/database": false, "a": false} {
		err := key.Check(name)
		if (err == nil) != allowed {
			t.Errorf("%s: %v", name, err)
		}
		if err != nil && !strings.Contains(err.Error(), "connectors.file.paths") {
			t.Errorf("%s: %v does not name the key", name, err)
		}
	}
}
