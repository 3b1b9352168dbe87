package service

import (
	"cmp"
	"context"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/delay/internal/owner"
	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

// routes is the REST API. The caller puts it behind a guard.
func (s *Service) routes() http.Handler {
	mux := http.NewServeMux()
	change := func(op delayformat.Op) func(*http.Request) (any, error) {
		return func(r *http.Request) (any, error) { return s.change(r, owner.Command{Op: op}) }
	}
	setPaused := func(op delayformat.Op) func(*http.Request) (any, error) {
		return func(r *http.Request) (any, error) { return s.setPaused(r, op) }
	}
	rest.Style{MessageOnly: true}.Mount(mux, []rest.Route{
		{Pattern: "GET /delay", Permission: login.ByTopic, Handle: s.overview},
		{Pattern: "GET /delay/messages", Permission: login.ByTopic, Handle: s.list},
		{Pattern: "GET /delay/messages/{id}", Permission: login.ByTopic, Handle: s.show},
		{Pattern: "DELETE /delay/messages/{id}", Permission: login.ByTopic, Handle: change(delayformat.Cancel)},
		{Pattern: "PATCH /delay/messages/{id}", Permission: login.ByTopic, Handle: s.move},
		{Pattern: "POST /delay/messages/{id}/fire", Permission: login.ByTopic, Handle: change(delayformat.Fire)},
		{Pattern: "/delay/messages/{other...}", Permission: login.AnyUser, Handle: invalidPath},
		{Pattern: "POST /delay/pause", Permission: login.OnCluster(login.Alter), Handle: setPaused(timeline.Pause)},
		{Pattern: "POST /delay/resume", Permission: login.OnCluster(login.Alter), Handle: setPaused(timeline.Resume)},
	}...)
	return mux
}

// overview is the response to GET /delay.
type overview struct {
	Paused  bool     `json:"paused"`
	Next    int64    `json:"next,omitempty"`    // when the next record is due, in milliseconds since 1970
	Tiers   []tier   `json:"tiers"`             // from the shortest delay to the longest
	Late    lateness `json:"late.ms"`           // for the records that this instance has sent
	Missing []int32  `json:"missing,omitempty"` // partitions that did not respond
	// Warnings describe topics that only look like tiers and headers that only look like delay headers, with advice.
	Warnings []string `json:"warnings,omitempty"`
}

type tier struct {
	owner.TierStatus
	Delay  int64  `json:"delay.ms"`
	Target string `json:"target,omitempty"`
}

type lateness struct {
	P50 int64 `json:"p50"`
	P99 int64 `json:"p99"`
}

func (s *Service) overview(r *http.Request) (any, error) {
	responses, missing, err := s.broadcast(r.Context(), owner.Command{Op: owner.GetStatus})
	if err != nil {
		return nil, err
	}
	all := overview{Missing: missing, Late: lateness{s.counts.Late.Quantile(0.5), s.counts.Late.Quantile(0.99)}, Tiers: []tier{}}
	all.Warnings, _ = s.unservedTopics(r.Context()) // the rest of the response is useful without them
	for _, t := range s.tiers.list() {
		all.Tiers = append(all.Tiers, tier{TierStatus: owner.TierStatus{Topic: t.Topic}, Delay: t.Delay.Milliseconds(), Target: t.Target})
	}
	for _, a := range responses {
		fresh := slices.DeleteFunc(a.Warnings, func(w string) bool { return slices.Contains(all.Warnings, w) })
		all.Warnings = append(all.Warnings, fresh...)
		if a.Status == nil {
			continue
		}
		all.Paused = all.Paused || a.Status.Paused
		if next := a.Status.Next; next > 0 && (all.Next == 0 || next < all.Next) {
			all.Next = next
		}
		for _, part := range a.Status.Tiers {
			if i := slices.IndexFunc(all.Tiers, func(t tier) bool { return t.Topic == part.Topic }); i >= 0 {
				all.Tiers[i].Waiting += part.Waiting
				all.Tiers[i].Bytes += part.Bytes
				all.Tiers[i].Held += part.Held
			}
		}
	}
	return all, hideUnreadable(r.Context(), &all)
}

// messages is the response to a list request.
type messages struct {
	Messages []owner.Message `json:"messages"`
	Missing  []int32         `json:"missing,omitempty"`
}

func (s *Service) list(r *http.Request) (any, error) {
	query := r.URL.Query()
	f := owner.Filter{Target: query.Get("target"), Limit: 100}
	for name, to := range map[string]*int64{"from": &f.From, "to": &f.To} {
		if text := query.Get(name); text != "" {
			n, err := strconv.ParseInt(text, 10, 64)
			if err != nil {
				return nil, rest.Errorf(http.StatusBadRequest, "%s=%s: want milliseconds since 1970", name, text)
			}
			if err := delayformat.CheckTime(name, n); err != nil {
				return nil, rest.Errorf(http.StatusBadRequest, "%v", err)
			}
			*to = n
		}
	}
	if text := query.Get("limit"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > maxListLimit {
			return nil, rest.Errorf(http.StatusBadRequest, "limit=%s: want a number from 1 to %d", text, maxListLimit)
		}
		f.Limit = n
	}
	if f.Target != "" {
		if err := login.From(r.Context()).Require(r.Context(), login.Read, f.Target); err != nil {
			return nil, err
		}
	}
	found, err := s.messages(r, owner.Command{Op: owner.List, ID: query.Get("id"), Filter: &f}, f.Limit)
	if err != nil {
		return nil, err
	}
	return found, nil
}

// invalidPath handles a malformed path. It returns 400, because 404 would mean that no record with the id is pending.
func invalidPath(r *http.Request) (any, error) {
	return nil, rest.Errorf(http.StatusBadRequest, "invalid request %s %s: /delay/messages/ must be followed by an id, with %%2F for each slash in it", r.Method, r.URL.Path)
}

// maxListLimit bounds how many records one request lists.
const maxListLimit = 10_000

// messages lists the records that the caller may read.
// Each timeline returns one page at a time, and its next page may hold records that are due
// before those from other timelines, so the query is repeated until the merged list has no gap.
func (s *Service) messages(r *http.Request, c owner.Command, limit int) (messages, error) {
	ctx, cancel := context.WithTimeout(r.Context(), responseTimeout)
	defer cancel()
	all := messages{Messages: []owner.Message{}}
	if tiers, err := s.allowedTiers(ctx, login.Read); err != nil || !tiers {
		return all, err
	}
	for {
		responses, missing, err := s.broadcast(ctx, c)
		if err != nil {
			return all, err
		}
		all.Missing = missing
		after, completeUpTo := map[int32]timeline.Key{}, int64(math.MaxInt64)
		for _, a := range responses {
			found, err := readable(r.Context(), a.Messages)
			if err != nil {
				return all, err
			}
			all.Messages = append(all.Messages, found...)
			if after[a.Partition] = (timeline.Key{Due: math.MaxInt64}); a.Last != nil {
				after[a.Partition], completeUpTo = *a.Last, min(completeUpTo, a.Last.Due)
			}
		}
		slices.SortStableFunc(all.Messages, func(a, b owner.Message) int { return cmp.Compare(a.Due, b.Due) })
		n, _ := slices.BinarySearchFunc(all.Messages, completeUpTo, func(m owner.Message, last int64) int {
			if m.Due <= last {
				return -1
			}
			return 1
		})
		if n >= limit || completeUpTo == math.MaxInt64 || len(missing) > 0 { // a timeline that did not respond is unlikely to respond to a retry
			all.Messages = all.Messages[:min(n, limit)]
			return all, nil
		}
		c.Filter.After = after
	}
}

func (s *Service) show(r *http.Request) (any, error) {
	id := r.PathValue("id")
	if err := s.requireTier(r.Context(), login.Read); err != nil {
		return nil, err
	}
	found, err := s.messages(r, owner.Command{Op: owner.List, ID: id}, 1)
	switch {
	case err != nil:
		return nil, err
	case len(found.Messages) > 0:
		return found.Messages[0], nil
	case len(found.Missing) > 0:
		return nil, errNoResponse(found.Missing, "the record may be pending there")
	}
	return nil, rest.Errorf(http.StatusNotFound, "no record waits under the id %s", id)
}

func errNoResponse(missing []int32, consequence string) error {
	text := make([]string, len(missing))
	for i, n := range missing {
		text[i] = strconv.Itoa(int(n))
	}
	return rest.Errorf(http.StatusGatewayTimeout, "partition %s did not respond: it may have no running service instance; %s", strings.Join(text, ", "), consequence)
}

// result is the response to a command.
type result struct {
	Result timeline.Result `json:"result"`
}

// change runs a command for one record. It waits for all timelines, because the id does not determine which one holds
// the record.
func (s *Service) change(r *http.Request, c owner.Command) (any, error) {
	c.ID = r.PathValue("id")
	var err error
	if c.Checked, err = s.checkChange(r.Context(), c.ID); err != nil {
		return nil, err
	}
	responses, missing, err := s.broadcast(r.Context(), c)
	if err != nil {
		return nil, err
	}
	best := bestResult(c.Op, responses)
	switch {
	case successResult(c.Op) == best:
		return result{best}, nil
	case len(missing) > 0:
		return nil, errNoResponse(missing, "the command is stored and will be applied when one runs")
	case best == timeline.Unknown:
		return rest.Response{Status: http.StatusNotFound, Body: result{best}}, nil
	}
	return rest.Response{Status: http.StatusConflict, Body: result{best}}, nil
}

// bestResult returns the most informative of the timelines' results.
func bestResult(op delayformat.Op, responses []owner.Response) timeline.Result {
	best := timeline.Unknown
	for _, a := range responses {
		switch a.Result {
		case timeline.Moved, timeline.Fired:
			best = a.Result
		case timeline.Cancelled:
			if best == timeline.Unknown || best == timeline.Sent || op == delayformat.Cancel {
				best = a.Result
			}
		case timeline.Sent:
			if best == timeline.Unknown {
				best = a.Result
			}
		case timeline.Pending, timeline.Replaced, timeline.Unknown:
		}
	}
	return best
}

// successResult returns the result of an operation that took effect.
func successResult(op delayformat.Op) timeline.Result {
	switch op {
	case delayformat.Cancel:
		return timeline.Cancelled
	case delayformat.Move:
		return timeline.Moved
	default:
		return timeline.Fired
	}
}

// maxBodyBytes bounds a request body.
const maxBodyBytes = 1 << 10

func (s *Service) move(r *http.Request) (any, error) {
	var to struct {
		Until *int64 `json:"until"`
		MS    *int64 `json:"ms"`
	}
	if err := rest.Read(r, maxBodyBytes, &to); err != nil || (to.Until == nil) == (to.MS == nil) {
		return nil, rest.Errorf(http.StatusBadRequest, `want {"until": MILLISECONDS SINCE 1970} or {"ms": MILLISECONDS FROM NOW}`)
	}
	now := s.env.Clock.Now().UnixMilli()
	var until int64
	var err error
	if to.Until != nil {
		until, err = *to.Until, delayformat.CheckTime("until", *to.Until)
	} else {
		until, err = now+min(max(*to.MS, 0), 2*delayformat.MaxDelay.Milliseconds()), delayformat.CheckDelay("ms", *to.MS)
	}
	if err != nil {
		return nil, rest.Errorf(http.StatusBadRequest, "%v", err)
	}
	if until-max(0, now) > delayformat.MaxDelay.Milliseconds() {
		return nil, rest.Errorf(http.StatusBadRequest, "that is more than a hundred years away; times are in milliseconds")
	}
	return s.change(r, owner.Command{Op: delayformat.Move, Due: max(until, 0)})
}

// setPaused pauses or resumes all timelines.
func (s *Service) setPaused(r *http.Request, op delayformat.Op) (any, error) {
	_, missing, err := s.broadcast(r.Context(), owner.Command{Op: op})
	if err != nil {
		return nil, err
	}
	if len(missing) > 0 {
		return nil, errNoResponse(missing, "the command is stored and will be applied when one runs")
	}
	return result{timeline.Result(op)}, nil
}
