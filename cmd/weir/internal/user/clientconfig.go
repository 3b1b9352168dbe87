package user

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf16"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// pendingFile is a file that has been written under a temporary name. The zero value is no file.
type pendingFile struct{ temporary, name string }

// prepareClientConfig writes the client properties of a user, if name is set.
func prepareClientConfig(c *cli.CLI, name, mechanism, user, password string) (pendingFile, error) {
	if name == "" {
		return pendingFile{}, nil
	}
	own, err := c.ClusterProperties()
	if err != nil {
		return pendingFile{}, err
	}
	if info, err := os.Stat(name); err == nil && !info.Mode().IsRegular() {
		return pendingFile{}, fmt.Errorf("--write-config %s: specify a regular file", name)
	}
	f, err := os.CreateTemp(filepath.Dir(name), ".weir-user-*") // with mode 0600
	if err != nil {
		return pendingFile{}, fmt.Errorf("--write-config: %w", err)
	}
	file := pendingFile{f.Name(), name}
	_, err = f.WriteString(ClientProperties(own, mechanism, user, password))
	if err = errors.Join(err, f.Close()); err != nil {
		return pendingFile{}, errors.Join(fmt.Errorf("--write-config: %w", err), file.discard())
	}
	return file, nil
}

func (f pendingFile) commit() error {
	if f.name == "" {
		return nil
	}
	return os.Rename(f.temporary, f.name)
}

// discard removes the file, unless it has been committed.
func (f pendingFile) discard() error {
	if f.name == "" {
		return nil
	}
	if err := os.Remove(f.temporary); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// ClientProperties returns the text of a user's file. From the administrator's own properties it takes the brokers and the
// trusted certificates, but no key or login.
func ClientProperties(own map[string]string, mechanism, user, password string) string {
	quote := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace
	out := map[string]string{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": mechanism,
		"sasl.jaas.config": `org.apache.kafka.common.security.scram.ScramLoginModule required username="` + quote(user) +
			`" password="` + quote(password) + `";`,
	}
	if strings.HasSuffix(strings.ToUpper(strings.TrimSpace(own["security.protocol"])), "SSL") {
		out["security.protocol"] = "SASL_SSL"
	}
	for key, value := range own {
		if key == "bootstrap.servers" || key == "ssl.endpoint.identification.algorithm" ||
			strings.HasPrefix(key, "ssl.truststore.") || strings.HasPrefix(key, "ssl.ca.") {
			out[key] = value
		}
		if path, err := filepath.Abs(value); err == nil && out[key] != "" && strings.HasSuffix(key, ".location") {
			out[key] = path
		}
	}
	var text strings.Builder
	for _, key := range slices.Sorted(maps.Keys(out)) {
		text.WriteString(key + "=" + escape(out[key]) + "\n")
	}
	return text.String()
}

// escape returns a value in ASCII, because Java reads properties files as Latin-1.
func escape(value string) string {
	var out []byte
	for _, unit := range utf16.Encode([]rune(value)) {
		switch {
		case unit == '\\':
			out = append(out, `\\`...)
		case unit < ' ' || unit > '~':
			out = fmt.Appendf(out, `\u%04x`, unit)
		default:
			out = append(out, byte(unit))
		}
	}
	return string(out)
}
