package broker

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func parse(t *testing.T, properties map[string]string) (settings, error) {
	t.Helper()
	keys, err := Keys()
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := properties["log.dirs"]; !ok {
		properties["log.dirs"] = "data"
	}
	return parseSettings(keys, properties, "")
}

func TestKafkaServerPropertiesAreParsed(t *testing.T) {
	s, err := parse(t, map[string]string{
		"process.roles": "controller,broker", "node.id": "1", "controller.quorum.voters": "1@localhost:9093",
		"listeners": "PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093",
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(s.listeners) != 2 || s.listeners[0].controller || !s.listeners[1].controller {
		t.Errorf("listeners: %+v", s.listeners)
	}
	if s.nodeID != 1 || s.listeners[0].address() != "localhost:9092" || s.group.partitions != 50 {
		t.Errorf("settings: %+v", s)
	}
}

func TestInvalidSettingsAreRejected(t *testing.T) {
	for _, c := range []struct{ key, value, want string }{
		{"log.dirs", "", "config log.dirs: specify the data directory"},
		{"log.dirs", "a,b", "one directory per node"},
		{"node.id", "-1", "must be at least 0"},
		{"process.roles", "broker", "use broker,controller"},
		{"process.roles", "broker,broker", "use broker,controller"},
		{"controller.quorum.voters", "x@h:1", "want id@host:port"},
		{"controller.quorum.bootstrap.servers", "h", "want host:port"},
		{"controller.quorum.voters", "h:1", "want id@host:port"},
		{"listeners", "PLAINTEXT:9092", "want NAME://host:port"},
		{"listeners", "PLAINTEXT://h:99999", "want NAME://host:port"},
		{"listeners", "A://h:1,a://h:2", "listener A is listed twice"},
		{"listeners", "INTERNAL://h:1", "not in listener.security.protocol.map"},
		{"listeners", "SSL://h:1,X://h:2", "not in listener.security.protocol.map"},
		{"listeners", "CONTROLLER://h:1", "no listener for clients"},
		{"listener.security.protocol.map", "X", "want NAME:PROTOCOL"},
		{"advertised.listeners", "OTHER://h:1", "no listener of that name"},
		{"advertised.listeners", "nonsense", "want NAME://host:port"},
		{"authorizer.class.name", "org.example.Authorizer", "the only authorizer is"},
	} {
		_, err := parse(t, map[string]string{c.key: c.value})
		if err == nil || !strings.Contains(err.Error(), c.want) || !strings.Contains(err.Error(), c.key) {
			t.Errorf("%s=%s: error %v, want %q", c.key, c.value, err, c.want)
		}
	}
}

func TestErrorListsEveryInvalidKey(t *testing.T) {
	_, err := parse(t, map[string]string{
		"num.partitions": "many", "no.such.key.anywhere": "1", "broker.rack": "fine", "log.dirs": "a,b", "process.roles": "broker,broker",
		"authorizer.class.name": "A", "controller.quorum.voters": "7@h", "listeners": "x", "advertised.listeners": "y",
	})
	var got []string
	for line := range strings.Lines(err.Error()) {
		name, _, _ := strings.Cut(strings.TrimPrefix(line, "config "), ":")
		got = append(got, name)
	}
	want := []string{
		"authorizer.class.name=A", "no.such.key.anywhere", "num.partitions=many", "process.roles=broker,broker",
		"advertised.listeners=y", "listeners=x", "controller.quorum.voters=7@h", "log.dirs=a,b",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestListenersMayBeNamedAndAdvertised(t *testing.T) {
	s, err := parse(t, map[string]string{
		"listeners": "internal://:0,outside://0.0.0.0:9094", "listener.security.protocol.map": "INTERNAL:PLAINTEXT,OUTSIDE:PLAINTEXT",
		"advertised.listeners": "OUTSIDE://kafka.example:19094",
	})
	if err != nil {
		t.Fatal(err)
	}
	if got := s.listeners[1].advertised; got != (hostPort{"kafka.example", 19094}) {
		t.Errorf("advertised: %+v", got)
	}
	for _, c := range []struct {
		listener  listener
		bound     string
		want      hostPort
		wantError bool
	}{
		{s.listeners[0], "[::]:34567", hostPort{"machine", 34567}, false},
		{s.listeners[1], "0.0.0.0:9094", hostPort{"kafka.example", 19094}, false},
		{listener{host: "127.0.0.1"}, "127.0.0.1:5", hostPort{"127.0.0.1", 5}, false},
		{listener{host: "0.0.0.0"}, "0.0.0.0:5", hostPort{"machine", 5}, false},
		{listener{host: "::"}, "[::]:5", hostPort{"machine", 5}, false},
		{listener{host: "h", advertised: hostPort{host: "other"}}, "127.0.0.1:5", hostPort{"other", 5}, false},
		{listener{host: "h", advertised: hostPort{host: "0.0.0.0", port: 7}}, "127.0.0.1:5", hostPort{"machine", 7}, false},
		{listener{host: "h", advertised: hostPort{port: 7}}, "127.0.0.1:5", hostPort{"h", 7}, false},
		{listener{host: "h"}, "nonsense", hostPort{}, true},
	} {
		got, err := advertise(c.listener, addr(c.bound), "machine")
		if got != c.want || (err != nil) != c.wantError {
			t.Errorf("advertise %+v bound to %s: %s %v", c.listener, c.bound, got, err)
		}
	}
}

type addr string

func (addr) Network() string  { return "tcp" }
func (a addr) String() string { return string(a) }

func TestBrokerIDIsTheOldNodeID(t *testing.T) {
	s, err := parse(t, map[string]string{"broker.id": "7"})
	if err != nil || s.nodeID != 7 {
		t.Errorf("node %d, %v", s.nodeID, err)
	}
}

func TestEveryTopicKeysSynonymIsABrokerKey(t *testing.T) {
	brokers, err := Keys()
	if err != nil {
		t.Fatal(err)
	}
	topics, err := TopicKeys()
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range topics.Keys() {
		for _, synonym := range k.Synonyms {
			if _, ok := brokers.Key(synonym); !ok {
				t.Errorf("%s has the synonym %s, which is not a broker key", k.Name, synonym)
			}
		}
		if k.Doc == "" && k.Ignored == "" {
			t.Errorf("%s has no description", k.Name)
		}
	}
}

func TestMillisDoNotOverflow(t *testing.T) {
	if got := millis(1 << 62); got != 1<<63-1 {
		t.Errorf("millis of a huge number: %d", got)
	}
}

func TestDirIsOnePathAlsoWithCommas(t *testing.T) {
	const dir = "a,b,,a"
	n, err := New(Config{Dir: dir})
	if err != nil || n.settings.dir != dir {
		t.Fatalf("got %v and %v", n, err)
	}
	if n, err = New(Config{Dir: dir, Properties: map[string]string{"log.dirs": "c"}}); err != nil || n.settings.dir != "c" {
		t.Errorf("with log.dirs: got %v and %v", n, err)
	}
}
