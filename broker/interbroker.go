package broker

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/broker/internal/api/peers"
	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/auth"
	"github.com/weirstream/weir/broker/internal/config/keys"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/peer"
	"github.com/weirstream/weir/broker/internal/server"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/security/secure"
)

// Brokers talk to each other before there is any metadata: to found a cluster, to join one, and to elect its leader. So
// their credentials, and the principals that count as brokers, come from the configuration alone.

// brokerAccess holds how this node connects to other brokers, and whom it accepts as one. It is immutable.
type brokerAccess struct {
	client     peer.Options
	own        map[string]string // by listener: the principal that this broker has there
	open       map[string]bool   // by listener: without an authorizer, every client counts as a broker
	superUsers []string
}

// isOwnLogin reports whether a session has authenticated with the identity that this broker uses on the same listener.
func (a *brokerAccess) isOwnLogin(s *auth.Session) bool {
	return s.Principal != auth.Anonymous && a.own[s.Listener] == s.Principal
}

// isBroker reports whether the configuration allows a session to send private requests.
func (a *brokerAccess) isBroker(s *auth.Session) bool {
	return a.open[s.Listener] || a.isOwnLogin(s) || slices.Contains(a.superUsers, s.Principal)
}

// isBroker reports whether a session has ClusterAction. Without an authorizer, clients do not have it.
func (cs *components) isBroker(s *auth.Session) bool {
	return cs.node.brokers.isBroker(s) ||
		cs.node.settings.acl.enabled && cs.authorizer.Authorize(s, auth.ClusterAction, auth.Cluster, auth.ClusterName)
}

// newBrokerAccess reads the certificates and logins of the listeners for brokers.
func (n *Node) newBrokerAccess() (*brokerAccess, error) {
	s := &n.settings
	a := &brokerAccess{
		client: peer.Options{Security: map[string]peer.Security{}, Logger: n.logger},
		own:    map[string]string{}, open: map[string]bool{}, superUsers: s.acl.policy.SuperUsers,
	}
	for i := range s.listeners {
		l := &s.listeners[i]
		if !l.peers {
			continue
		}
		security, principal, err := n.brokerSecurity(l)
		if err != nil {
			return nil, err
		}
		a.client.Security[l.name], a.own[l.name], a.open[l.name] = security, principal, s.isOpen(l)
		if !a.open[l.name] && !l.usesSASL() && s.hasOtherSeeds() && strings.EqualFold(s.listenerValue(l, "", "ssl.client.auth"), "none") {
			return nil, fmt.Errorf("listener %s cannot tell brokers from clients; set ssl.client.auth=required, or set %s=%[1]s to "+
				"trust everybody who connects to it", l.name, keys.InterBrokerListener)
		}
	}
	a.client.Security[""] = a.client.Security[s.interBroker.control]
	n.warnOpenListeners()
	return a, nil
}

// isOpen reports whether every client of a listener for brokers counts as a broker.
//
// A SASL login is known from the file, so other users are clients. Certificates usually differ between brokers, and
// nothing in them marks a broker. A listener that is configured for brokers therefore accepts all that it trusts, as
// Kafka does, until super.users names them.
func (s *settings) isOpen(l *listener) bool {
	was := s.previous(l)
	switch {
	case s.acl.enabled || was.usesSASL():
		return false
	case was.protocol != l.protocol || !l.secured():
		return true
	case !l.controller && l.name != s.interBroker.named:
		return false
	}
	return !s.authenticates(l) || len(s.acl.policy.SuperUsers) == 0
}

func (n *Node) warnOpenListeners() {
	s := &n.settings
	if len(s.interBroker.previous) > 0 {
		n.logger.Warn("listeners also accept their previous protocols; remove the key once all brokers have restarted with it",
			slog.String("key", keys.PreviousProtocols))
	}
	if l := s.peerListener(); !s.authenticates(l) && slices.ContainsFunc(s.listeners, listener.secured) {
		n.logger.Warn("the listener for brokers does not authenticate, so anybody who reaches it can act as a broker; "+
			"give it SASL or ssl.client.auth=required", slog.String("listener", l.name), slog.String("protocol", l.protocol))
	}
}

// brokerSecurity returns how this node connects to listener l of other brokers, and the principal that it has there.
func (n *Node) brokerSecurity(l *listener) (security peer.Security, principal string, err error) {
	stores, err := n.listenerTLS(l)
	if err != nil {
		return security, "", err
	}
	if stores != nil {
		security.TLS = func(host string) *tls.Config { return secure.ForHost(stores.ClientTLS(), host) }
		if name, err := l.principals.Principal(stores.Certificate()); err == nil && !l.usesSASL() {
			principal = "User:" + name
		}
	}
	if l.usesSASL() {
		if security.Login, err = n.brokerLogin(l); err != nil {
			return security, "", err
		}
		if security.Login.Missing == nil {
			principal = "User:" + security.Login.User
		}
	}
	if was := n.settings.previous(l); was.protocol != l.protocol {
		security.Previous = new(peer.Security)
		if was.usesTLS() {
			security.Previous.TLS = security.TLS
		}
		if was.usesSASL() {
			security.Previous.Login = security.Login
		}
	}
	return security, principal, nil
}

