package dlqheaders

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

func number(n int64, bits int) string {
	if bits == 32 {
		return string(binary.BigEndian.AppendUint32(nil, uint32(n)))
	}
	return string(binary.BigEndian.AppendUint64(nil, uint64(n)))
}

func headers(pairs ...string) []Header {
	var h []Header
	for i := 0; i < len(pairs); i += 2 {
		h = append(h, Header{pairs[i], []byte(pairs[i+1])})
	}
	return h
}

// TestDialects reads one failure as each system writes it.
func TestDialects(t *testing.T) {
	origin := Origin{Topic: "orders", Partition: 3, Offset: 42, Timestamp: -1}
	full := origin
	full.Timestamp, full.TimestampType = 1_700_000_000_000, "CreateTime"
	failed := Error{Class: "java.lang.ArithmeticException", Message: "/ by zero", Stack: "at A.b(A.java:1)"}
	for _, test := range []struct {
		dialect Dialect
		headers []Header
		want    DeadLetter
	}{
		{Weir, headers(
			"dlq.id", "018bcfe5-6800-7000-8000-000000000000",
			"dlq.origin.topic", "orders", "dlq.origin.partition", "3", "dlq.origin.offset", "42",
			"dlq.origin.timestamp", "1700000000000", "dlq.origin.timestamp.type", "CreateTime",
			"dlq.component", "billing", "dlq.task", "0_3", "dlq.stage", "process", "dlq.operator", "divide",
			"dlq.error.class", failed.Class, "dlq.error.message", failed.Message, "dlq.error.stack", failed.Stack, "dlq.error.code", "10",
			"dlq.error.fingerprint", "0123456789abcdef", "dlq.attempts", "4",
			"dlq.first.failed.at", "1700000000001", "dlq.last.failed.at", "1700000000009",
			"dlq.schema.id", "7", "dlq.replays", "1", "dlq.replayed.from", "018bcfe5-6800-7000-8000-00000000000f",
		), DeadLetter{
			ID: "018bcfe5-6800-7000-8000-000000000000", Origin: full, Component: "billing", Task: "0_3", Stage: "process", Operator: "divide",
			Error:       Error{Class: failed.Class, Message: failed.Message, Stack: failed.Stack, Code: 10},
			Fingerprint: "0123456789abcdef", SchemaID: "7", Attempts: 4, FirstFailedAt: 1_700_000_000_001, LastFailedAt: 1_700_000_000_009,
			Replays: 1, ReplayedFrom: "018bcfe5-6800-7000-8000-00000000000f",
		}},
		{Streams, headers(
			"__streams.errors.exception", failed.Class, "__streams.errors.stacktrace", failed.Stack, "__streams.errors.message", failed.Message,
			"__streams.errors.topic", "orders", "__streams.errors.partition", "3", "__streams.errors.offset", "42",
		), DeadLetter{Origin: origin, Error: failed}},
		{Connect, headers(
			"__connect.errors.topic", "orders", "__connect.errors.partition", "3", "__connect.errors.offset", "42",
			"__connect.errors.connector.name", "sink", "__connect.errors.task.id", "1", "__connect.errors.stage", "VALUE_CONVERTER",
			"__connect.errors.class.name", "JsonConverter", "__connect.errors.exception.class.name", failed.Class,
			"__connect.errors.exception.message", failed.Message, "__connect.errors.exception.stacktrace", failed.Stack,
		), DeadLetter{Origin: origin, Component: "sink", Task: "1", Stage: "VALUE_CONVERTER", Operator: "JsonConverter", Error: failed}},
		{Share, headers(
			"__dlq.errors.topic", "orders", "__dlq.errors.partition", "3", "__dlq.errors.offset", "42",
			"__dlq.errors.group", "workers", "__dlq.errors.delivery.count", "5", "__dlq.errors.message", failed.Message,
		), DeadLetter{Origin: origin, Component: "workers", Attempts: 5, Error: Error{Message: failed.Message}}},
		{Spring, headers(
			"kafka_dlt-original-topic", "orders", "kafka_dlt-original-partition", number(3, 32), "kafka_dlt-original-offset", number(42, 64),
			"kafka_dlt-original-timestamp", number(1_700_000_000_000, 64), "kafka_dlt-original-timestamp-type", "CreateTime",
			"kafka_dlt-original-consumer-group", "workers", "kafka_dlt-exception-fqcn", "ListenerExecutionFailedException",
			"kafka_dlt-exception-cause-fqcn", failed.Class, "kafka_dlt-exception-message", failed.Message,
			"kafka_dlt-exception-stacktrace", failed.Stack, "retry_topic-attempts", number(2, 32),
		), DeadLetter{Origin: full, Component: "workers", Attempts: 2, Error: failed}},
		{Spring, headers(
			"kafka_dlt-original-topic", "orders", "kafka_dlt-original-partition", number(3, 32), "kafka_dlt-original-offset", number(42, 64),
			"kafka_dlt-key-exception-fqcn", failed.Class, "kafka_dlt-key-exception-message", failed.Message, "kafka_dlt-key-exception-stacktrace", failed.Stack,
		), DeadLetter{Origin: origin, Error: failed}},
	} {
		t.Run(test.dialect.String(), func(t *testing.T) {
			own := headers("trace", "1", "trace", "2")
			l, d, ok := Read(append(own, test.headers...))
			if !ok || d != test.dialect {
				t.Fatalf("got dialect %s, %v", d, ok)
			}
			if diff := cmp.Diff(test.want, l); diff != "" {
				t.Error(diff)
			}
			if diff := cmp.Diff(own, Original(append(own, test.headers...))); diff != "" {
				t.Errorf("the record's own headers: %s", diff)
			}
			if test.dialect == Weir || len(test.headers) != len(headerSpecs(test.dialect)) {
				return
			}
			written := l.appendAs(nil, test.dialect)
			if diff := cmp.Diff(test.headers, written); diff != "" {
				t.Errorf("written: %s", diff)
			}
		})
	}
	if Dialect(9).String() != "dialect(9)" || headerSpecs(9) != nil {
		t.Error("an unknown dialect has a name")
	}
}

