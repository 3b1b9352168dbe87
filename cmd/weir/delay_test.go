package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/cmd/weir/internal/delay"
	"github.com/weirstream/weir/internal/env"
)

// fakeDelayService responds like a delay service.
func fakeDelayService(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	switch target := r.Method + " " + r.URL.EscapedPath(); target {
	case "DELETE /delay/messages/a%2Fb":
		_, _ = w.Write([]byte(`{"result":"cancelled"}`))
	case "DELETE /delay/messages/late":
		w.WriteHeader(http.StatusConflict)
		_, _ = w.Write([]byte(`{"result":"sent"}`))
	case "PATCH /delay/messages/x":
		if string(body) == `{"ms":600000}` || string(body) == `{"until":1798902245000}` {
			_, _ = w.Write([]byte(`{"result":"moved"}`))
		}
	case "GET /delay/messages":
		_, _ = w.Write([]byte(`{"messages":[{"id":"x","due":1,"target":"orders","key":"k","value":"v"}],"missing":[3]}`))
	case "GET /delay":
		_, _ = w.Write([]byte(`{"paused":true,"tiers":[{"topic":"delay-1min","waiting":7,"bytes":9,"target":"delayed"}],"warnings":["delay-4s is not a tier yet"]}`))
	case "POST /delay/pause":
		_, _ = w.Write([]byte(`{"result":"pause"}`))
	case "GET /broken/delay/messages", "GET /broken/delay":
		w.WriteHeader(http.StatusBadGateway) // a proxy error without a message field
		_, _ = w.Write([]byte(`{}`))
	case "GET /delay/messages/page":
		_, _ = w.Write([]byte(`<html>`))
	default:
		w.WriteHeader(http.StatusNotFound)
		_, _ = w.Write([]byte(`{"message":"no pending record"}`))
	}
}

func TestDelayCommands(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(fakeDelayService))
	defer server.Close()
	port, err := env.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	closed := "127.0.0.1:" + port
	for _, c := range []struct {
		line, wantOutput, wantErr string
		usage                     bool
	}{
		{line: "cancel a/b", wantOutput: "a/b|cancelled"},
		{line: "cancel late", wantErr: "already sent"},
		{line: "cancel nobody", wantErr: "no pending record"},
		{line: "cancel", wantErr: "wrong number of arguments", usage: true},
		{line: "move x 10m", wantOutput: "x|moved"},
		{line: "move x 2027-01-02T15:04:05Z", wantOutput: "x|moved"},
		{line: "move x soon", wantErr: "want a time", usage: true},
		{line: "list", wantOutput: "|orders|k|v"},
		{line: "list", wantOutput: "partitions [3]"},
		{line: "list --from yesterday", wantErr: "want a time", usage: true},
		{line: "show", wantOutput: "delay-1min|7|9|delayed"},
		{line: "show", wantOutput: "paused"},
		{line: "show", wantOutput: "delay-4s is not a tier yet\n"},
		{line: "show page", wantErr: "is not a delay service"},
		{line: "pause", wantOutput: "paused"},
		{line: "list -n 0", wantErr: "want at least 1", usage: true},
		{line: "list --url " + server.URL + "/broken", wantErr: "returned 502"},
		{line: "show --url " + server.URL + "/broken", wantErr: "returned 502"},
		{line: "topics create delay-soon", wantErr: "is not a valid tier name", usage: true},
		{line: "topics create -b " + closed, wantErr: "no broker responds"},
	} {
		words := strings.Fields(c.line)
		if words[0] != "topics" && !strings.Contains(c.line, "--url") {
			words = append(words, "--url", server.URL+"/")
		}
		want := 0
		switch {
		case c.usage:
			want = 2
		case c.wantErr != "":
			want = 1
		}
		if code, output := weirDelay(t, words...); code != want || !strings.Contains(output, c.wantOutput) || !strings.Contains(output, c.wantErr) {
			t.Errorf("%s: exit code %d, want %d; output: %s", c.line, code, want, output)
		}
	}
	server.Close()
	if got := delay.ShowHint("http://[::]:84"); !strings.HasSuffix(got, " delay show --url http://127.0.0.1:84") || delay.ShowHint("") != "" || strings.Contains(delay.ShowHint("http://"+delay.Address), "--url") {
		t.Errorf("the hint is %s", got)
	}
	if code, output := weirDelay(t, "list", "--url", server.URL); code != 1 || !strings.Contains(output, "weir delay run") {
		t.Errorf("without a service: exit code %d, %s", code, output)
	}
}

// weirDelay runs weir delay, and returns its exit code and output, with a bar between the columns of tables.
func weirDelay(t *testing.T, words ...string) (code int, output string) {
	var out strings.Builder
	code = cli.Run(t.Context(), append([]string{"delay"}, words...), cli.Streams{Out: &out, Err: &out}, commands)
	return code, regexp.MustCompile(`  +`).ReplaceAllString(out.String(), "|")
}
