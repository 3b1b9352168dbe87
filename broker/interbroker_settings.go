package broker

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/broker/internal/config/keys"
	"github.com/weirstream/weir/internal/config"
)

// interBrokerSettings says which listeners carry the traffic between brokers. All listeners are given by name.
type interBrokerSettings struct {
	control string // carries metadata: the controller listener, or else one for clients
	named   string // the configured inter-broker listener, or ""
	// Records and transaction requests use replication if it is set, and control if controlReplicates. Both hold while a
	// cluster is being secured.
	replication       string
	controlReplicates bool
	previous          map[string]string // the protocol that a listener also accepts
}

// listenerNamed returns the listener with the given name, or nil.
func (s *settings) listenerNamed(name string) *listener {
	if i := slices.IndexFunc(s.listeners, func(l listener) bool { return l.name == name }); i >= 0 {
		return &s.listeners[i]
	}
	return nil
}

// peerListener returns the listener that carries metadata. There is always one.
func (s *settings) peerListener() *listener { return s.listenerNamed(s.interBroker.control) }

// previous returns l with its previous protocol, or with the current one if it is not changing.
func (s *settings) previous(l *listener) *listener {
	was := *l
	if protocol, ok := s.interBroker.previous[l.name]; ok {
		was.protocol = protocol
	}
	return &was
}

// authenticates reports whether every connection to l has a verified identity.
func (s *settings) authenticates(l *listener) bool {
	return l.usesSASL() || l.usesTLS() && strings.EqualFold(s.listenerValue(l, "", "ssl.client.auth"), "required")
}

// adds reports whether l has a protection that other lacks.
func (s *settings) adds(l, other *listener) bool {
	return l.usesTLS() && !other.usesTLS() || s.authenticates(l) && !s.authenticates(other)
}

func (l listener) secured() bool { return l.usesTLS() || l.usesSASL() }

// hasOtherSeeds reports whether the configuration names other brokers.
func (s *settings) hasOtherSeeds() bool {
	seeds := s.cluster.seeds
	return len(seeds) > 1 || len(seeds) == 1 && seeds[0].Node != s.nodeID && !s.isOwnAddress(seeds[0].Address)
}

// isOwnAddress reports whether a seed without an id is evidently this node.
func (s *settings) isOwnAddress(address string) bool {
	l := s.peerListener()
	wildcard := l.host == "" || l.host == "0.0.0.0"
	return address == l.address() || address == l.advertised.String() || wildcard && address == hostPort{"localhost", l.port}.String()
}

// readInterBroker chooses the listeners for brokers. It needs a valid list of listeners.
func (s *settings) readInterBroker(r *configReader) error {
	named, err := s.readNamedListener(r)
	if err := errors.Join(err, s.readPreviousProtocols(r)); err != nil {
		return err
	}
	b := &s.interBroker
	control := &s.listeners[max(0, slices.IndexFunc(s.listeners, func(l listener) bool { return l.controller }))]
	if named != nil {
		b.named = named.name
		if !control.controller && (named.secured() || control.secured()) { // in plaintext, earlier versions expect the first listener
			control = named
		}
	}
	b.control, b.controlReplicates, control.peers = control.name, true, true
	if named != nil && (s.adds(named, control) || s.adds(named, s.previous(control))) {
		b.replication, named.peers = named.name, true
		b.controlReplicates = len(b.previous) > 0
	}
	if b.replication == b.control {
		b.replication, b.controlReplicates = "", true
	}
	return s.checkClosed(r)
}

// readNamedListener returns the configured inter-broker listener, or nil.
func (s *settings) readNamedListener(r *configReader) (*listener, error) {
	name, protocol := strings.ToUpper(r.text(keys.InterBrokerListener)), strings.ToUpper(strings.TrimSpace(s.static[keys.InterBrokerProtocol]))
	l := s.listenerNamed(name)
	if name == "" {
		l = s.listenerFor(protocol)
	}
	switch {
	case protocol != "" && protocol != "PLAINTEXT" && (l == nil || l.protocol != protocol):
		reason := "there is no inter-broker listener with this protocol; add it to listeners, or remove the key"
		return nil, &config.ValueError{Key: keys.InterBrokerProtocol, Value: protocol, Reason: reason}
	case name != "" && l == nil && slices.ContainsFunc(s.listeners, listener.secured): // earlier versions ignored the key
		return nil, &config.ValueError{Key: keys.InterBrokerListener, Value: name, Reason: "no listener of that name; name one of listeners"}
	}
	return l, nil
}