// dialectOf must recognize every header in the specs.
func TestDialectOfKnowsEveryHeader(t *testing.T) {
	for d := Weir; d <= Watermill; d++ {
		for _, c := range headerSpecs(d) {
			if got, ok := dialectOf(c.name); !ok || got != d && !ambiguous(c.name) {
				t.Errorf("%s has dialect %s, %v; want %s", c.name, got, ok, d)
			}
		}
	}
}

func TestReadWithoutDeadLetterHeaders(t *testing.T) {
	for _, h := range [][]Header{nil, headers("a", "b", "dlq", "x", "dlq.unknown", "y")} {
		l, _, ok := Read(h)
		if ok || l != (DeadLetter{Origin: UnknownOrigin()}) {
			t.Errorf("read %+v", l)
		}
	}
	want := headers("a", "b", "dlq.replays", "1", "dlq.replayed.from", "dlq.x/0/7")
	if diff := cmp.Diff(want, Replay(headers("a", "b"), "dlq.x/0/7", true)); diff != "" { // a dead letter without known headers
		t.Error(diff)
	}
}

func TestBadNumbersAreAbsent(t *testing.T) {
	for _, h := range [][]Header{
		headers("dlq.origin.topic", "t", "dlq.origin.partition", "x", "dlq.origin.offset", "", "dlq.attempts", "99999999999"),
		headers("kafka_dlt-original-topic", "t", "kafka_dlt-original-partition", "3", "kafka_dlt-original-offset", number(3, 32)),
		{{Key: "__connect.errors.topic", Value: []byte("t")}, {Key: "__connect.errors.partition"}, {Key: "__connect.errors.exception.message"}},
	} {
		l, _, ok := Read(h)
		want := DeadLetter{Origin: UnknownOrigin()}
		want.Origin.Topic = "t"
		if !ok || l != want {
			t.Errorf("read %+v", l)
		}
	}
}

// If a record fails in two systems, Read returns the later failure, whose headers come last.
func TestLastFailureWins(t *testing.T) {
	first := headers("__connect.errors.topic", "a", "__connect.errors.offset", "1")
	local := DeadLetter{Origin: Origin{Topic: "b", Partition: 0, Offset: 2, Timestamp: 3}}
	both := local.Append(first, Streams)
	if l, d, _ := Read(both); d != Weir || l.Origin.Topic != "b" {
		t.Errorf("read %s, %s", d, l.Origin.Topic)
	}
	again := append(both, headers("__connect.errors.topic", "c", "__connect.errors.offset", "4")...)
	if l, d, _ := Read(again); d != Connect || l.Origin.Topic != "c" || l.Origin.Offset != 4 {
		t.Errorf("read %s, %+v", d, l.Origin)
	}
}

