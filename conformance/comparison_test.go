package conformance

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/weirstream/weir/internal/testing/testkit"

	"github.com/weirstream/weir/conformance/rig"
)

// kafkaLibs returns the directory with Kafka's jars, or skips the test if there is none.
func kafkaLibs(t *testing.T) string {
	t.Helper()
	libs := os.Getenv("KAFKA_LIBS")
	if libs == "" {
		testkit.SkipMissing(t, "KAFKA_LIBS is not set to a directory of Kafka's jars")
	}
	return libs
}

// writeProperties writes the server.properties of a single node, which Kafka and Weir both accept, and returns its path.
func writeProperties(t *testing.T, listener, addr string, extra ...string) string {
	t.Helper()
	dir, quorum := testkit.Dir(t), rig.FreeAddr(t)
	lines := append([]string{
		"process.roles=broker,controller", "node.id=1", "controller.quorum.voters=1@" + quorum,
		"listeners=" + listener + "://" + addr + ",CONTROLLER://" + quorum, "controller.listener.names=CONTROLLER",
		"log.dirs=" + filepath.Join(dir, "data"), "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1",
		"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1", "transaction.state.log.num.partitions=1",
		"share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.min.isr=1",
		"share.coordinator.state.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0",
	}, extra...)
	properties := filepath.Join(dir, "server.properties")
	if err := os.WriteFile(properties, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return properties
}

// newKafka starts one node of Apache Kafka with a plaintext listener, and returns its address.
func newKafka(t *testing.T, extra ...string) string {
	t.Helper()
	s := newSide("kafka", rig.FreeAddr(t))
	startKafka(t, s, writeProperties(t, "PLAINTEXT", s.addr, extra...))
	return s.addr
}

// startKafka starts one node of Apache Kafka without the features that Weir does not have yet, and waits until it
// responds to s.
func startKafka(t *testing.T, s *side, properties string) {
	t.Helper()
	libs, dir := kafkaLibs(t), filepath.Dir(properties)
	java := func(args ...string) *exec.Cmd {
		cmd := exec.Command("java", append([]string{"-Xmx512m", "-XX:TieredStopAtLevel=1", "-cp", libs + "/*"}, args...)...)
		cmd.Dir = dir
		return cmd
	}
	format := java("kafka.tools.StorageTool", "format", "-t", "AAAAAAAAAAAAAAAAAAAAAQ", "-c", properties, "--feature", "transaction.version=2", "--feature", "eligible.leader.replicas.version=0")
	if out, err := format.CombinedOutput(); err != nil {
		t.Fatalf("format: %v\n%s", err, out)
	}
	cmd := java("kafka.Kafka", properties)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan string, 1)
	go func() {
		var output []string
		for lines := bufio.NewScanner(out); lines.Scan(); {
			output = append(output[max(0, len(output)-20):], lines.Text())
		}
		_ = cmd.Wait()
		exited <- strings.Join(output, "\n")
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGKILL)
		<-exited
	})
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		select {
		case output := <-exited:
			exited <- ""
			t.Fatalf("Kafka exited: %s", output)
		default:
		}
		if s.ready() {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("Kafka is not ready after a minute")
		}
	}
}

// side is a connection to one of the two brokers. It keeps the values from responses that later requests need: topic
// IDs, member IDs and producer IDs.
type side struct {
	name, addr string
	user       string // logs in with SASL PLAIN on each new connection, unless it is ""
	conn       net.Conn
	ids        map[string][16]byte // topic IDs by name
	text       map[string]string
	number     map[string]int64
}

// ready reports whether the broker lists itself in its metadata.
func (s *side) ready() bool {
	defer s.disconnect()
	resp, ok := s.send(&kmsg.MetadataRequest{Version: 9, Topics: []kmsg.MetadataRequestTopic{}}).(*kmsg.MetadataResponse)
	return ok && len(resp.Brokers) == 1
}

// outcome describes what happened instead of a valid response.
type outcome string

const (
	closed     outcome = "the connection was closed"
	noResponse outcome = "no response"
)

// send returns the response, or an outcome if the response is missing or malformed.
func (s *side) send(req kmsg.Request) any {
	if r, ok := req.(raw); ok {
		return s.sendBytes(r.Request, r.bytes, false)
	}
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("diff")).AppendRequest(nil, req, 7)
	p, isProduce := req.(*kmsg.ProduceRequest)
	return s.sendBytes(req, frame, isProduce && p.Acks == 0)
}

