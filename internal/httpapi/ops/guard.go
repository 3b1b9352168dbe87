package ops

import (
	"mime"
	"net"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/httpapi/rest"
)

// Guard protects an API from requests made by web pages. Binding to loopback is not enough, because a page runs in the
// browser of a user who can reach the API. A page can attack in two ways:
//
//   - It sends a request from its own origin. It cannot read the response, but a POST has its effect. Browsers mark such
//     requests with Sec-Fetch-Site or Origin, and the guard rejects them unless the method is GET, HEAD or OPTIONS. Routes
//     with these methods must therefore change nothing.
//   - Its host name is made to resolve to the API's address (DNS rebinding). Now the page has the same origin and can read,
//     too. The Host header still has its name, so the guard rejects unknown names.
//
// Names are checked on a listener that is bound to loopback. Any other listener is meant to be reached through names that we
// cannot know, such as that of a container, so there they are checked only if Hosts or Strict is set.
type Guard struct {
	// Hosts are the host names allowed in addition to IP addresses, localhost and this machine's name. "*" allows all.
	Hosts []string
	// HostsKey names the setting for Hosts, for error messages.
	HostsKey string
	// Addrs are the addresses or names that the program listens on or advertises. Their names are allowed too.
	Addrs []string
	// Origins are the values of access.control.allow.origin: origins, in which * stands for any text, or regular expressions.
	Origins []string
	// Methods are the values of access.control.allow.methods.
	Methods []string
	// OriginsKey names the setting for Origins, for error messages. It is empty if the program has no such setting.
	OriginsKey string
	// Strict checks names on every listener, and requires a POST to be application/json, which no HTML form can send.
	Strict bool
}

// Guarded is an API handler wrapped in its guard. A [Listener] only accepts this type, and programs return the same value
// to users who mount the API on their own server.
type Guarded struct {
	guard      Guard
	hosts      []string
	origins    []*regexp.Regexp
	sameOrigin http.CrossOriginProtection
	next       http.Handler
}

// Protect wraps an API in the guard.
func (g Guard) Protect(api http.Handler) *Guarded {
	hostname, _ := os.Hostname() // on error, the machine's name is simply not allowed
	h := &Guarded{guard: g, next: api}
	for _, host := range slices.Concat(g.Hosts, g.Addrs, []string{"localhost", hostname}) {
		h.hosts = append(h.hosts, hostName(host))
	}
	for _, origin := range g.Origins {
		if pattern, err := originPattern(origin); err == nil { // a malformed one allows nothing, and the error response names the key
			h.origins = append(h.origins, pattern)
		}
	}
	return h
}

