package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/security/secure"
)

// The files of --secure, relative to the data directory.
const (
	keyFile         = "security/cluster.key"
	caFile          = "security/ca.pem"
	adminFile       = "security/admin.properties"
	adminKcatFile   = "security/admin.kcat.conf"
	brokerLoginFile = "security/broker.properties"
)

const (
	adminUser      = "admin"
	brokerUser     = "weir-broker"
	secureProtocol = "SASL_SSL"
	mechanism      = "SCRAM-SHA-512"
	defaultListen  = "127.0.0.1:9092"
	seedsKey       = "controller.quorum.bootstrap.servers"
)

// security is the setup of a broker that runs with --secure.
type security struct {
	dir string // the absolute data directory
	key *clusterKey
}

func (s *security) path(file string) string { return filepath.Join(s.dir, file) }

// hasClusterKey reports whether a broker has run with --secure in a data directory. If it cannot tell, it assumes so.
func hasClusterKey(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, keyFile))
	return err == nil || errors.Is(err, fs.ErrPermission) && isReadable(dir)
}

func isReadable(dir string) bool {
	_, err := os.ReadDir(dir)
	return err == nil
}

// applySecurity adds the properties of --secure, and creates the cluster key at the first start. It returns nil without
// the flag, unless the data directory has a key: a forgotten flag must not open a protected broker.
func (f *serverFlags) applySecurity(properties map[string]string) (*security, error) {
	dir, err := filepath.Abs(properties["log.dirs"])
	if err != nil || !f.secure && f.clusterKey == "" && !hasClusterKey(dir) {
		return nil, err
	}
	s := &security{dir: dir}
	if key := conflictingKey(properties); key != "" {
		if f.secure || f.clusterKey != "" {
			return nil, cli.Usagef("%s cannot be combined with --secure, which makes its own certificates and logins; remove one of them", key)
		}
		return nil, fmt.Errorf("%s is set, but this broker was set up with --secure; to configure security yourself, move %s elsewhere",
			key, s.path(keyFile))
	}
	if s.key, err = f.loadClusterKey(s.path(keyFile), properties); err != nil {
		return nil, err
	}
	keyStore, err := s.key.ca.Issue(secure.Request{CommonName: brokerUser, Hosts: certificateHosts(properties, f.hosts)})
	if err != nil {
		return nil, err
	}
	s.setProperties(properties, string(keyStore))
	return s, s.writeClientFiles()
}

// conflictingKey returns a configured key that --secure would override, or "".
func conflictingKey(properties map[string]string) string {
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		// All listeners get SASL, on which only a prefixed ssl.client.auth counts, and PLAINTEXT is renamed.
		if strings.HasSuffix(key, "ssl.client.auth") && !strings.EqualFold(cmp.Or(properties[key], "none"), "none") {
			return key
		}
		for _, part := range []string{"ssl.keystore.", "ssl.truststore.", "scram-sha-512.sasl.jaas.config", "weir.previous."} {
			if strings.Contains(key, part) && properties[key] != "" {
				return key
			}
		}
	}
	return ""
}

// loadClusterKey returns the key in the data directory. At the first start it copies the one of --cluster-key, or creates one.
func (f *serverFlags) loadClusterKey(name string, properties map[string]string) (*clusterKey, error) {
	own, err := readClusterKey(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if f.clusterKey == "" {
		switch {
		case own != nil:
			return own, nil
		case properties[seedsKey] != "" || len(config.SplitList(properties["controller.quorum.voters"])) > 1:
			return nil, cli.Usagef("all brokers of a cluster need the same key; add --cluster-key with a copy of %s "+
				"from the data directory of the first broker", keyFile)
		}
		return createClusterKey(name)
	}
	given, err := readClusterKey(f.clusterKey)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	case missing && own != nil: // the copy may be deleted after the first start
		return own, nil
	case missing && !f.changed("join"): // brokers that start together can share the file
		given, err = createClusterKey(f.clusterKey)
	}
	if err != nil {
		return nil, fmt.Errorf("--cluster-key: %w", err)
	}
	if own, err = given.store(name); err == nil && !own.equal(given) {
		err = fmt.Errorf("--cluster-key %s differs from %s; to replace this broker's key, delete the directory %s",
			f.clusterKey, name, filepath.Dir(name))
	}
	return own, err
}

func createClusterKey(name string) (*clusterKey, error) {
	key, err := newClusterKey(time.Now())
	if err == nil {
		key, err = key.store(name)
	}
	if err != nil {
		return nil, fmt.Errorf("create the cluster key: %w", err)
	}
	return key, nil
}