func deadLetters() *rapid.Generator[DeadLetter] {
	return rapid.Custom(func(t *rapid.T) DeadLetter {
		text := rapid.StringN(0, 20, 60)
		n32 := rapid.Int32Min(0)
		n64 := rapid.Int64Min(0)
		return DeadLetter{
			ID: text.Draw(t, "id"), Component: text.Draw(t, "component"), Task: text.Draw(t, "task"),
			Stage: text.Draw(t, "stage"), Operator: text.Draw(t, "operator"), Group: text.Draw(t, "group"),
			Origin: Origin{
				Topic: text.Draw(t, "topic"), Partition: rapid.Int32Min(-1).Draw(t, "partition"), Offset: rapid.Int64Min(-1).Draw(t, "offset"),
				Timestamp: rapid.Int64().Draw(t, "timestamp"), TimestampType: text.Draw(t, "type"),
			},
			Error: Error{
				Class: text.Draw(t, "class"), Message: text.Draw(t, "message"), Stack: text.Draw(t, "stack"), Code: rapid.Int32().Draw(t, "code"),
			},
			Fingerprint: text.Draw(t, "fingerprint"), SchemaID: text.Draw(t, "schema"), Attempts: n32.Draw(t, "attempts"),
			FirstFailedAt: n64.Draw(t, "first"), LastFailedAt: n64.Draw(t, "last"),
			Replays: n32.Draw(t, "replays"), ReplayedFrom: text.Draw(t, "from"),
		}
	})
}

// Any dead letter appended to any headers is read back unchanged, and the original headers are preserved.
func TestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := deadLetters().Draw(t, "letter")
		l.ID = "x" + l.ID // an empty DeadLetter writes no headers
		l.Error.Message, l.Error.Stack = strings.ToValidUTF8(l.Error.Message, "?"), strings.ToValidUTF8(l.Error.Stack, "?")
		var own []Header
		for range rapid.IntRange(0, 4).Draw(t, "headers") {
			own = append(own, Header{rapid.String().Draw(t, "name"), rapid.SliceOf(rapid.Byte()).Draw(t, "value")})
		}
		kept := append([]Header(nil), own...)
		extra := rapid.SampledFrom([]Dialect{Weir, Streams, Connect, Share, Spring}).Draw(t, "also")
		all := l.Append(own, extra)
		got, d, ok := Read(all)
		if !ok || d != Weir || got != l {
			t.Fatalf("%s, %v: %s", d, ok, cmp.Diff(l, got))
		}
		if diff := cmp.Diff(kept, Original(all)); diff != "" {
			t.Fatal(diff)
		}
	})
}

func TestMessageAndStackAreTruncated(t *testing.T) {
	l := DeadLetter{ID: "x", Error: Error{Message: strings.Repeat("é", MaxMessage), Stack: "\xff" + strings.Repeat("s", 2*MaxStack)}}
	size := 0
	for _, h := range l.Append(nil, Streams) {
		size += len(h.Key) + len(h.Value)
	}
	got, _, _ := Read(l.Append(nil, Streams))
	if n := len(got.Error.Message); n > MaxMessage || n < MaxMessage-4 || !utf8.ValidString(got.Error.Message) || !strings.HasSuffix(got.Error.Message, ellipsis) {
		t.Errorf("message of %d bytes", n)
	}
	if n := len(got.Error.Stack); n != MaxStack || !strings.HasPrefix(got.Error.Stack, "\uFFFDs") {
		t.Errorf("stack of %d bytes", n)
	}
	if size > 2*(MaxMessage+MaxStack)+400 {
		t.Errorf("headers of %d bytes", size)
	}
}

