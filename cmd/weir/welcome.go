package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/kafka"
)

// welcome prints the node's address and example commands, using the name that this program was invoked with.
func welcome(c *cli.CLI, node *broker.Node, dir string) {
	addr := node.ClientAddr()
	c.Noticef("weir is ready on %s, data in %s\n", addr, dir)
	addr = dialAddr(addr)
	if own, err := node.ClientProperties(); err != nil || own["security.protocol"] != "" {
		c.Noticef("  %s topic list -b %s --command-config client.properties\n", os.Args[0], addr)
		return
	}
	c.Noticef("  echo hello | %s produce greetings -b %s\n", os.Args[0], addr)
	c.Noticef("  %s consume greetings -b %s\n", os.Args[0], addr)
	c.Noticef("  kcat -b %s -L\n", addr)
}

// welcome prints how to connect to a broker that runs with --secure. It names files and never a password, because the
// output usually ends up in a log.
func (s *security) welcome(c *cli.CLI, node *broker.Node) {
	addr, weir, admin := dialAddr(node.ClientAddr()), os.Args[0], cli.ShellQuote(s.path(adminFile))
	c.Noticef("weir is ready on %s with TLS, logins and ACLs, data in %s\n", node.ClientAddr(), s.dir)
	c.Noticef("Connect as the user %s:\n", adminUser)
	c.Noticef("  weir:  export %s=%s %s=%s\n", config.EnvBrokers, addr, config.EnvCommandConfig, admin)
	c.Noticef("         echo hello | %s produce greetings\n", weir)
	c.Noticef("  kcat:  kcat -b %s %s -L\n", addr, s.kcatFlags())
	c.Noticef("  Java:  kafka-topics.sh --bootstrap-server %s --command-config %s --list\n", addr, admin)
	c.Noticef("  Go:    with those variables, weirenv.Cluster() returns Brokers and ClientProperties\n")
	c.Noticef("  other: %s with %s and the password in that file; trust %s\n", secureProtocol, mechanism, s.path(caFile))
	c.Noticef("Add a user:   %s user create NAME --write-config NAME.properties; %[1]s acl grant --help\n", weir)
	c.Noticef("Add a broker: %s server --join %s --cluster-key %s\n", weir, joinAddr(node), cli.ShellQuote(s.path(keyFile)))
	c.Noticef("              on another machine with a copy of that file, and with its own --listen and --data\n")
}

// kcatFlags returns the flags with which kcat logs in as the admin. Its file names the CA by an absolute path, which is stale
// after the data directory has moved.
func (s *security) kcatFlags() string {
	flags, ca := "-F "+cli.ShellQuote(s.path(adminKcatFile)), "ssl.ca.location="+s.path(caFile)
	if text, err := os.ReadFile(s.path(adminKcatFile)); err == nil && !strings.Contains(string(text), ca) {
		flags += " -X " + cli.ShellQuote(ca)
	}
	return flags
}

// joinAddr returns the address at which a new broker reaches this one.
func joinAddr(node *broker.Node) string {
	addr := node.ClientAddr()
	if controller, ok := node.Addrs()["CONTROLLER"]; ok {
		addr = controller.String()
	}
	host, port, _ := net.SplitHostPort(addr)
	if name, err := os.Hostname(); err == nil && net.ParseIP(host).IsUnspecified() {
		return net.JoinHostPort(name, port)
	}
	return addr
}

// checkAdmin warns if the printed commands will not work: the password was changed, or the data directory is older
// than --secure, and its cluster could not create the user.
func (s *security) checkAdmin(ctx context.Context, node *broker.Node, log *slog.Logger) {
	properties := map[string]string{"bootstrap.servers": dialAddr(node.ClientAddr())}
	err := cli.LoadProperties(properties, "the admin's file", s.path(adminFile))
	if err == nil {
		err = ping(ctx, properties)
	}
	if errors.Is(err, kerr.SaslAuthenticationFailed) {
		log.Warn("the user "+adminUser+" cannot log in with its file; to fix that, use the brokers' login for weir cluster upgrade, "+
			"and then for weir user create or set-password with --write-config; put the new password into "+adminKcatFile+" too",
			slog.String("file", s.path(adminFile)), slog.String("command_config", s.path(brokerLoginFile)))
	} else if err != nil && ctx.Err() == nil {
		log.Warn("cannot check the login of the user "+adminUser, slog.String("file", s.path(adminFile)), slog.Any("error", err))
	}
}

func ping(ctx context.Context, properties map[string]string) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	cluster, err := kafka.FromProperties(properties, os.ReadFile)
	if err != nil {
		return err
	}
	client, err := cluster.Client(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.Ping(ctx)
}

// dialAddr returns the address that local clients use for a listener. A wildcard address becomes 127.0.0.1.
func dialAddr(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if ip := net.ParseIP(host); err == nil && (host == "" || ip.IsUnspecified()) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return addr
}