func (s *side) sendBytes(req kmsg.Request, frame []byte, oneWay bool) any {
	if s.conn == nil {
		conn, err := net.Dial("tcp", s.addr)
		if err != nil {
			return outcome("no connection")
		}
		s.conn = conn
		if s.user != "" && !s.login() {
			s.disconnect()
			return outcome("the login failed")
		}
	}
	wait := 4 * time.Second
	if oneWay {
		wait = 300 * time.Millisecond
	}
	_ = s.conn.SetDeadline(time.Now().Add(wait))
	if _, err := s.conn.Write(frame); err != nil {
		s.disconnect()
		return closed
	}
	var size [4]byte
	if _, err := io.ReadFull(s.conn, size[:]); err != nil {
		s.disconnect()
		if os.IsTimeout(err) {
			return noResponse
		}
		return closed
	}
	body := make([]byte, binary.BigEndian.Uint32(size[:]))
	if _, err := io.ReadFull(s.conn, body); err != nil {
		s.disconnect()
		return closed
	}
	return decode(req, body)
}

func decode(req kmsg.Request, body []byte) any {
	const correlation = 4
	if len(body) < correlation || binary.BigEndian.Uint32(body) != 7 {
		return outcome(fmt.Sprintf("wrong correlation id in %x", body))
	}
	resp := req.ResponseKind()
	body = body[correlation:]
	if resp.IsFlexible() && resp.Key() != int16(kmsg.ApiVersions) {
		if len(body) == 0 || body[0] != 0 {
			return outcome(fmt.Sprintf("header tags in %x", body))
		}
		body = body[1:]
	}
	if resp.Key() == int16(kmsg.ApiVersions) && len(body) > 1 && body[1] == 35 {
		resp.SetVersion(0)
	}
	if err := resp.ReadFrom(body); err != nil {
		return outcome(fmt.Sprintf("malformed response (%v): %x", err, body))
	}
	if back := resp.AppendTo(nil); len(back) != len(body) {
		return outcome(fmt.Sprintf("response of %d bytes encodes to %d: %x", len(body), len(back), body))
	}
	return resp
}

func (s *side) disconnect() {
	if s.conn != nil {
		_ = s.conn.Close()
		s.conn = nil
	}
}

// raw is a request that is sent as the given bytes instead of its normal encoding.
type raw struct {
	kmsg.Request
	bytes []byte
}

// comparison sends the same requests to both brokers and records how the responses differ.
type comparison struct {
	t           *testing.T
	kafka, weir *side
	ranges      map[int16][2]int16 // Kafka's version ranges for the API keys that Weir supports
	differences []string           // "api vN what: field kafka=... weir=..."
	exchanges   int
	topicCount  int
}

// do sends the request that build returns for each side, compares the responses, and returns them.
func (d *comparison) do(what string, version int16, build func(s *side) kmsg.Request) (kafka, weir any) {
	d.t.Helper()
	k := build(d.kafka)
	w := build(d.weir)
	k.SetVersion(version)
	w.SetVersion(version)
	var ours sync.WaitGroup // concurrently, because groups have timeouts
	ours.Go(func() { weir = d.weir.send(w) })
	kafka = d.kafka.send(k)
	ours.Wait()
	if kafka == noResponse || weir == noResponse {
		d.t.Logf("%s v%d %s: kafka %T, weir %T", kmsg.NameForKey(k.Key()), version, what, kafka, weir)
	}
	d.exchanges++
	a, b := d.kafka.flatten(kafka), d.weir.flatten(weir)
	missing := "\x00"
	for _, path := range slices.Sorted(keysOf(a, b)) {
		if strings.HasPrefix(path, missing) {
			continue // report a missing element once, not once for each of its fields
		}
		av, aok := a[path]
		bv, bok := b[path]
		if !aok {
			av = "absent"
		}
		if !bok {
			bv = "absent"
		}
		if av != bv {
			if strings.HasSuffix(path, "]") && aok != bok {
				missing = path + "."
			}
			d.differences = append(d.differences, fmt.Sprintf("%s v%d %s: %s kafka=%s weir=%s", kmsg.NameForKey(k.Key()), version, what, path, av, bv))
		}
	}
	return kafka, weir
}

// each runs f for every version of the key.
func (d *comparison) each(key kmsg.Key, f func(v int16)) {
	d.t.Helper()
	r, ok := d.ranges[int16(key)]
	if !ok {
		d.t.Errorf("%s is not supported by both", key.Name())
		return
	}
	for v := r[0]; v <= r[1]; v++ {
		f(v)
	}
}

// last is the highest version of a key.
func (d *comparison) last(key kmsg.Key) int16 { return d.ranges[int16(key)][1] }

