package tlsconfig

import (
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/config"
)

// Check returns what is wrong with the ssl.* values of a listener, as far as that shows without reading the stores.
func Check(listener string, values map[string]string) error {
	refuse := func(key, value, reason string) error {
		return &config.ValueError{Key: key, Value: value, Reason: "listener " + listener + ": " + reason}
	}
	formats, algorithms := []string{"JKS", "PKCS12", "PEM"}, []string{"SunX509", "NewSunX509", "PKIX", "SunPKIX", "X509"}
	for _, choice := range []struct {
		key     string
		allowed []string
	}{
		{"ssl.client.auth", []string{"required", "requested", "none"}},
		{"ssl.keystore.type", formats},
		{"ssl.truststore.type", formats},
		{"ssl.keymanager.algorithm", algorithms},
		{"ssl.trustmanager.algorithm", algorithms},
		{"ssl.engine.factory.class", []string{defaultEngineFactory}},
	} {
		value := values[choice.key]
		if value != "" && !slices.ContainsFunc(choice.allowed, func(a string) bool { return strings.EqualFold(a, value) }) {
			return refuse(choice.key, value, "not supported; use "+strings.Join(choice.allowed, " or "))
		}
	}
	for _, pair := range [][2]string{
		{"ssl.keystore.key", "ssl.keystore.location"},
		{"ssl.keystore.certificate.chain", "ssl.keystore.location"},
		{"ssl.truststore.certificates", "ssl.truststore.location"},
	} {
		if values[pair[0]] != "" && values[pair[1]] != "" {
			return refuse(pair[0], "", pair[1]+" is set too; remove one of them")
		}
	}
	if v := values["ssl.enabled.protocols"]; v != "" && !strings.Contains(v, "TLSv1.2") && !strings.Contains(v, "TLSv1.3") {
		return refuse("ssl.enabled.protocols", v, "add TLSv1.2 or TLSv1.3; earlier versions are not supported")
	}
	if values["ssl.keystore.location"] == "" && (values["ssl.keystore.key"] == "" || values["ssl.keystore.certificate.chain"] == "") {
		return refuse("ssl.keystore.location", "",
			"a certificate is required; set this key, or ssl.keystore.key and ssl.keystore.certificate.chain")
	}
	return nil
}
