package webui

import (
	"compress/gzip"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"strings"
	"testing"
)

func request(h http.Handler, method, target string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, target, nil)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestHandlerServesOnlyThePagesFiles(t *testing.T) {
	h := http.StripPrefix("/ui", Handler())
	for _, c := range []struct {
		method, target string
		status         int
		header, value  string
	}{
		{"GET", "/ui/", 200, "Content-Type", "text/html; charset=utf-8"},
		{"HEAD", "/ui/app.js", 200, "Content-Type", "text/javascript; charset=utf-8"},
		{"GET", "/ui/style.css", 200, "Content-Type", "text/css; charset=utf-8"},
		{"GET", "/ui/icon.svg", 200, "Content-Type", "image/svg+xml"},
		{"GET", "/ui/lib/LICENSES.txt", 200, "Cache-Control", "no-cache"},
		{"GET", "/ui?a=b/c", 307, "Location", "./ui/"},
		{"POST", "/ui/", 405, "Allow", "GET, HEAD"},
		{"GET", "/ui/kit/", 404, "ETag", ""},
		{"GET", "/ui/missing.js", 404, "ETag", ""},
		{"GET", "/ui/kit/../app.js", 404, "ETag", ""},
		{"GET", "/ui/lib/preact.d.ts", 404, "ETag", ""},
	} {
		w := request(h, c.method, c.target)
		if got := w.Header().Get(c.header); w.Code != c.status || got != c.value {
			t.Errorf("%s %s: status %d and %s %q, want %d and %q", c.method, c.target, w.Code, c.header, got, c.status, c.value)
		}
		if w.Header().Get("Content-Security-Policy") != policy || w.Header().Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s %s: headers %v", c.method, c.target, w.Header())
		}
	}
}

func TestHandlerCompressesAndRevalidates(t *testing.T) {
	h := Handler()
	plain := request(h, "GET", "/app.js", "Accept-Encoding", "br, gzip;q=0.0")
	zipped := request(h, "GET", "/app.js", "Accept-Encoding", "br, gzip; q=0.5")
	z, err := gzip.NewReader(zipped.Body)
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(z); err != nil || string(text) != plain.Body.String() {
		t.Errorf("the two encodings differ: %v", err)
	}
	tag := zipped.Header().Get("ETag")
	if w := request(h, "GET", "/app.js", "Accept-Encoding", "gzip", "If-None-Match", tag); w.Code != http.StatusNotModified {
		t.Errorf("with a matching ETag: status %d", w.Code)
	}
	if w := request(h, "GET", "/app.js", "If-None-Match", tag); w.Code != http.StatusOK {
		t.Errorf("with the ETag of another encoding: status %d", w.Code)
	}
}

// reference matches what a file loads at once: static imports, and style sheets.
var reference = regexp.MustCompile(`(?:from ?|loadStyle\(import\.meta\.resolve\(|src=|<link [^>]*href=)"(\.[^"]+)"`)

// download returns the compressed size of a file and of all that it loads, except for the files already seen.
func download(t *testing.T, h http.Handler, name string, seen map[string]bool) int {
	if seen[name] {
		return 0
	}
	seen[name] = true
	w := request(h, "GET", name)
	if w.Code != http.StatusOK {
		t.Errorf("%s: status %d", name, w.Code)
	}
	size := request(h, "GET", name, "Accept-Encoding", "gzip").Body.Len()
	for _, m := range reference.FindAllStringSubmatch(w.Body.String(), -1) {
		size += download(t, h, path.Join(path.Dir(name), m[1]), seen)
	}
	return size
}

// Any page may be the first, since each has a URL.
func TestFirstPageIsSmall(t *testing.T) {
	h := Handler()
	pages, _ := fs.Glob(assets, "assets/pages/*.js")
	for _, page := range append(pages, "assets/app.js") {
		seen := map[string]bool{}
		size := download(t, h, "/index.html", seen) + download(t, h, strings.TrimPrefix(page, "assets"), seen)
		t.Logf("%s: %d files, %d bytes", page, len(seen), size)
		if size > 200_000 || !seen["/lib/preact.js"] {
			t.Errorf("%s loads %d bytes, at most 200 kB: %v", page, size, seen)
		}
	}
}

func TestEveryPageOfTheShellExists(t *testing.T) {
	h := Handler()
	pages := regexp.MustCompile(`\{ name: "([^"]+)"`).FindAllStringSubmatch(request(h, "GET", "/app.js").Body.String(), -1)
	if len(pages) == 0 {
		t.Fatal("app.js lists no pages")
	}
	for _, m := range pages {
		if w := request(h, "GET", "/pages/"+m[1]+".js"); !strings.Contains(w.Body.String(), "export default ") {
			t.Errorf("page %s has no module with a default export: status %d", m[1], w.Code)
		}
	}
}

func TestScriptsNeverTurnTextIntoMarkup(t *testing.T) {
	forbidden := regexp.MustCompile(`(?i:innerHTML|outerHTML)|insertAdjacentHTML|document\.write|\beval\(|new Function`)
	err := fs.WalkDir(assets, "assets", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || strings.HasPrefix(name, "assets/lib/") {
			return err
		}
		text, err := assets.ReadFile(name)
		if found := forbidden.Find(text); found != nil {
			t.Errorf("%s uses %s", name, found)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