// clip returns the supported version of an API that is nearest to v.
func (d *comparison) clip(key kmsg.Key, v int16) int16 {
	r := d.ranges[int16(key)]
	return max(r[0], min(v, r[1]))
}

// both calls f for each side with that side's response.
func both[R kmsg.Response](d *comparison, kafka, weir any, f func(s *side, r R)) {
	if r, ok := kafka.(R); ok {
		f(d.kafka, r)
	}
	if r, ok := weir.(R); ok {
		f(d.weir, r)
	}
}

// topic creates a topic on both sides and waits until both serve it.
func (d *comparison) topic(name string, partitions int32, configs ...string) {
	d.t.Helper()
	if !slices.Contains(configs, "retention.ms") { // the records have old timestamps and must not expire
		configs = append(configs, "retention.ms", "-1")
	}
	for _, s := range []*side{d.kafka, d.weir} {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Version, req.TimeoutMillis = 7, 10_000
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, 1
		for i := 0; i < len(configs); i += 2 {
			c := kmsg.NewCreateTopicsRequestTopicConfig()
			c.Name, c.Value = configs[i], &configs[i+1]
			topic.Configs = append(topic.Configs, c)
		}
		req.Topics = append(req.Topics, topic)
		resp, ok := s.send(req).(*kmsg.CreateTopicsResponse)
		if !ok || resp.Topics[0].ErrorCode != 0 {
			d.t.Fatalf("%s: create %s: %+v", s.name, name, resp)
		}
		s.ids[name] = resp.Topics[0].TopicID
		d.await(s, name, partitions)
	}
}

// await waits until all partitions of a topic have a leader. Kafka responds to CreateTopics before they do.
func (d *comparison) await(s *side, name string, partitions int32) {
	d.t.Helper()
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(5 * time.Millisecond) {
		req := kmsg.NewPtrListOffsetsRequest()
		req.Version, req.ReplicaID = 5, -1
		topic := kmsg.NewListOffsetsRequestTopic()
		topic.Topic = name
		for p := range partitions {
			part := kmsg.NewListOffsetsRequestTopicPartition()
			part.Partition, part.Timestamp = p, -1
			topic.Partitions = append(topic.Partitions, part)
		}
		req.Topics = append(req.Topics, topic)
		if resp, ok := s.send(req).(*kmsg.ListOffsetsResponse); ok {
			if !slices.ContainsFunc(resp.Topics[0].Partitions, func(p kmsg.ListOffsetsResponseTopicPartition) bool { return p.ErrorCode != 0 }) {
				return
			}
		}
		if time.Now().After(deadline) {
			d.t.Fatalf("%s does not serve %s after ten seconds", s.name, name)
		}
	}
}

// flatten returns the fields of a response by path, and masks those that always differ between brokers.
func (s *side) flatten(response any) map[string]string {
	f := fields{into: map[string]string{}, topics: map[[16]byte]string{}}
	for name, id := range s.ids {
		f.topics[id] = name
	}
	if o, ok := response.(outcome); ok {
		f.into["outcome"] = string(o)
		return f.into
	}
	f.walk("", "", reflect.ValueOf(response).Elem())
	return f.into
}

// fields collects the fields of a response by path. topics maps topic IDs to names.
type fields struct {
	into   map[string]string
	topics map[[16]byte]string
}

func (f fields) walk(path, field string, v reflect.Value) {
	if id, ok := reflect.TypeAssert[[16]byte](v); ok {
		f.into[path] = fmt.Sprintf("%q", f.topics[id])
		if f.topics[id] == "" && id != [16]byte{} {
			f.into[path] = "set"
		}
		return
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			part := v.Type().Field(i)
			if part.Name == "Version" && path == "" || part.Name == "UnknownTags" || !part.IsExported() {
				continue
			}
			f.walk(path+"."+part.Name, part.Name, v.Field(i))
		}
	case reflect.Pointer:
		if v.IsNil() {
			f.into[path] = "null"
			if strings.HasSuffix(field, "ErrorMessage") {
				f.into[path] = "zero"
			}
			return
		}
		f.walk(path, field, v.Elem())
	case reflect.Slice:
		if v.Type().Elem().Kind() == reflect.Uint8 {
			f.into[path] = fmt.Sprintf("%d:%x", v.Len(), maskedBatches(field, v.Bytes()))
			if v.IsNil() {
				f.into[path] = "null"
			}
			return
		}
		f.list(path, field, v)
	default:
		f.into[path] = masked(field, v)
	}
}