// originPattern reads both forms that Kafka Connect has had: wildcards before 4.0, and regular expressions since.
func originPattern(origin string) (*regexp.Regexp, error) {
	origin = strings.TrimSuffix(origin, "/")
	if !strings.Contains(origin, `\`) && !strings.Contains(origin, ".*") {
		origin = strings.ReplaceAll(regexp.QuoteMeta(origin), `\*`, ".*")
	}
	return regexp.Compile("(?i)^(?:" + origin + ")$")
}

// ServeHTTP implements http.Handler.
func (h *Guarded) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if err := h.checkHost(r); err != nil {
		rest.Style{}.Fail(w, err)
		return
	}
	origin := r.Header.Get("Origin")
	allowed := origin != "" && slices.ContainsFunc(h.origins, func(p *regexp.Regexp) bool { return p.MatchString(origin) })
	if len(h.guard.Origins) > 0 {
		h.setCORS(w.Header(), r, allowed)
		if r.Method == http.MethodOptions {
			w.WriteHeader(http.StatusNoContent)
			return
		}
	}
	err := h.checkOrigin(r, allowed)
	if err == nil {
		err = h.checkContentType(r)
	}
	if err != nil {
		rest.Style{}.Fail(w, err)
		return
	}
	h.next.ServeHTTP(w, r)
}

func (h *Guarded) checkHost(r *http.Request) error {
	if IsProbe(r) || !h.guard.Strict && len(h.guard.Hosts) == 0 && !onLoopback(r) {
		return nil
	}
	name := hostName(r.Host)
	if _, err := netip.ParseAddr(name); err == nil || name == "" || slices.Contains(h.hosts, name) || slices.Contains(h.guard.Hosts, "*") {
		return nil
	}
	return rest.Errorf(http.StatusForbidden, "unknown host name %s; if it is a name of this server, add it to %s", name, h.guard.HostsKey)
}

// IsProbe reports whether a request is for health or metrics. Monitors reach these under any name, and without a login.
func IsProbe(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) &&
		slices.Contains([]string{"/health", "/healthz", "/readyz", "/metrics"}, strings.TrimSuffix(r.URL.Path, "/"))
}

// onLoopback reports whether a request came through a listener that is bound to loopback. A user's own server may not
// expose its bind address, in which case the connection's local address is used.
func onLoopback(r *http.Request) bool {
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr); !ok || !local.IP.IsLoopback() {
		return false
	}
	server, ok := r.Context().Value(http.ServerContextKey).(*http.Server)
	if !ok || server.Addr == "" {
		return true
	}
	bound := hostName(server.Addr)
	return bound != "" && !net.ParseIP(bound).IsUnspecified()
}

// hostName returns a host without port, brackets and final dot, in lower case.
func hostName(host string) string {
	host, _ = SplitScheme(host)
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[] "), "."))
}

// setCORS sets the headers that allow a page to read the response and, in a preflight, the methods that it may send.
func (h *Guarded) setCORS(header http.Header, r *http.Request, allowed bool) {
	header.Add("Vary", "Origin")
	switch {
	case slices.Contains(h.guard.Origins, "*"):
		header.Set("Access-Control-Allow-Origin", "*")
	case allowed:
		header.Set("Access-Control-Allow-Origin", r.Header.Get("Origin"))
	default:
		return
	}
	if r.Method != http.MethodOptions {
		return
	}
	methods := "GET,POST,HEAD" // Kafka Connect's default
	if len(h.guard.Methods) > 0 {
		methods = strings.ToUpper(strings.Join(h.guard.Methods, ","))
	}
	header.Set("Access-Control-Allow-Methods", methods)
	header.Set("Access-Control-Allow-Headers", "X-Requested-With,Content-Type,Accept,Origin,Authorization")
}

func (h *Guarded) checkOrigin(r *http.Request, allowed bool) error {
	if sameOrigin := h.sameOrigin.Check(r) == nil; sameOrigin {
		return nil
	}
	if !allowed {
		advice := "a proxy in front of this server must pass the Host header on"
		if h.guard.OriginsKey != "" {
			advice = "to allow that page, add its origin to " + h.guard.OriginsKey
		}
		return rest.Errorf(http.StatusForbidden, "cross-origin request from %q refused; %s", r.Header.Get("Origin"), advice)
	}
	// Browsers send a POST regardless of the preflight result, so the method list has to be enforced here.
	listed := func(method string) bool { return method == "*" || strings.EqualFold(method, r.Method) }
	if len(h.guard.Methods) > 0 && !slices.ContainsFunc(h.guard.Methods, listed) {
		return rest.Errorf(http.StatusForbidden, "cross-origin %s refused; to allow it, add it to access.control.allow.methods", r.Method)
	}
	return nil
}

func (h *Guarded) checkContentType(r *http.Request) error {
	if !h.guard.Strict || r.Method != http.MethodPost {
		return nil
	}
	if kind, _, _ := mime.ParseMediaType(r.Header.Get("Content-Type")); kind != "application/json" {
		return rest.Errorf(http.StatusUnsupportedMediaType, "want Content-Type: application/json")
	}
	return nil
}
