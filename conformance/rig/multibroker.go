package rig

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// MultiBroker is a cluster of several brokers.
type MultiBroker struct {
	Nodes   []*Node
	t       *testing.T
	logs    string // directory for the logs of brokers and clients
	clients atomic.Int32

	// Only in a secured cluster:
	login    []kgo.Opt // for Client
	toolArgs []string  // for weir commands
}

// Node is one broker process.
type Node struct {
	ID   int
	Addr string // for clients
	Dir  string // the log directory is Dir/data

	file, log  string
	lines      []string // of the properties file
	command    []string
	voter      string // where other brokers reach it
	controller string // address of the controller listener, behind the proxy
	peers      *proxy // proxy for inter-broker traffic; nil for Kafka

	mu  sync.Mutex
	cmd *exec.Cmd // nil while it is not running
}

// StartWeirCluster starts n Weir brokers from Kafka-style properties files. prepare, if not nil, runs before they start.
func StartWeirCluster(t *testing.T, n int, prepare func(*MultiBroker)) *MultiBroker {
	t.Helper()
	f := newMultiBroker(t, n)
	for _, n := range f.Nodes {
		n.useWeir(t)
	}
	return f.start(prepare)
}

func (n *Node) useWeir(t *testing.T) {
	n.controller = n.voter
	n.peers = newProxy(t, n.controller)
	n.voter = n.peers.addr
	n.command = []string{Binary(), "server", "--config", n.file}
	n.Set("listeners=PLAINTEXT://"+n.Addr+",CONTROLLER://"+n.controller, "weir.admin.listener=")
}

// Add starts one more Weir broker, and waits until it has joined. The prepare functions run before it starts.
func (m *MultiBroker) Add(prepare ...func(*Node)) {
	m.t.Helper()
	voters, n := m.voters(), m.newNode()
	n.useWeir(m.t)
	for _, f := range prepare {
		f(n)
	}
	n.configure(m.t, voters)
	m.t.Cleanup(func() { n.Stop(syscall.SIGKILL) }) // before its directory is removed
	n.Start(m.t)
	m.Await()
}

// StartKafkaCluster starts n Apache Kafka brokers. It skips the test if KAFKA_LIBS is not set.
func StartKafkaCluster(t *testing.T, n int, prepare func(*MultiBroker)) *MultiBroker {
	t.Helper()
	libs := os.Getenv("KAFKA_LIBS")
	if libs == "" {
		testkit.SkipMissing(t, "KAFKA_LIBS is not set to the directory of Kafka's jars")
	}
	f := newMultiBroker(t, n)
	for _, n := range f.Nodes {
		n.command = []string{"java", "-Xmx512m", "-cp", libs + "/*", "kafka.Kafka", n.file}
		n.Set("listeners=PLAINTEXT://"+n.Addr+",CONTROLLER://"+n.voter, "controller.listener.names=CONTROLLER")
	}
	return f.start(func(f *MultiBroker) {
		if prepare != nil {
			prepare(f)
		}
		for _, n := range f.Nodes {
			n.configure(t, f.voters())
			n.formatKafka(t)
		}
	})
}

func (n *Node) formatKafka(t *testing.T) {
	t.Helper()
	format := exec.Command("java", "-cp", os.Getenv("KAFKA_LIBS")+"/*", "kafka.tools.StorageTool", "format", "-t", "AAAAAAAAAAAAAAAAAAAAAQ", "-c", n.file)
	if out, err := format.CombinedOutput(); err != nil {
		t.Fatalf("format: %v\n%s", err, out)
	}
}

