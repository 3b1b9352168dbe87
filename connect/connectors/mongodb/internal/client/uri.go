package client

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/x/mongo/driver/connstring"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
)

// applyOtherOptions applies the options of a connection string that only other drivers know. It returns a sentence that names the
// remaining ones, or "". They are not refused, since connectors may already run with them. config is nil if TLS is off.
func applyOtherOptions(uri string, config *tls.Config) (ignored string, err error) {
	parsed, err := connstring.Parse(uri)
	if err != nil {
		return "", err
	}
	var names []string
	for _, name := range slices.Sorted(maps.Keys(parsed.UnknownOptions)) {
		enabled := config != nil && slices.Contains(parsed.UnknownOptions[name], "true")
		switch name {
		case "tlsallowinvalidcertificates":
			if enabled {
				config.InsecureSkipVerify, config.VerifyConnection = true, nil //nolint:gosec // the user's choice
			}
		case "tlsallowinvalidhostnames", "sslinvalidhostnameallowed":
			if enabled && !config.InsecureSkipVerify {
				config.InsecureSkipVerify = true //nolint:gosec // the user's choice
				config.VerifyConnection = func(s tls.ConnectionState) error { return verifyChain(s.PeerCertificates, config.RootCAs) }
			}
		case "uuidrepresentation", "streamtype", "maxlifetimems", "waitqueuemultiple", "waitqueuetimeoutms", "serverselectiontryonce":
			// They concern the classes and the pools of other drivers.
		default:
			names = append(names, name)
		}
	}
	if names == nil {
		return "", nil
	}
	return "These options of " + URIKey + " have no effect: " + strings.Join(names, ", ") + ".", nil
}

// verifyChain is the standard check of a server's certificates, without that of its name.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool) error {
	intermediates := x509.NewCertPool()
	for _, c := range chain[1:] {
		intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates})
	return err
}

// OptionIgnored returns the condition that [Client.Report] raises.
func OptionIgnored() plugin.ConditionType {
	return plugin.ConditionType{
		Code: "option_ignored", Severity: plugin.Advice, Doc: "The connection string has an option that is not supported.",
		Remedy: "Correct or remove them.", Repair: plugin.Configure,
	}
}

// Report tells a task's user of the options that have no effect.
func (c *Client) Report(set conditions.Set) {
	set.Update(c.ignored != "", plugin.TaskCondition{Code: OptionIgnored().Code, Text: c.ignored})
}

// Warnings is [Client.Report] for the doctor.
func (c *Client) Warnings() []plugin.Problem {
	if c.ignored == "" {
		return nil
	}
	return []plugin.Problem{{Key: URIKey, Text: c.ignored, Warning: true}}
}