// brokerLogin returns the login for listener l of other brokers. A node that names no other broker may lack one.
func (n *Node) brokerLogin(l *listener) (*peer.Login, error) {
	s, key := &n.settings, mechanismKey(l)
	supported := []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"}
	candidates := s.sasl(l).Mechanisms()
	missing := fmt.Errorf(`brokers have no login for listener %s; add username="..." password="..." to `+
		"listener.name.%s.MECHANISM.sasl.jaas.config, for one of %s", l.name, strings.ToLower(l.name), strings.Join(supported, ", "))
	switch chosen := strings.ToUpper(strings.TrimSpace(s.static[key])); {
	case chosen == "":
	case chosen != "OAUTHBEARER" && !slices.Contains(supported, chosen):
		return nil, &config.ValueError{Key: key, Value: chosen, Reason: "is not supported; use one of " + strings.Join(supported, ", ")}
	case chosen == "OAUTHBEARER":
		reason := "brokers cannot log in with tokens; use one of " + strings.Join(supported, ", ") + ", or mTLS"
		candidates, missing = nil, &config.ValueError{Key: key, Value: chosen, Reason: reason}
	case !slices.Contains(candidates, chosen):
		reason := "is not enabled on listener " + l.name + "; add it to sasl.enabled.mechanisms"
		candidates, missing = nil, &config.ValueError{Key: key, Value: chosen, Reason: reason}
	default:
		candidates = []string{chosen}
	}
	for _, mechanism := range slices.DeleteFunc(candidates, func(m string) bool { return !slices.Contains(supported, m) }) {
		options, err := n.settings.sasl(l).JAAS(n.env.FS, mechanism)
		if err != nil {
			return nil, err
		}
		if options["username"] != "" && options["password"] != "" {
			return &peer.Login{Mechanism: mechanism, User: options["username"], Password: options["password"]}, nil
		}
	}
	if s.hasOtherSeeds() {
		return nil, missing
	}
	return &peer.Login{Missing: missing}, nil
}

// routes returns all routes of the node, and gives the listeners for brokers their own tables.
func (cs *components) routes(clients []route.Route, listeners []server.Listener) []route.Route {
	s := &cs.node.settings
	control, replication := peers.ControlTable(cs.controller), peers.ReplicationTable(cs.replicaFetchDeps())
	replication = append(replication, peers.ShareTable(cs.shares.Client)...)
	all := slices.Concat(clients, control, replication)
	controllerKeys := []kmsg.Key{kmsg.ApiVersions, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.DescribeQuorum, kmsg.DescribeCluster}
	onControl := replication
	if s.interBroker.controlReplicates {
		controllerKeys = append(controllerKeys, kmsg.AddPartitionsToTxn, kmsg.WriteTxnMarkers, kmsg.InitializeShareGroupState,
			kmsg.ReadShareGroupState, kmsg.WriteShareGroupState, kmsg.DeleteShareGroupState, kmsg.ReadShareGroupStateSummary)
	} else {
		onControl = peers.Refuse(replication, metadata.Refuse(kerr.InvalidRequest, "node %d replicates only on its listener %s; %s",
			s.nodeID, s.interBroker.replication, sameInterBrokerListener))
	}
	for i := range listeners {
		l, public := &listeners[i], clients
		l.Addr = s.listenerNamed(l.Name).address() // discovery may have picked the port
		if s.listenerNamed(l.Name).controller {
			public = slices.DeleteFunc(slices.Clone(clients), func(r route.Route) bool { return !slices.Contains(controllerKeys, kmsg.Key(r.Key)) })
		}
		switch l.Name {
		case s.interBroker.control:
			l.Routes = slices.Concat(public, control, onControl)
		case s.interBroker.replication:
			ping := peers.IdentifyRoute(func() peer.NodeInfo { return peer.NodeInfo{Node: s.nodeID} })
			l.Routes = slices.Concat(public, []route.Route{ping}, replication)
			// As in Kafka, clients of other listeners cannot use up the connections that followers need.
			l.Spared = slices.ContainsFunc(s.listeners, func(other listener) bool { return !other.peers })
		default:
			l.Routes = public
		}
	}
	return all
}

const sameInterBrokerListener = "give all brokers the same inter-broker listener, or change it with " + keys.PreviousProtocols

// allowPrevious makes a listener accept its previous protocol too.
func (s *settings) allowPrevious(l *listener, to *server.Listener) {
	was := s.previous(l)
	to.AllowPlaintext, to.AllowAnonymous = l.usesTLS() && !was.usesTLS(), l.usesSASL() && !was.usesSASL()
}

// replicationAddress returns the address for records and transaction requests to a broker.
func (cs *components) replicationAddress(node int32) (string, error) {
	settings := &cs.node.settings.interBroker
	if b, ok := cs.controller.Image().Broker(node); ok && settings.replication != "" {
		if e, ok := b.Endpoint(settings.replication); ok && e.Replication {
			return peer.Via(e.Listener, hostPort{e.Host, e.Port}.String()), nil
		}
		if !settings.controlReplicates {
			return "", fmt.Errorf("node %d does not replicate on listener %s; %s", node, settings.replication, sameInterBrokerListener)
		}
	}
	if addr := cs.controller.AddressOf(node); addr != "" && settings.controlReplicates {
		return addr, nil
	}
	return "", fmt.Errorf("no known address for node %d", node)
}