// StartTieredKafkaCluster is like [StartKafkaCluster], with Kafka's test plugin for tiered storage, which keeps its objects in dir.
// It also skips the test if KAFKA_TIERED_LIBS is not set.
func StartTieredKafkaCluster(t *testing.T, n int, dir string, prepare func(*MultiBroker)) *MultiBroker {
	t.Helper()
	plugin := os.Getenv("KAFKA_TIERED_LIBS")
	if plugin == "" {
		testkit.SkipMissing(t, "KAFKA_TIERED_LIBS is not set to the directory that scripts/kafka-tiered-libs fills")
	}
	return StartKafkaCluster(t, n, func(m *MultiBroker) {
		for _, node := range m.Nodes {
			node.command[slices.Index(node.command, "-cp")+1] += ":" + plugin + "/*"
			node.command = slices.Insert(node.command, 1, "-XX:TieredStopAtLevel=1")
			node.Set("remote.log.storage.system.enable=true", "rsm.config.dir="+dir,
				"remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
				"remote.log.metadata.manager.listener.name=PLAINTEXT", "rlmm.config.remote.log.metadata.topic.num.partitions=1",
				fmt.Sprint("rlmm.config.remote.log.metadata.topic.replication.factor=", n))
		}
		prepare(m)
	})
}

// Erase empties the log directory of a stopped node, as when its disk is replaced.
func (n *Node) Erase(t *testing.T) {
	t.Helper()
	if err := os.RemoveAll(filepath.Join(n.Dir, "data")); err != nil {
		t.Fatal(err)
	}
	if n.peers == nil {
		n.formatKafka(t)
	}
}

func newMultiBroker(t *testing.T, n int) *MultiBroker {
	t.Helper()
	f := &MultiBroker{t: t, logs: LogDir(t)}
	for range n {
		f.newNode()
	}
	return f
}

func (m *MultiBroker) newNode() *Node {
	t, id := m.t, len(m.Nodes)+1
	n := &Node{ID: id, Addr: FreeAddr(t), Dir: testkit.Dir(t), voter: FreeAddr(t)}
	n.file, n.log = filepath.Join(n.Dir, "server.properties"), filepath.Join(m.logs, fmt.Sprint("broker", id, ".log"))
	n.Set(fmt.Sprint("node.id=", id), "log.dirs="+filepath.Join(n.Dir, "data"), "process.roles=broker,controller",
		"default.replication.factor=3", "min.insync.replicas=2", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
		"group.initial.rebalance.delay.ms=0")
	m.Nodes = append(m.Nodes, n)
	return n
}

// Set adds lines to the properties of a node; later ones win.
func (n *Node) Set(lines ...string) { n.lines = append(n.lines, lines...) }

// Unset removes lines that Set has added.
func (n *Node) Unset(lines ...string) {
	n.lines = slices.DeleteFunc(n.lines, func(line string) bool { return slices.Contains(lines, line) })
}

// Reconfigure writes the properties of a node again, so that Set and Unset take effect at its next start.
func (m *MultiBroker) Reconfigure(n *Node) {
	m.t.Helper()
	n.configure(m.t, m.voters())
}

func (m *MultiBroker) voters() string {
	var all []string
	for _, n := range m.Nodes {
		all = append(all, fmt.Sprintf("%d@%s", n.ID, n.voter))
	}
	return strings.Join(all, ",")
}

