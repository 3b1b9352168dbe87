package files

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weirstream/weir/logfile/internal/lines"
)

const dockerTime = "2026-03-01T10:00:00.123456789Z"

func dockerLine(stream, text string) string {
	quoted, _ := json.Marshal(text)
	return fmt.Sprintf(`{"log":%s,"stream":%q,"time":%q}`+"\n", quoted, stream, dockerTime)
}

func TestEveryFormatInEveryContainerLog(t *testing.T) {
	prefixed := func(prefix string) func(string) string { return func(line string) string { return prefix + line } }
	wrappers := []func(string) string{
		func(line string) string { return dockerLine("stdout", line) },
		func(line string) string { return dockerLine("stderr", line) },
		prefixed(dockerTime + " stdout F "), prefixed(dockerTime + " "), prefixed("web-1  | "), prefixed("web_1 | " + dockerTime + " "),
		prefixed("\x1b[36mweb-1  | \x1b[0m"), prefixed("\x1b[36mweb_1  |\x1b[0m "), prefixed(dockerTime + " web.1.x4@node    | "),
		prefixed("[pod/web-5d/nginx] " + dockerTime + " "),
	}
	views := func(text string) (all []string) {
		var state lines.State
		for line := range strings.Lines(text) {
			if v, err := accessLog.Record(&state, []byte(line)); err == nil {
				all = append(all, fmt.Sprintf("%s %s %d", v.Value, v.Key, v.Time.Unix()))
			}
		}
		return all
	}
	for _, name := range []string{"combined", "vhost", "caddy", "nginx-json", "traefik", "iis", "aws-alb", "syslog"} {
		text := readFile(t, "../formats/testdata/"+name+".log")
		for _, wrap := range wrappers {
			var wrapped string
			for line := range strings.Lines(text) {
				wrapped += wrap(line)
			}
			if got, want := views(wrapped), views(text); !slices.Equal(got, want) || len(want) != 5 {
				t.Errorf("%s in %q: got %q, want %q", name, wrap("…"), got, want)
			}
		}
	}
}

func TestSplitLinesCountOnce(t *testing.T) {
	longPage := request(0, "/"+strings.Repeat("p", 40_000))
	longAgent := strings.Replace(request(1, "/1"), "curl", strings.Repeat("a", 40_000), 1)
	const message = "2026/03/01 10:00:00 [error] 29#29: *1 open() failed, client: 10.0.0.1, request: \"GET /x HTTP/1.1\"\n"
	for name, entry := range map[string]func(stream, text string) string{
		"json-file": dockerLine,
		"CRI": func(stream, text string) string {
			if strings.HasSuffix(text, "\n") {
				return dockerTime + " " + stream + " F " + text
			}
			return dockerTime + " " + stream + " P " + text + "\n"
		},
		"docker logs -t": func(stream, text string) string {
			if stream == "stderr" {
				return ""
			}
			return dockerTime + " " + text
		},
	} {
		t.Run(name, func(t *testing.T) {
			path := write(t, "web.log", "")
			r := newReader(t, path)
			for _, line := range []string{longPage, longAgent, request(2, "/2")} {
				for piece := range slices.Chunk([]byte(line), 16<<10) {
					appendTo(t, path, entry("stdout", string(piece))+entry("stderr", message))
					r.poll(maxViews, true)
					r.stop()
				}
			}
			r.expect(longPage + longAgent + request(2, "/2"))
			r.expectMessages()
		})
	}
}

func TestLinesThatNoRecordCanHoldAreInvalid(t *testing.T) {
	for line, want := range map[string]string{
		`{"ts":1e30,"uri":"/","client_ip":"1.2.3.4"}`:       "its time",
		strings.Replace(request(0, "/"), "2026", "1969", 1): "its time",
		request(0, strings.Repeat("/", 128<<10)):            "128 KiB",
		dockerLine("stdout", "starting\n"):                  "it has no time",
	} {
		_, err := accessLog.Record(new(lines.State), []byte(line))
		if err == nil || errors.Is(err, lines.ErrSkip) || !strings.Contains(err.Error(), want) {
			t.Errorf("%.80s: %v, want %q", line, err, want)
		}
	}
}