func TestReplaysAreExhausted(t *testing.T) {
	own := headers("trace", "1")
	record := own
	for i := range int32(MaxReplays) + 1 {
		l := DeadLetter{ID: NewID(int64(i), [10]byte{}), Origin: Origin{Topic: "in", Partition: 1, Offset: 2, Timestamp: 3}, Attempts: 4, Error: Error{Message: "boom"}}
		l.Lineage(record)
		if l.Replays != i || l.Looping() != (i == MaxReplays) {
			t.Fatalf("dead letter %d has %d replays, exhausted: %v", i, l.Replays, l.Looping())
		}
		letter := l.Append(record, Streams)
		lineage := headers("dlq.replays", fmt.Sprint(i+1), "dlq.replayed.from", l.ID)
		record = Replay(letter, "", false)
		if diff := cmp.Diff(append(own, lineage...), record); diff != "" {
			t.Fatal(diff)
		}
		origin := headers("dlq.origin.topic", "in", "dlq.origin.partition", "1", "dlq.origin.offset", "2", "dlq.origin.timestamp", "3")
		if diff := cmp.Diff(slices.Concat(own, origin, lineage), Replay(letter, "", true)); diff != "" {
			t.Fatal(diff)
		}
	}
}

// A record that fails in a retry topic keeps its first origin. For any other topic, the origin is that topic.
func TestOriginOfRetries(t *testing.T) {
	first := DeadLetter{ID: "1", Origin: Origin{Topic: "in", Partition: 1, Offset: 2, Timestamp: 3}, Group: "billing"}
	record := Replay(first.Append(headers("a", "b"), Weir), "", true)
	for topic, want := range map[string]string{RetryTopic("billing"): "in", "other": "other"} {
		again := DeadLetter{ID: "2", Origin: Origin{Topic: topic, Partition: 0, Offset: 9, Timestamp: 9}}
		again.Lineage(record)
		if again.Origin.Topic != want || again.Replays != 1 || again.ReplayedFrom != "1" {
			t.Errorf("read from %s: %+v", topic, again)
		}
	}
}

// If a consumer of dead letters fails, the new dead letter inherits no fields from the first, so it is not replayed
// to the first one's group.
func TestDeadLetterOfDeadLetter(t *testing.T) {
	first := DeadLetter{ID: "1", Origin: UnknownOrigin(), Group: "billing", Attempts: 4}
	second := DeadLetter{ID: "2", Origin: UnknownOrigin(), Component: "archive"}
	if got, _, _ := Read(second.Append(first.Append(nil, Weir), Weir)); got != second {
		t.Errorf("read %+v", got)
	}
}

// An edited dead letter describes the same failure, and keeps the headers of its dialect.
func TestEdit(t *testing.T) {
	first := DeadLetter{Origin: Origin{Topic: "in", Partition: 1, Offset: 2, Timestamp: -1}, Error: Error{Class: "x", Message: "y"}}
	letter := first.appendAs(headers("a", "b"), Connect)
	letter = append(letter, headers("dlq.unknown", "kept")...)
	edited := Edit(letter, headers("a", "c"), 7, [10]byte{})
	got, _, _ := Read(edited)
	want := first
	want.ID, want.Fingerprint = NewID(7, [10]byte{}), Fingerprint(first.Error)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if diff := cmp.Diff(headers("a", "c"), Original(edited)); diff != "" {
		t.Error(diff)
	}
	if got.Append(nil, Connect)[0].Key != "__connect.errors.topic" || edited[1].Key != "__connect.errors.topic" {
		t.Errorf("the Connect headers are missing: %v", edited)
	}
}

func TestTopicNames(t *testing.T) {
	for name, want := range map[string]bool{
		Topic("billing"): true, "orders.DLT": true, "orders-dlt": true, "dlq-service.orders": false, "dlq": true, "connect-dlq": true, "my_dlq": true, "dead-letters": true,
		"payments.DeadLetterQueue": true, RetryTopic("dlq.x"): false, "orders": false, "__dlq.state": false, "dltx": false,
	} {
		if IsTopic(name) != want {
			t.Errorf("%s: %v", name, !want)
		}
	}
}

func TestIDsSortByTime(t *testing.T) {
	// The example of RFC 9562, appendix A.6.
	if id := NewID(0x017f22e279b0, [10]byte{0x0c, 0xc3, 0x18, 0xc4, 0xdc, 0x0c, 0x0c, 0x07, 0x39, 0x8f}); id != "017f22e2-79b0-7cc3-98c4-dc0c0c07398f" {
		t.Error(id)
	}
	if a, b := NewID(1, [10]byte{0xff}), NewID(2, [10]byte{}); a >= b {
		t.Errorf("%s is not before %s", a, b)
	}
}

