package keys

import "github.com/weirstream/weir/internal/config"

// The names of the inter-broker configs.
const (
	InterBrokerListener  = "inter.broker.listener.name"
	InterBrokerProtocol  = "security.inter.broker.protocol"
	InterBrokerMechanism = "sasl.mechanism.inter.broker.protocol"
	ControllerMechanism  = "sasl.mechanism.controller.protocol"
	PreviousProtocols    = "weir.previous.security.protocol.map"
)

// interBrokerKeys returns the configs that say how brokers connect to each other.
func interBrokerKeys() []config.Key {
	return []config.Key{
		{Name: InterBrokerListener, Type: config.String, NoDefault: true, Doc: "The listener for replication and transaction " +
			"requests between brokers. It is used if it has encryption or authentication that the controller listener lacks."},
		{Name: InterBrokerProtocol, Type: config.String, Default: "PLAINTEXT", Doc: "Selects the inter-broker listener by its " +
			"protocol, if " + InterBrokerListener + " is not set."},
		{Name: InterBrokerMechanism, Type: config.String, NoDefault: true, Doc: "The mechanism with which a broker logs in on " +
			"the inter-broker listener: PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512. Defaults to the first enabled one whose JAAS entry " +
			"has a username and a password."},
		{Name: ControllerMechanism, Type: config.String, NoDefault: true, Doc: "Like " + InterBrokerMechanism +
			", for the controller listener."},
		{Name: PreviousProtocols, Type: config.List, NoDefault: true, Doc: "NAME:PROTOCOL pairs, for securing a running cluster. " +
			"A listener also accepts its previous protocol, and this broker falls back to it. Remove the key once all brokers have restarted."},
	}
}