// list keys the elements of an array by their identifying fields, so that the order of the elements is not compared.
func (f fields) list(path, field string, v reflect.Value) {
	f.into[path+"[]"] = fmt.Sprint(v.Len())
	if v.IsNil() {
		f.into[path+"[]"] = "null"
	}
	if strings.HasPrefix(field, "SubscribedTopic") { // a set
		slices.Sort(v.Interface().([]string))
	}
	uses := map[string]int{}
	for i := range v.Len() {
		name, ok := f.identity(v.Index(i))
		if !ok {
			name = fmt.Sprint(i)
		}
		uses[name]++
		if n := uses[name]; n > 1 {
			name = fmt.Sprintf("%s#%d", name, n)
		}
		if v.Index(i).Kind() == reflect.Struct {
			f.into[path+"["+name+"]"] = "there"
		}
		f.walk(path+"["+name+"]", field, v.Index(i))
	}
}

func (f fields) identity(v reflect.Value) (string, bool) {
	if v.Kind() != reflect.Struct {
		return "", false
	}
	if p, ok := reflect.TypeAssert[kmsg.DescribeProducersResponseTopicPartitionActiveProducer](v); ok {
		// Producer IDs differ between brokers, so they cannot identify the element.
		return fmt.Sprintf("epoch %d, sequence %d", p.ProducerEpoch, p.LastSequence), true
	}
	if name, ok := securityIdentity(v); ok {
		return name, true
	}
	if v.FieldByName("MemberEpoch").IsValid() { // in consumer groups and share groups, the client chooses the member ID
		return masked("MemberID", v.FieldByName("MemberID")), true
	}
	var parts []string
	for _, name := range []string{"TransactionalID", "TopicID", "Topic", "Name", "Group", "GroupID", "Key", "ApiKey", "ConfigName", "ResourceType", "ResourceName", "InstanceID", "Partition"} {
		part := v.FieldByName(name)
		if !part.IsValid() {
			continue
		}
		if id, ok := reflect.TypeAssert[[16]byte](part); ok {
			if topic := reflect.Indirect(v.FieldByName("Topic")); f.topics[id] != "" && (!topic.IsValid() || topic.IsZero()) {
				parts = append(parts, "id of "+f.topics[id])
			}
			continue
		}
		if part.Kind() == reflect.Pointer {
			if part.IsNil() {
				continue
			}
			part = part.Elem()
		}
		parts = append(parts, fmt.Sprint(part.Interface()))
	}
	return strings.Join(parts, "/"), len(parts) > 0
}

var uuid = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}|-[A-Za-z0-9_-]{22}$`)

// masked formats a value, or returns "set" for a field that always differs between brokers.
func masked(field string, v reflect.Value) string {
	switch field {
	case "ClusterID", "Host", "ErrorMessage", "AcknowledgeErrorMessage", "ErrMsg", "Dir", "Port", "ProducerID", "SessionID", "TotalBytes", "UsableBytes", "Documentation", "FinalizedFeaturesEpoch", "StartTimestamp", "LastTimestamp":
		switch {
		case v.IsZero() && field != "ProducerID":
			return "zero"
		case v.CanInt() && v.Int() < 0:
			return "negative"
		case field == "ProducerID":
			return "set"
		default:
			return "set"
		}
	}
	if field == "LogAppendTime" && v.Int() > sentAt+1_000_000 {
		return "now"
	}
	if v.Kind() == reflect.String {
		return uuid.ReplaceAllString(fmt.Sprintf("%q", v.String()), "UUID")
	}
	return fmt.Sprint(v.Interface())
}

// maskedBatches returns a copy of batches with the broker-specific fields cleared: the IDs of transactional producers,
// the timestamps of markers, and therefore the checksums.
func maskedBatches(field string, batches []byte) []byte {
	const crc, attributes, timestamps, producer, epoch, header = 17, 21, 27, 43, 51, 61
	const transactional, control = 1 << 4, 1 << 5
	if field != "RecordBatches" && field != "Records" {
		return batches
	}
	out := slices.Clone(batches)
	for at := 0; len(out)-at >= header; at += 12 + int(binary.BigEndian.Uint32(out[at+8:])) {
		b := out[at:]
		if b[attributes+1]&transactional != 0 {
			clear(b[crc:attributes])
			clear(b[producer:epoch])
		}
		if b[attributes+1]&control != 0 {
			clear(b[timestamps:producer])
		}
	}
	return out
}

func keysOf(a, b map[string]string) func(func(string) bool) {
	all := map[string]bool{}
	for k := range a {
		all[k] = true
	}
	for k := range b {
		all[k] = true
	}
	return func(yield func(string) bool) {
		for k := range all {
			if !yield(k) {
				return
			}
		}
	}
}
