package broker

import (
	"cmp"
	"crypto/rand"
	"encoding/pem"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/weirstream/weir/broker/internal/auth"
	"github.com/weirstream/weir/broker/internal/config/keys"
	"github.com/weirstream/weir/broker/internal/peer"
)

// ClientProperties returns the properties with which a client in the node's process connects as the broker itself, and
// so with all permissions: bootstrap.servers, and on a secured listener its security.protocol, sasl.* and ssl.* keys. They
// may contain secrets. It returns an error before Ready, or if the broker has no identity on any listener for clients.
func (n *Node) ClientProperties() (map[string]string, error) {
	cs := n.running.Load()
	if cs == nil {
		return nil, errors.New("the node is not ready")
	}
	image := cs.controller.Image()
	self, _ := image.Broker(n.settings.nodeID)
	for _, local := range cs.logins.local {
		l := local.listener
		if local.generated && len(image.Brokers()) > 1 {
			continue
		}
		properties := map[string]string{"bootstrap.servers": cs.server.Addrs()[l.name].String()}
		if l.secured() {
			properties["security.protocol"] = l.protocol
		}
		if e, ok := self.Endpoint(l.name); ok && l.usesTLS() { // the certificate covers the advertised host
			properties["bootstrap.servers"] = hostPort{e.Host, e.Port}.String()
			maps.Copy(properties, n.localTLS(l))
		}
		if login := local.login; login != nil {
			properties["sasl.mechanism"], properties["sasl.username"], properties["sasl.password"] = login.Mechanism, login.User, login.Password
		}
		return properties, nil
	}
	return nil, errors.New("the broker has no identity on a listener for clients: set " + keys.InterBrokerListener +
		" to one whose JAAS entry has a username and a password, or that requires client certificates")
}

// localClient is a way for a client in this process to connect with all permissions.
type localClient struct {
	listener  *listener
	login     *peer.Login // nil without SASL
	generated bool        // the login was made at this start, so other brokers do not know it
}

// findLocalClients returns the listeners on which this broker has an identity with all permissions. On a SASL listener
// that has no login for brokers, it generates one.
func (n *Node) findLocalClients() (found []localClient) {
	s, own := &n.settings, n.brokers.own
	for i := range s.listeners {
		l := &s.listeners[i]
		if l.controller {
			continue
		}
		local, principal := localClient{listener: l}, auth.Anonymous
		if s.authenticates(l) {
			security, name, _ := n.brokerSecurity(l) // on error it has no identity here
			local.login, principal = security.Login, name
		}
		switch {
		case s.acceptsBrokers(l) && principal != "" && principal != auth.Anonymous:
			own[l.name] = principal
		case l.usesSASL():
			mechanisms := slices.DeleteFunc(s.sasl(l).Mechanisms(), func(m string) bool { return m == "OAUTHBEARER" })
			if len(mechanisms) == 0 {
				continue
			}
			local.login, local.generated = &peer.Login{Mechanism: mechanisms[0], User: "weir-local-" + rand.Text(), Password: rand.Text()}, true
			own[l.name] = "User:" + local.login.User
		case principal == "" || s.acl.enabled && !slices.Contains(s.acl.policy.SuperUsers, principal):
			continue
		}
		found = append(found, local)
	}
	return found
}

// acceptsBrokers reports whether the brokers' identity is valid on l. As in Kafka, that includes the inter-broker
// listener, even if the brokers have no need to use it.
func (s *settings) acceptsBrokers(l *listener) bool { return l.peers || l.name == s.interBroker.named }

// localTLS returns the ssl.* properties of a client of l. Without a trust store, it trusts the listener's own certificate.
func (n *Node) localTLS(l *listener) map[string]string {
	values := n.settings.tlsValues(l, nil)
	needsCertificate := !strings.EqualFold(values["ssl.client.auth"], "none")
	maps.DeleteFunc(values, func(key, value string) bool {
		isOwn := strings.HasPrefix(key, "ssl.keystore.") || key == "ssl.key.password"
		return key != "ssl.endpoint.identification.algorithm" &&
			(value == "" || !strings.HasPrefix(key, "ssl.truststore.") && (!isOwn || !needsCertificate))
	})
	if cmp.Or(values["ssl.truststore.location"], values["ssl.truststore.certificates"]) == "" {
		values["ssl.truststore.certificates"] = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: n.loadedTLS(l).Certificate().Raw}))
	}
	return values
}
