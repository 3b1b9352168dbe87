package broker

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/broker/internal/server"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/security/secure"
)

// listener is one address clients connect to.
type listener struct {
	name, host string
	protocol   string // PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL
	port       int32
	advertised hostPort
	principals secure.Mapping
	controller bool
	peers      bool // other brokers connect here
}

type hostPort struct {
	host string
	port int32
}

func (h hostPort) String() string {
	return net.JoinHostPort(h.host, strconv.Itoa(int(h.port)))
}

func (l listener) usesTLS() bool  { return strings.HasSuffix(l.protocol, "SSL") }
func (l listener) usesSASL() bool { return strings.HasPrefix(l.protocol, "SASL_") }

func (l listener) address() string { return hostPort{l.host, l.port}.String() }

// readListeners reads listeners, advertised.listeners and listener.security.protocol.map.
func (s *settings) readListeners(r *configReader) error {
	protocols := map[string]string{"CONTROLLER": "PLAINTEXT"}
	for _, pair := range config.SplitList(r.text("listener.security.protocol.map")) {
		name, protocol, ok := strings.Cut(pair, ":")
		if !ok {
			return &config.ValueError{Key: "listener.security.protocol.map", Value: pair, Reason: "want NAME:PROTOCOL"}
		}
		protocols[strings.ToUpper(strings.TrimSpace(name))] = strings.ToUpper(strings.TrimSpace(protocol))
	}
	controllers := config.SplitList(r.text("controller.listener.names"))
	if len(controllers) == 0 {
		controllers = []string{"CONTROLLER"}
	}
	advertised, err := parseEndpoints("advertised.listeners", r.text("advertised.listeners"))
	listening, err2 := parseEndpoints("listeners", r.text("listeners"))
	if err := errors.Join(err, err2); err != nil {
		return err
	}
	for _, l := range listening {
		if l.protocol = protocols[l.name]; checkProtocol(l.protocol) != "" {
			return &config.ValueError{Key: "listeners", Value: l.name, Reason: checkProtocol(l.protocol)}
		}
		l.controller = slices.ContainsFunc(controllers, func(c string) bool { return strings.EqualFold(c, l.name) })
		i := slices.IndexFunc(advertised, func(a listener) bool { return a.name == l.name })
		if i >= 0 {
			l.advertised = hostPort{advertised[i].host, advertised[i].port}
			advertised = slices.Delete(advertised, i, i+1)
		}
		s.listeners = append(s.listeners, l)
	}
	if len(advertised) > 0 {
		return &config.ValueError{Key: "advertised.listeners", Value: advertised[0].name, Reason: "no listener of that name; add it to listeners"}
	}
	if err := cmp.Or(s.chooseClientListener(r), s.checkControllerProtocol(r)); err != nil {
		return err
	}
	s.normalizeListenerKeys()
	if err := errors.Join(s.readInterBroker(r), s.readListenerSecurity()); err != nil {
		return err
	}
	return s.checkControllerAccess(controllers[0], protocols[strings.ToUpper(controllers[0])])
}

// checkControllerProtocol refuses to let CONTROLLER default to PLAINTEXT beside a secured listener, as Kafka does.
func (s *settings) checkControllerProtocol(r *configReader) error {
	const key = "listener.security.protocol.map"
	mapped := slices.ContainsFunc(config.SplitList(strings.ToUpper(r.text(key))), func(pair string) bool {
		name, _, _ := strings.Cut(pair, ":")
		return strings.TrimSpace(name) == "CONTROLLER"
	})
	if !mapped && slices.ContainsFunc(s.listeners, func(l listener) bool { return l.name == "CONTROLLER" }) &&
		slices.ContainsFunc(s.listeners, func(l listener) bool { return l.protocol != "PLAINTEXT" }) {
		return &config.ValueError{Key: key, Reason: "CONTROLLER would be open beside a secured listener; add its protocol, as in CONTROLLER:SSL"}
	}
	return nil
}

// checkProtocol returns why a listener cannot have a protocol, or "".
func checkProtocol(protocol string) string {
	switch protocol {
	case "":
		return "its protocol is not in listener.security.protocol.map"
	case "PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL":
		return ""
	}
	return "protocol " + protocol + " does not exist; use PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL"
}

// serverListener returns the server's settings for a listener.
func (cs *components) serverListener(ctx context.Context, l *listener) (server.Listener, error) {
	n := cs.node
	out := server.Listener{Name: l.name, Addr: l.address(), Protocol: l.protocol, Peers: l.peers, Reserved: l.controller}
	stores, err := n.listenerTLS(l)
	if stores != nil {
		out.TLS, out.Principal = stores.ServerTLS(), l.principals.Principal
	}
	if err != nil {
		return out, err
	}
	n.settings.allowPrevious(l, &out)
	err = cs.requireLogin(ctx, l, &out)
	return out, err
}

func (cs *components) serverListeners(ctx context.Context) ([]server.Listener, error) {
	n := cs.node
	out := make([]server.Listener, len(n.settings.listeners))
	for i := range out {
		var err error
		if out[i], err = cs.serverListener(ctx, &n.settings.listeners[i]); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// parseEndpoints reads NAME://host:port items; names are unique and upper case.
func parseEndpoints(key, list string) ([]listener, error) {
	var out []listener
	for _, item := range config.SplitList(list) {
		name, address, ok := strings.Cut(item, "://")
		host, portText, err := net.SplitHostPort(address)
		port, perr := strconv.ParseUint(portText, 10, 16)
		if !ok || name == "" || err != nil || perr != nil {
			return nil, &config.ValueError{Key: key, Value: item, Reason: "want NAME://host:port"}
		}
		name = strings.ToUpper(name)
		if slices.ContainsFunc(out, func(l listener) bool { return l.name == name }) {
			return nil, &config.ValueError{Key: key, Value: list, Reason: "listener " + name + " is listed twice"}
		}
		out = append(out, listener{name: name, host: host, port: int32(port)})
	}
	return out, nil
}

// listenerValue returns the most specific static value of key for a listener: the one set for its SASL mechanism (which
// may be empty), for the listener or for the broker, or else the default.
func (s *settings) listenerValue(l *listener, mechanism, key string) string {
	names := []string{config.ListenerKey(l.name, key), key}
	if mechanism != "" {
		names = slices.Insert(names, 0, config.ListenerKey(l.name+"."+mechanism, key))
	}
	for _, name := range names {
		if value, set := s.static[name]; set {
			return strings.TrimSpace(value)
		}
	}
	return (&configReader{keys: s.keys}).text(key)
}
