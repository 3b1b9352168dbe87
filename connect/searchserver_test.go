//go:build integration

package connect

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
)

// searchServer has the part of OpenSearch's API that the search sink uses. conformance/sinks/search has the real one.
type searchServer struct {
	url string

	mu        sync.Mutex
	documents map[[2]string]searchDocument // by index and id
	seqNo     int64
	searches  int
	onSearch  func(r *http.Request) (status int) // may be nil; 0 lets the search happen
}

type searchDocument struct {
	ID      string          `json:"_id"`
	Version int64           `json:"_version"`
	SeqNo   int64           `json:"_seq_no"`
	Source  json.RawMessage `json:"_source"`
}

func newSearchServer(t *testing.T) *searchServer {
	s, mux := &searchServer{documents: map[[2]string]searchDocument{}}, http.NewServeMux()
	handle := func(pattern string, f func(r *http.Request, in *json.Decoder) (status int, out any)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			status, out := f(r, json.NewDecoder(r.Body))
			w.WriteHeader(status)
			_ = json.NewEncoder(w).Encode(out)
		})
	}
	handle("/", func(*http.Request, *json.Decoder) (int, any) { return http.StatusOK, struct{}{} })
	handle("/{index}/_doc/{id}", s.document)
	handle("POST /{index}/_search", s.search)
	handle("POST /_bulk", s.bulk)
	handle("GET /_resolve/index/{pattern}", s.indexes)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	s.url = server.URL
	return s
}

// put stores a document, or deletes it for a nil source. The caller holds the lock.
func (s *searchServer) put(index, id string, version int64, source json.RawMessage) {
	s.seqNo++
	if s.documents[[2]string{index, id}] = (searchDocument{id, version, s.seqNo, source}); source == nil {
		delete(s.documents, [2]string{index, id})
	}
}

func (s *searchServer) document(r *http.Request, in *json.Decoder) (int, any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	d, exists := s.documents[[2]string{r.PathValue("index"), r.PathValue("id")}]
	if r.Method != http.MethodGet {
		var source json.RawMessage
		_ = in.Decode(&source) // a deletion has none
		s.put(r.PathValue("index"), r.PathValue("id"), d.Version+1, source)
	} else if !exists {
		return http.StatusNotFound, nil
	}
	return http.StatusOK, d
}

func (s *searchServer) indexes(*http.Request, *json.Decoder) (int, any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	names := map[string]any{}
	for key := range s.documents {
		names[key[0]] = map[string]string{"name": key[0]}
	}
	return http.StatusOK, map[string]any{"indices": slices.Collect(maps.Values(names))}
}

func (s *searchServer) search(r *http.Request, in *json.Decoder) (int, any) {
	s.mu.Lock()
	onSearch := s.onSearch
	s.mu.Unlock()
	var req struct {
		Size  int
		Sort  map[string]string
		Query struct {
			Range map[string]struct{ Gte, Lte int64 }
		}
	}
	if err := in.Decode(&req); err != nil {
		return http.StatusBadRequest, nil
	}
	if req.Size > 1 { // a page of a scan, and not the question whether the index is empty
		s.mu.Lock()
		s.searches++
		s.mu.Unlock()
	}
	if onSearch != nil {
		if status := onSearch(r); status != 0 {
			return status, nil
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var hits []searchDocument
	for key, d := range s.documents {
		if within := req.Query.Range["_seq_no"]; key[0] == r.PathValue("index") && d.SeqNo >= within.Gte && d.SeqNo <= within.Lte {
			hits = append(hits, d)
		}
	}
	if slices.SortFunc(hits, func(a, b searchDocument) int { return cmp.Compare(a.SeqNo, b.SeqNo) }); req.Sort["_seq_no"] == "desc" {
		slices.Reverse(hits)
	}
	return http.StatusOK, map[string]any{"hits": map[string]any{"hits": hits[:min(len(hits), req.Size)]}}
}

func (s *searchServer) bulk(_ *http.Request, in *json.Decoder) (int, any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var items []any
	for in.More() {
		var action map[string]struct {
			Index   string `json:"_index"`
			ID      string `json:"_id"`
			Version int64
		}
		var source json.RawMessage
		if err := in.Decode(&action); err != nil {
			return http.StatusBadRequest, nil
		}
		a, deletes := action["delete"]
		if !deletes {
			a, _ = action["index"], in.Decode(&source)
		}
		result := map[string]any{"status": http.StatusOK}
		if current := s.documents[[2]string{a.Index, a.ID}].Version; a.Version > 0 && a.Version < current {
			result = map[string]any{"status": http.StatusConflict, "error": map[string]any{"reason": fmt.Sprintf("current version [%d] is higher", current)}}
		} else {
			s.put(a.Index, a.ID, a.Version, source)
		}
		items = append(items, map[string]any{"index": result})
	}
	return http.StatusOK, map[string]any{"errors": true, "items": items}
}

// contents returns the documents {"v":N} of an index, as in "a1 b2".
func (s *searchServer) contents(index string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []string
	for key, d := range s.documents {
		if key[0] == index {
			all = append(all, d.ID+strings.Trim(string(d.Source), `{"v:}`))
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (s *searchServer) deleteIndex(index string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range s.documents {
		if key[0] == index {
			delete(s.documents, key)
		}
	}
}

func (s *searchServer) setOnSearch(f func(r *http.Request) (status int)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onSearch = f
}

func (s *searchServer) countSearches() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.searches
}
