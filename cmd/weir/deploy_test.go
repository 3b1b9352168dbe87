package main

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// compose stands in for a container engine: it turns the Dockerfile and the compose file into the environments of
// processes, with a free loopback port for each port of each container.
type compose struct {
	t         *testing.T
	ports     map[string]string // loopback address by service:port
	published map[string]string // service:port by address on the host
}

func (c *compose) read(name string) string {
	text, err := os.ReadFile(filepath.Join("..", "..", "deploy", name))
	if err != nil {
		c.t.Fatal(err)
	}
	return string(text)
}

// addr returns the loopback address for a host:port in the configuration of a service.
func (c *compose) addr(service, hostPort string) string {
	if strings.HasPrefix(hostPort, ":") {
		hostPort = service + hostPort
	}
	hostPort = cmp.Or(c.published[hostPort], hostPort)
	if c.ports[hostPort] == "" {
		addr, err := env.FreeAddr()
		if err != nil {
			c.t.Fatal(err)
		}
		c.ports[hostPort] = addr
	}
	return c.ports[hostPort]
}

// environ returns the variables set in text, which is part of a Dockerfile or a compose file.
func (c *compose) environ(service, text string) (environ []string) {
	for _, m := range regexp.MustCompile(`(?m)^(?:ENV| +) ([A-Z_]+)(?:=|: )(.*)$`).FindAllStringSubmatch(text, -1) {
		value := regexp.MustCompile(`[a-z0-9.]*:\d+`).ReplaceAllStringFunc(m[2], func(a string) string { return c.addr(service, a) })
		if value == "/data" {
			value = testkit.MemDir(c.t)
		}
		environ = append(environ, m[1]+"="+value)
	}
	return environ
}

// runUntilSuccess retries a weir command until it succeeds, and returns its output.
func (c *compose) runUntilSuccess(environ []string, args ...string) string {
	var out []byte
	if err := eventually(func() (err error) {
		cmd := exec.Command("weir", args...)
		cmd.Env = append([]string{"GORACE=atexit_sleep_ms=0"}, environ...)
		out, err = cmd.CombinedOutput()
		return err
	}); err != nil {
		c.t.Fatalf("weir %v: %v\n%s", args, err, out)
	}
	return string(out)
}

func TestComposeFileStartsThreeBrokers(t *testing.T) {
	t.Parallel()
	c := &compose{t: t, ports: map[string]string{}, published: map[string]string{}}
	dockerfile := c.read("Dockerfile")
	shared, rest, _ := strings.Cut(c.read("compose.yaml"), "\nservices:")
	services := regexp.MustCompile(`(?m)^  (\w+):\n(?:    .*\n)*?    ports: \["(.*):(\d+)"\]\n(?:    .*\n)+`).FindAllStringSubmatch(rest, -1)
	check := regexp.MustCompile(`HEALTHCHECK .*\["/weir", "(\w+)"\]`).FindStringSubmatch(dockerfile)
	if len(services) != 3 || check == nil {
		t.Fatalf("%d services publish a port, and the health check is %q", len(services), check)
	}
	var environs [][]string
	for _, s := range services {
		c.published[s[2]] = s[1] + ":" + s[3]
		broker := exec.Command("weir", "server", "--log-level", "warn")
		broker.Env, broker.Stderr = c.environ(s[1], dockerfile+shared+s[0]), t.Output()
		if err := broker.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { broker.Process.Kill(); broker.Wait() })
		environs = append(environs, broker.Env)
	}
	for _, environ := range environs {
		c.runUntilSuccess(environ, check[1])
	}
	host := c.addr("", "127.0.0.1:9092")
	c.runUntilSuccess(nil, "topic", "create", "orders", "-b", host)
	status := c.runUntilSuccess(nil, "cluster", "status", "-b", host)
	for _, s := range services {
		row := regexp.MustCompile(c.addr("", s[2]) + ` +online +\w+ +\d +1 `)
		if !row.MatchString(status) {
			t.Errorf("the host does not see %s with a replica at its published port:\n%s", s[1], status)
		}
	}
}
