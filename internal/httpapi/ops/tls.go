package ops

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"strings"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/secure"
)

// TLSPrefix precedes the ssl.* properties that apply only to a service's HTTPS listener, as in Kafka Connect.
const TLSPrefix = "listeners.https."

// SplitScheme returns the host:port of a listen address, and whether the address starts with https://.
func SplitScheme(listen string) (addr string, https bool) {
	scheme, addr, found := strings.Cut(listen, "://")
	if https = strings.EqualFold(scheme, "https"); !found || !https && !strings.EqualFold(scheme, "http") {
		return listen, false // Listen reports another scheme
	}
	return strings.TrimSuffix(addr, "/"), https
}

// ServerTLS returns the TLS configuration for a service's listen address, or nil if the address is not https. It follows
// changes of the files. As in Kafka Connect, the plain ssl.* properties apply only if none has the prefix [TLSPrefix].
func ServerTLS(listen string, properties map[string]string, e env.Env, log *slog.Logger) (*tls.Config, error) {
	if _, https := SplitScheme(listen); !https {
		return nil, nil //nolint:nilnil // plain HTTP
	}
	values := map[string]string{}
	for name, value := range properties {
		if plain, ok := strings.CutPrefix(name, TLSPrefix); ok {
			values[plain] = value
		}
	}
	if len(values) == 0 {
		values = properties
	}
	if values["ssl.keystore.location"] == "" && values["ssl.keystore.key"] == "" {
		return nil, fmt.Errorf("%s needs a certificate; set %sssl.keystore.location (ssl.* is used only if no property starts with %[2]s)",
			listen, TLSPrefix)
	}
	read := func(name string) ([]byte, error) { return env.ReadFile(e.FS, name) }
	certificates, err := secure.NewReloader(secure.Settings{Values: values, ReadFile: read}, e.Clock, log)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", listen, err)
	}
	return certificates.ServerTLS(), nil
}