type typed struct{ error }

func TestClassIsRootCauseType(t *testing.T) {
	syntax := json.Unmarshal([]byte("{"), &struct{}{})
	for _, test := range []struct {
		err  error
		want string
	}{
		{nil, ""},
		{errors.New("x"), "*errors.errorString"},
		{fmt.Errorf("value: %w", fmt.Errorf("json: %w", syntax)), "*json.SyntaxError"},
		{fmt.Errorf("a: %w", typed{errors.New("x")}), "dlqheaders.typed"},
		{fmt.Errorf("%w: %w", errors.New("bad input"), syntax), "*json.SyntaxError"},
		{errors.Join(syntax, errors.New("x")), "*errors.joinError"},
	} {
		if got := Class(test.err); got != test.want {
			t.Errorf("%v is a %s, want %s", test.err, got, test.want)
		}
	}
}

func stackOfPanic() (stack string) {
	defer func() {
		_ = recover()
		stack = string(debug.Stack())
	}()
	var frames []string
	return frames[len(frames)]
}

func TestFingerprints(t *testing.T) {
	base := Error{Class: "c", Message: `can't read "a" at offset 17 of 0xBEEF`, Stack: "goroutine 7 [running]:\nmain.f(0x1)\n\t/f.go:1 +0x2\n"}
	same := base
	same.Message, same.Stack = `can't read "b c" at offset 3 of 0xABCD`, "goroutine 8 [running]:\nmain.f(0x9)\n\t/f.go:1 +0x2\n"
	if Fingerprint(base) != Fingerprint(same) || len(Fingerprint(base)) != 16 {
		t.Errorf("%s and %s", Fingerprint(base), Fingerprint(same))
	}
	for name, change := range map[string]func(*Error){
		"class":   func(e *Error) { e.Class = "d" },
		"message": func(e *Error) { e.Message = "cannot write" },
		"frame":   func(e *Error) { e.Stack = "goroutine 7 [running]:\nmain.g(0x1)\n" },
	} {
		other := base
		change(&other)
		if Fingerprint(other) == Fingerprint(base) {
			t.Errorf("another %s has the same fingerprint", name)
		}
	}
	if got := normalize("it's 'so' `odd` \"open"); got != `it's "" "" "open` {
		t.Errorf("normal form %s", got)
	}
	for want, stack := range map[string]string{
		"github.com/weirstream/weir/internal/redelivery/dlqheaders.stackOfPanic": stackOfPanic(),
		"A.b":    "java.lang.X: boom\n\tat A.b(A.java:1)\n\tat C.d(C.java:2)\n",
		"main.f": base.Stack,
		"":       "goroutine 7 [running]:\n",
	} {
		if got := topFrame(stack); got != want {
			t.Errorf("top frame %q, want %q", got, want)
		}
	}
}

// FuzzRead checks that Read accepts any input, and that its result survives a round trip.
func FuzzRead(f *testing.F) {
	f.Add("dlq.origin.offset", []byte("12"), "trace", []byte{0})
	f.Add("kafka_dlt-original-partition", []byte{0, 0, 0, 1}, "kafka_dlt-exception-fqcn", []byte("x"))
	f.Add("__connect.errors.exception.message", []byte(nil), "__dlq.errors.delivery.count", []byte("-1"))
	f.Fuzz(func(t *testing.T, k1 string, v1 []byte, k2 string, v2 []byte) {
		in := []Header{{k1, v1}, {k2, v2}}
		l, d, ok := Read(in)
		if ok != (len(Original(in)) < len(in)) {
			t.Fatalf("is a dead letter: %v, but original headers are %v", ok, Original(in))
		}
		if !ok {
			return
		}
		l.Error.Message, l.Error.Stack = Truncate(l.Error.Message, MaxMessage), Truncate(l.Error.Stack, MaxStack)
		out := l.Append(nil, d)
		if again, _, _ := Read(out); len(out) > 0 && again != l {
			t.Fatal(cmp.Diff(l, again))
		}
		if again, _, _ := Read(Replay(in, "x", true)); again.Replays != l.Replays+1 || again.Origin != l.Origin {
			t.Fatalf("replayed as %+v", again)
		}
		Fingerprint(Error{Message: string(v1), Stack: string(v2)})
	})
}
