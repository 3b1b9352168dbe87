package authorizer

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/acl"
)

// The limits of the audit log, which keep a client from filling the disk or the memory with denials.
const (
	interval = 10 * time.Second
	// maxPerPrincipal is the number of different denials of one principal that are logged per interval. The limit is per
	// principal so that one client cannot crowd out the denials of the others.
	maxPerPrincipal = 50
	maxPrincipals   = 100
	maxNameBytes    = 256
)

// denialLog logs the first occurrence of a denial at once, and the number of its repetitions at the end of the interval.
type denialLog struct {
	audit *slog.Logger

	mu          sync.Mutex // guards the fields below
	byPrincipal map[string]*denials
	others      int // the denials of principals beyond maxPrincipals
}

// denials holds the denials of one principal in the current interval.
type denials struct {
	repeated map[denial]*int
	others   int // those beyond maxPerPrincipal
}

type denial struct {
	request  acl.Request
	decision acl.Decision
}

func (l *denialLog) add(r acl.Request, d acl.Decision) {
	r.Name = r.Name[:min(len(r.Name), maxNameBytes)]
	if l.count(denial{r, d}) {
		l.log("access denied", 1, attrs(r, d)...)
	}
}

// count records a denial, and reports whether it must be logged now.
func (l *denialLog) count(d denial) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	of := l.byPrincipal[d.request.Principal]
	if of == nil {
		if len(l.byPrincipal) >= maxPrincipals {
			l.others++
			return false
		}
		if l.byPrincipal == nil {
			l.byPrincipal = map[string]*denials{}
		}
		of = &denials{repeated: map[denial]*int{}}
		l.byPrincipal[d.request.Principal] = of
	}
	switch n := of.repeated[d]; {
	case n != nil:
		*n++
	case len(of.repeated) >= maxPerPrincipal:
		of.others++
	default:
		d.request.Name = strings.Clone(d.request.Name) // it may point into the request's buffer
		of.repeated[d] = new(int)
		return true
	}
	return false
}

// flush ends an interval.
func (l *denialLog) flush() {
	l.mu.Lock()
	byPrincipal, others := l.byPrincipal, l.others
	l.byPrincipal, l.others = nil, 0
	l.mu.Unlock()
	const tooMany = "access denied too often to log each resource"
	for principal, of := range byPrincipal {
		for d, n := range of.repeated {
			l.log("access denied", *n, attrs(d.request, d.decision)...)
		}
		l.log(tooMany, of.others, slog.String("principal", principal))
	}
	l.log(tooMany, others)
}

func (l *denialLog) log(message string, count int, fields ...slog.Attr) {
	if count > 0 {
		//nolint:sloglint // the callers pass constants
		l.audit.Info(message, slog.GroupAttrs("", fields...), slog.Int("count", count))
	}
}

func attrs(r acl.Request, d acl.Decision) []slog.Attr {
	return []slog.Attr{
		slog.String("principal", r.Principal), slog.String("host", acl.FormatHost(r.Host)), slog.String("operation", r.Operation.String()),
		slog.String("resource", r.Type.String()+":"+r.Name), slog.String("rule", d.Rule()),
	}
}

// Run logs the counts of repeated denials at each interval, and once more when ctx is done.
func (a *Authorizer) Run(ctx context.Context, clock env.Clock) error {
	tick, stop := env.Every(clock, interval)
	defer stop()
	defer a.denials.flush()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick:
			a.denials.flush()
		}
	}
}
