// Package webui serves the web pages of the console and of the dead-letter service. They are ES modules, embedded as they are
// written. README.md describes how to write a page.
package webui

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"net/http"
	"path"
	"strconv"
	"strings"
	"sync"
	"time"
)

//go:embed assets
var assets embed.FS

// policy allows only the embedded scripts and styles, so that the content of a record can never run as code.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self' data:; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Handler serves the page at "/", and its scripts and styles below it. The page uses relative URLs only, so the handler works
// below any prefix that is stripped. The caller serves "api/console" next to it, which tells the page what to show.
func Handler() http.Handler { return &handler{} }

type handler struct {
	files sync.Map // *file by name, each compressed when it is first requested
}

type file struct {
	plain, gzipped []byte
	hash           string
}

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	header := w.Header()
	header.Set("Content-Security-Policy", policy)
	header.Set("X-Content-Type-Options", "nosniff")
	header.Set("Referrer-Policy", "no-referrer")
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		header.Set("Allow", "GET, HEAD")
		http.Error(w, "method not allowed", http.StatusMethodNotAllowed)
		return
	}
	if r.URL.Path == "" { // the prefix without its slash, where relative URLs would resolve one level too high
		prefix, _, _ := strings.Cut(r.RequestURI, "?")
		header.Set("Location", "./"+path.Base(prefix)+"/")
		w.WriteHeader(http.StatusTemporaryRedirect)
		return
	}
	name := strings.TrimPrefix(r.URL.Path, "/")
	if name == "" {
		name = "index.html"
	}
	f, err := h.open(name)
	if err != nil {
		http.NotFound(w, r)
		return
	}
	body, tag := f.plain, f.hash
	if acceptsGzip(r) {
		body, tag = f.gzipped, f.hash+"-gzip"
		header.Set("Content-Encoding", "gzip")
	}
	header.Set("Content-Type", contentType(name))
	header.Set("ETag", strconv.Quote(tag))
	header.Set("Cache-Control", "no-cache")
	header.Add("Vary", "Accept-Encoding")
	http.ServeContent(w, r, name, time.Time{}, bytes.NewReader(body))
}

func (h *handler) open(name string) (*file, error) {
	cached, _ := h.files.Load(name)
	if f, ok := cached.(*file); ok {
		return f, nil
	}
	if contentType(name) == "" {
		return nil, fs.ErrNotExist
	}
	plain, err := assets.ReadFile("assets/" + name)
	if err != nil {
		return nil, err
	}
	var gzipped bytes.Buffer
	z := gzip.NewWriter(&gzipped)
	_, _ = z.Write(plain) // writing to a buffer cannot fail
	_ = z.Close()
	f := &file{plain: plain, gzipped: gzipped.Bytes(), hash: fmt.Sprintf("%.12x", sha256.Sum256(plain))}
	h.files.Store(name, f)
	return f, nil
}

// contentType returns "" for files that are not served. Package mime is not used because it reads the host's tables, and a
// browser refuses a module of the wrong type.
func contentType(name string) string {
	switch path.Ext(name) {
	case ".html":
		return "text/html; charset=utf-8"
	case ".js":
		return "text/javascript; charset=utf-8"
	case ".css":
		return "text/css; charset=utf-8"
	case ".svg":
		return "image/svg+xml"
	case ".txt":
		return "text/plain; charset=utf-8"
	}
	return ""
}

func acceptsGzip(r *http.Request) bool {
	for coding := range strings.SplitSeq(r.Header.Get("Accept-Encoding"), ",") {
		if name, weight, weighted := strings.Cut(strings.ReplaceAll(coding, " ", ""), ";q="); name == "gzip" {
			return !weighted || strings.Trim(weight, "0.") != ""
		}
	}
	return false
}