// listenerFor returns the client listener with the given protocol, or nil. As in Kafka, it is usually named after it.
func (s *settings) listenerFor(protocol string) *listener {
	if l := s.listenerNamed(protocol); l != nil && l.protocol == protocol {
		return l
	}
	if i := slices.IndexFunc(s.listeners, func(l listener) bool { return l.protocol == protocol && !l.controller }); i >= 0 {
		return &s.listeners[i]
	}
	return nil
}

func (s *settings) readPreviousProtocols(r *configReader) error {
	s.interBroker.previous = map[string]string{}
	for _, pair := range config.SplitList(r.text(keys.PreviousProtocols)) {
		name, protocol, _ := strings.Cut(strings.ToUpper(pair), ":")
		was, l := listener{protocol: protocol}, s.listenerNamed(name)
		reason := ""
		switch {
		case !slices.Contains([]string{"PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"}, protocol):
			reason = "want NAME:PROTOCOL"
		case l == nil:
			reason = "no listener of that name"
		case was.usesTLS() && !l.usesTLS() || was.usesSASL() && !l.usesSASL():
			reason = "the listener's protocol " + l.protocol + " lacks a protection of this one; TLS and SASL can only be added"
		}
		if reason != "" {
			return &config.ValueError{Key: keys.PreviousProtocols, Value: pair, Reason: reason}
		}
		s.interBroker.previous[name] = protocol
	}
	return nil
}

// checkClosed refuses an authorizer together with a listener on which anybody can act as a broker.
func (s *settings) checkClosed(r *configReader) error {
	if r.text("authorizer.class.name") == "" {
		return nil
	}
	for i := range s.listeners {
		switch l := &s.listeners[i]; {
		case !l.peers:
		case !s.authenticates(l):
			reason := fmt.Sprintf("brokers connect to listener %s (%s), which does not authenticate, so anybody who reaches it "+
				"could bypass the ACLs. %s", l.name, l.protocol, s.linesToClose(l))
			return &config.ValueError{Key: "authorizer.class.name", Value: r.text("authorizer.class.name"), Reason: reason}
		case s.previous(l).protocol != l.protocol && !s.previous(l).usesSASL():
			reason := "it keeps listener " + l.name + " open, so anybody could bypass the ACLs; " +
				"set authorizer.class.name only in the restart that removes this key, or later"
			return &config.ValueError{Key: keys.PreviousProtocols, Value: r.text(keys.PreviousProtocols), Reason: reason}
		}
	}
	return nil
}

// linesToClose returns the properties that make l authenticate brokers.
func (s *settings) linesToClose(l *listener) string {
	prefix := "\n  listener.name." + strings.ToLower(l.name) + "."
	var protocols []string
	for _, other := range s.listeners {
		if other.name == l.name {
			other.protocol = "SASL_" + other.protocol
		}
		protocols = append(protocols, other.name+":"+other.protocol)
	}
	text := "Set these properties on every broker, with a password of your own:" +
		"\n  listener.security.protocol.map=" + strings.Join(protocols, ",") +
		"\n  " + mechanismKey(l) + "=SCRAM-SHA-512" +
		prefix + "sasl.enabled.mechanisms=SCRAM-SHA-512" +
		prefix + `scram-sha-512.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule ` +
		`required username="broker" password="...";`
	if l.usesTLS() {
		text += "\nOr require certificates, and list the brokers' subjects in super.users:" + prefix + "ssl.client.auth=required"
	}
	return text + "\nTo change a running cluster, see docs/security/overview.md."
}

// mechanismKey returns the key that names the brokers' SASL mechanism on l.
func mechanismKey(l *listener) string {
	if l.controller {
		return keys.ControllerMechanism
	}
	return keys.InterBrokerMechanism
}
