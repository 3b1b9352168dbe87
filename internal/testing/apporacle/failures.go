package apporacle

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/deadletter"
	"github.com/weirstream/weir/streams"
)

// A record fails before it reaches the chains. For the model it is not there, and its return is a record that follows all the input so far.

// What becomes of a record that fails.
const (
	delayed  = "delayed"
	replayed = "replayed"
	edited   = "edited"
	resolved = "resolved"
	leftOpen = "left open" // until a version no longer fails
)

func allFates() []string { return []string{delayed, replayed, edited, resolved, leftOpen} }

// failing is the part of a recomputation in which records fail.
type failing struct {
	unsettled []written // those that nobody has dealt with
	healed    sync.Map  // the ids of those that fail no more
	passed    sync.Map  // and that have passed since
	letters   http.Handler
}

var (
	errLater = errors.New("try later")
	errBad   = errors.New("a bad record")
)

func onError(e streams.ErrorEvent) streams.Decision {
	switch {
	case errors.Is(e.Err, errLater):
		return streams.Delay
	case errors.Is(e.Err, errBad):
		return streams.DeadLetter
	default:
		return streams.Fail
	}
}

// isCorrected reports whether a version processes a record whose letter is open.
func isCorrected(version int, v item) bool { return v.Fate == leftOpen && version > v.N%2 }

// addFailures adds the operator that fails.
func (r *recomputation) addFailures(s *streams.Stream[string, item], version int) *streams.Stream[string, item] {
	if r.has[repartitioned] {
		s = s.Repartition()
	}
	return streams.TryMap(s, func(key string, v item) (string, item, error) {
		switch _, healed := r.healed.Load(v.ID); {
		case healed, v.Fate == "", isCorrected(version, v):
			r.passed.Store(v.ID, true)
			v.Fate = ""
			return key, v, nil
		case v.Fate == delayed:
			return key, v, errLater
		default:
			return key, v, errBad
		}
	})
}

// writeFailing writes some records that fail, between others.
func (r *recomputation) writeFailing(n int) {
	for ; n > 0 && r.has[failures]; n-- {
		r.clock += 1 + r.data.Int64N(150)
		w := r.newRecord(mainTopic, firstKey+r.data.IntN(keyCount), r.clock)
		w.Fate = allFates()[r.data.IntN(len(allFates()))]
		r.put(w, false)
		r.unsettled = append(r.unsettled, r.committed[len(r.committed)-1])
		r.write(r.data.IntN(4))
	}
}

// settle deals with the failed records one by one, while the app has nothing else to do. With some, it leaves dead letters for later.
func (r *recomputation) settle(some bool) {
	if len(r.unsettled) == 0 {
		return
	}
	defer r.serveLetters()()
	all := r.unsettled
	r.unsettled = nil
	r.rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	for _, w := range all {
		if some && w.Fate != delayed && r.rng.IntN(3) == 0 {
			r.unsettled = append(r.unsettled, w)
			continue
		}
		r.note("%s of the time %d is %s", w.ID, w.at, w.Fate)
		r.world.Count("failed records: "+w.Fate, 1)
		if len(r.eras) > 1 {
			r.world.Count(settledAfterReset, 1)
		}
		r.settleOne(w)
	}
	r.check()
}

// settleOne also heals the records that must not pass, so that only the app keeps a recomputation from counting them.
func (r *recomputation) settleOne(w written) {
	var letter string
	if w.Fate != delayed {
		letters := r.openLetters(w.ID)
		if len(letters) != 1 {
			r.fail("no-letter: %s has the open dead letters %v, want one", w.ID, letters)
		}
		letter = letters[0]
	}
	fate := w.Fate
	if fate == leftOpen {
		return
	}
	r.healed.Store(w.ID, true)
	switch w.Fate = ""; fate {
	case resolved:
		r.call(http.MethodPost, "/api/states", `{"state": "resolved", "filter": {"letters": [`+strconv.Quote(letter)+`]}}`, new(any))
		return
	case edited:
		w.N += 1000
		value, _ := json.Marshal(w.item) //nolint:errchkjson // it has only numbers and strings
		var changed struct{ Letter string }
		r.call(http.MethodPost, "/api/letters/"+letter, `{"value": `+strconv.Quote(string(value))+`}`, &changed)
		r.replay(changed.Letter)
	case replayed:
		r.replay(letter)
	}
	w.returned = len(r.committed)
	r.committed = append(r.committed, w)
	r.await(func() string {
		if _, ok := r.passed.Load(w.ID); !ok {
			return "lost-return: " + w.ID + " does not return"
		}
		return r.undrained(r.main)
	})
}

func (r *recomputation) replay(letter string) {
	var job struct {
		ID, State, Error string
		Sent             int
	}
	r.call(http.MethodPost, "/api/replays", `{"filter": {"letters": [`+strconv.Quote(letter)+`]}}`, &job)
	for job.State == "running" {
		r.call(http.MethodGet, "/api/replays/"+job.ID+"?wait_ms=10000", "", &job)
	}
	if job.Sent != 1 {
		r.fail("no-replay: %+v", job)
	}
}

// openLetters returns the open dead letters of a record.
func (r *recomputation) openLetters(id string) (names []string) {
	var page struct {
		Letters []struct{ Letter, Value string }
	}
	r.call(http.MethodGet, "/api/letters?limit=1000&state=open", "", &page)
	for _, l := range page.Letters {
		if r.call(http.MethodGet, "/api/letters/"+l.Letter, "", &l); strings.Contains(l.Value, strconv.Quote(id)) {
			names = append(names, l.Letter)
		}
	}
	return names
}

// checkLetters fails the run if a recomputation has written another dead letter for a record.
func (r *recomputation) checkLetters() {
	if !r.has[failures] {
		return
	}
	defer r.serveLetters()()
	for _, w := range r.committed {
		if most, ok := map[string]int{resolved: 0, leftOpen: 1}[w.Fate]; ok && len(r.openLetters(w.ID)) > most {
			r.fail("twin-letter: %s, which is %s, has the open dead letters %v", w.ID, w.Fate, r.openLetters(w.ID))
		}
	}
}

// serveLetters runs the dead-letter service until stop is called.
func (r *recomputation) serveLetters() (stop func()) {
	ctx, cancel := context.WithCancel(r.t.Context())
	s, err := deadletter.New(ctx, deadletter.Config{
		Properties: map[string]string{"bootstrap.servers": r.world.Brokers[0]}, Topics: []string{"dlq." + r.main.id},
		ClientOptions: []kgo.Opt{kgo.Dialer(r.link.Dial)}, Logger: r.log,
	})
	if err != nil {
		cancel()
		r.must(err)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = s.Run(ctx) }) // it fails only if it listens
	r.letters = s.Handler()
	return func() {
		cancel()
		running.Wait()
	}
}

// call sends a request to the dead-letter service, and decodes the response.
func (r *recomputation) call(method, path, body string, response any) {
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	request, w := httptest.NewRequestWithContext(ctx, method, "http://localhost"+path, strings.NewReader(body)), httptest.NewRecorder()
	request.Header.Set("Content-Type", "application/json")
	if r.letters.ServeHTTP(w, request); w.Code >= http.StatusMultipleChoices {
		r.must(fmt.Errorf("%s %s: %s", method, path, w.Body))
	}
	r.must(json.Unmarshal(w.Body.Bytes(), response))
}
