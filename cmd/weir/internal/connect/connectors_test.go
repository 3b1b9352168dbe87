package connect

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

func TestListAndShowGiveReasons(t *testing.T) {
	t.Parallel()
	const idle = `{"name":"idle","connector":{"state":"RUNNING","trace":"no table matches\nmore"},"tasks":[]}`
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, map[string]string{
			"/connectors/idle/config": `{}`, "/connectors/idle/status": idle,
			"/connectors": `{"idle":{"status":` + idle + `},"java":{"status":{"name":"java","connector":{"state":"RUNNING"}}},
				"bad":{"status":{"name":"bad","connector":{"state":"RUNNING"},"tasks":[{"id":0,"state":"FAILED","trace":"why"}]}}}`,
		}[r.URL.Path])
	}))
	defer server.Close()
	for line, want := range map[string]string{
		"list":      `bad +RUNNING +0/1 +task 0: why\nidle +RUNNING +0/0 +no table matches\njava +RUNNING +0/0 +no tasks yet\n`,
		"show idle": `connector +RUNNING +no table matches\n`,
	} {
		var out strings.Builder
		code := cli.Run(t.Context(), strings.Fields("connect "+line+" --url "+server.URL), cli.Streams{Out: &out, Err: &out},
			func(c *cli.CLI) []*cobra.Command { return []*cobra.Command{Command(c)} })
		if code != 0 || !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("%s: exit code %d\n%s", line, code, &out)
		}
	}
}