// setProperties gives all listeners TLS and a login, and turns on the authorizer. The broker's certificate is new at each
// start, so that it follows changes of the addresses, and its key is never on disk.
func (s *security) setProperties(p map[string]string, keyStore string) {
	p["listeners"] = cmp.Or(p["listeners"], "PLAINTEXT://"+defaultListen)
	if !slices.ContainsFunc(listenersOf(p), func(l listener) bool { return l.name == secureProtocol }) {
		renameListener(p, "PLAINTEXT", secureProtocol)
	}
	var protocols []string
	for _, l := range listenersOf(p) {
		protocols = append(protocols, l.name+":"+secureProtocol)
		p[config.ListenerKey(l.name+"."+mechanism, "sasl.jaas.config")] = scramLogin(brokerUser, s.key.brokerPassword)
		if !l.controller { // the brokers' login is valid only on the controller listener and on this one
			p["inter.broker.listener.name"] = cmp.Or(p["inter.broker.listener.name"], l.name)
		}
	}
	delete(p, "security.inter.broker.protocol")
	maps.Copy(p, map[string]string{
		"listener.security.protocol.map": strings.Join(protocols, ","),
		"ssl.keystore.type":              "PEM",
		"ssl.keystore.certificate.chain": keyStore,
		"ssl.keystore.key":               keyStore,
		"ssl.truststore.type":            "PEM",
		"ssl.truststore.certificates":    string(s.key.ca.CertPEM()),

		"sasl.enabled.mechanisms":              cmp.Or(p["sasl.enabled.mechanisms"], mechanism+",SCRAM-SHA-256,PLAIN"),
		"sasl.mechanism.inter.broker.protocol": mechanism,
		"sasl.mechanism.controller.protocol":   mechanism,
		"authorizer.class.name":                "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	})
	prepend := func(key, first string) { p[key] = strings.TrimSuffix(first+";"+p[key], ";") }
	prepend("super.users", "User:"+adminUser+";User:"+brokerUser)
	prepend("weir.sasl.initial.users", fmt.Sprintf("SCRAM-SHA-256=[name=%s,password=%s];SCRAM-SHA-512=[name=%[1]s,password=%[2]s]",
		adminUser, s.key.adminPassword))
}

func scramLogin(user, password string) string {
	return fmt.Sprintf("org.apache.kafka.common.security.scram.ScramLoginModule required username=%q password=%q;", user, password)
}

// renameListener keeps a secured listener from being called PLAINTEXT in logs and metrics.
func renameListener(p map[string]string, from, to string) {
	for _, key := range []string{"listeners", "advertised.listeners", "inter.broker.listener.name"} {
		items := config.SplitList(p[key])
		for i, item := range items {
			if name, _, _ := strings.Cut(item, "://"); strings.EqualFold(name, from) {
				items[i] = to + item[len(name):]
				p[key] = strings.Join(items, ",")
			}
		}
	}
}

// certificateHosts returns the names and addresses at which the broker may be reached.
func certificateHosts(p map[string]string, extra []string) []string {
	hostname, _ := os.Hostname() // on error it is left out
	hosts := append([]string{"localhost", "127.0.0.1", "::1", hostname}, extra...)
	addresses := config.SplitList(p["listeners"] + "," + p["advertised.listeners"])
	for _, voter := range config.SplitList(p["controller.quorum.voters"]) {
		if id, address, _ := strings.Cut(voter, "@"); id == cmp.Or(p["node.id"], p["broker.id"], "1") {
			addresses = append(addresses, "://"+address)
		}
	}
	for _, item := range addresses {
		_, address, _ := strings.Cut(item, "://")
		host, _, _ := net.SplitHostPort(address)
		if host == "" || net.ParseIP(host).IsUnspecified() {
			hosts = append(hosts, machineAddresses()...)
		} else {
			hosts = append(hosts, host)
		}
	}
	slices.Sort(hosts)
	return slices.DeleteFunc(slices.Compact(hosts), func(host string) bool { return host == "" || host == "*" })
}

func machineAddresses() (ips []string) {
	addrs, _ := net.InterfaceAddrs() // on error they are left out
	for _, addr := range addrs {
		if network, ok := addr.(*net.IPNet); ok {
			ips = append(ips, network.IP.String())
		}
	}
	return ips
}

// writeClientFiles creates the files with which clients connect. It keeps existing ones, because the operator may have
// put a new password there. They contain the CA's certificate, so that they also work on other machines.
func (s *security) writeClientFiles() error {
	ca := strings.TrimSpace(string(s.key.ca.CertPEM()))
	properties := func(user, password string) string {
		return "security.protocol=" + secureProtocol + "\nsasl.mechanism=" + mechanism + "\nsasl.jaas.config=" + scramLogin(user, password) +
			"\nssl.truststore.type=PEM\nssl.truststore.certificates=" + strings.ReplaceAll(ca, "\n", "\\n\\\n  ") + "\n"
	}
	kcat := fmt.Sprintf("security.protocol=%s\nsasl.mechanisms=%s\nsasl.username=%s\nsasl.password=%s\nssl.ca.location=%s\n",
		secureProtocol, mechanism, adminUser, s.key.adminPassword, s.path(caFile))
	err := errors.Join(
		createFile(s.path(caFile), []byte(ca+"\n"), 0o644),
		createFile(s.path(adminFile), []byte(properties(adminUser, s.key.adminPassword)), 0o600),
		createFile(s.path(adminKcatFile), []byte(kcat), 0o600),
		createFile(s.path(brokerLoginFile), []byte(properties(brokerUser, s.key.brokerPassword)), 0o600),
	)
	if err != nil {
		return fmt.Errorf("write the files for clients: %w", err)
	}
	return nil
}