func (n *Node) configure(t *testing.T, voters string) {
	t.Helper()
	if err := os.WriteFile(n.file, []byte(strings.Join(n.lines, "\n")+"\ncontroller.quorum.voters="+voters+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (m *MultiBroker) start(prepare func(m *MultiBroker)) *MultiBroker {
	m.t.Helper()
	m.t.Cleanup(func() {
		sig := syscall.SIGKILL
		if m.t.Failed() {
			m.logStatus()
			sig = syscall.SIGQUIT // dumps the stacks into the logs
		}
		for _, n := range m.Nodes {
			if n.peers == nil { // a JVM does not exit on SIGQUIT
				sig = syscall.SIGKILL
			}
			n.Stop(sig)
		}
	})
	if prepare != nil {
		prepare(m)
	}
	for _, n := range m.Nodes {
		n.configure(m.t, m.voters())
		n.Start(m.t)
	}
	m.Await()
	return m
}

// logStatus logs the cluster status as each broker reports it.
func (m *MultiBroker) logStatus() {
	for _, n := range m.Nodes {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		output, _ := exec.CommandContext(ctx, Binary(), append([]string{"cluster", "status", "-b", n.Addr}, m.toolArgs...)...).CombinedOutput()
		cancel()
		m.t.Logf("status from broker %d:\n%s", n.ID, output)
	}
}

// Await waits until all brokers are unfenced.
func (m *MultiBroker) Await() {
	m.t.Helper()
	client := m.Client()
	defer client.Close()
	Wait(m.t, "cluster of all brokers", func() bool {
		ctx, cancel := context.WithTimeout(m.t.Context(), 2*time.Second)
		defer cancel()
		brokers, err := kadm.NewClient(client).ListBrokers(ctx)
		return err == nil && len(brokers) == len(m.Nodes)
	})
}

// Start starts the process unless it is already running.
func (n *Node) Start(t *testing.T) {
	t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cmd != nil {
		return
	}
	log, err := os.OpenFile(n.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(n.command[0], n.command[1:]...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = n.Dir, log, log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	n.cmd = cmd
}

// SetBinary sets the weir binary for the next start.
func (n *Node) SetBinary(binary string) { n.command[0] = binary }

// Command returns the command that Start runs, for a start that is expected to fail.
func (n *Node) Command(ctx context.Context) *exec.Cmd {
	return exec.CommandContext(ctx, n.command[0], n.command[1:]...)
}

// PeerAddr is where other brokers reach the node.
func (n *Node) PeerAddr() string { return n.voter }

// Stop sends the signal and waits for the process to exit.
func (n *Node) Stop(sig syscall.Signal) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cmd == nil {
		return
	}
	_ = n.cmd.Process.Signal(syscall.SIGCONT) // it may be paused
	_ = n.cmd.Process.Signal(sig)             // it may have exited already
	_ = n.cmd.Wait()                          // the error only reports the signal
	n.cmd = nil
}

// Pause suspends the process with SIGSTOP for d.
func (n *Node) Pause(d time.Duration) {
	n.mu.Lock()
	cmd := n.cmd
	n.mu.Unlock()
	if cmd != nil {
		_ = cmd.Process.Signal(syscall.SIGSTOP)
		time.Sleep(d)
		_ = cmd.Process.Signal(syscall.SIGCONT)
	}
}

// SetIsolated simulates a network partition: it stalls or resumes traffic from other brokers without closing connections.
func (n *Node) SetIsolated(isolated bool) { n.peers.setBlocked(isolated) }

// Addrs are the addresses of all nodes.
func (m *MultiBroker) Addrs() []string {
	var all []string
	for _, n := range m.Nodes {
		all = append(all, n.Addr)
	}
	return all
}

// Client returns a client with default settings whose log is saved in a [LogDir]. The caller closes it.
func (m *MultiBroker) Client(opts ...kgo.Opt) *kgo.Client {
	m.t.Helper()
	log, err := os.Create(filepath.Join(m.logs, fmt.Sprintf("client%d.log", m.clients.Add(1))))
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = log.Close() })
	logger := kgo.WithLogger(kgo.BasicLogger(log, kgo.LogLevelInfo, func() string { return time.Now().Format("15:04:05.000 ") }))
	client, err := kgo.NewClient(slices.Concat([]kgo.Opt{kgo.SeedBrokers(m.Addrs()...), logger}, m.login, opts)...)
	if err != nil {
		m.t.Fatal(err)
	}
	return client
}

// Leader returns the leader of a partition, or nil if it currently has none.
func (m *MultiBroker) Leader(client *kgo.Client, topic string, partition int32) *Node {
	ctx, cancel := context.WithTimeout(m.t.Context(), 5*time.Second)
	defer cancel()
	found, err := kadm.NewClient(client).Metadata(ctx, topic)
	if err != nil {
		return nil
	}
	return m.node(found.Topics[topic].Partitions[partition].Leader)
}

// Controller returns the active controller, or nil if there currently is none.
func (m *MultiBroker) Controller(client *kgo.Client) *Node {
	ctx, cancel := context.WithTimeout(m.t.Context(), 5*time.Second)
	defer cancel()
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic, topic.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{{}}
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, client)
	if err != nil || kerr.ErrorForCode(resp.ErrorCode) != nil || len(resp.Topics) == 0 {
		return nil
	}
	return m.node(resp.Topics[0].Partitions[0].LeaderID)
}

func (m *MultiBroker) node(id int32) *Node {
	for _, n := range m.Nodes {
		if int32(n.ID) == id {
			return n
		}
	}
	return nil
}
