package httpsource

import (
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/schema/connectjson"
)

func nested(depth int) string {
	return `{"a":` + strings.Repeat("[", depth-1) + strings.Repeat("]", depth-1) + "}"
}

func TestEventsArriveUnchanged(t *testing.T) {
	const odd = `{ "z":1.10, "a":123456789012345678901234567890, "e":1E400, "s":"é\u00e9🥊\n\/" }`
	for body, want := range map[string]string{
		odd:                               odd,
		"[" + odd + " ,\n{}]":             odd + " {}",
		"{\"a\":1}\r\n\r\n{\"a\":[{}]}\n": `{"a":1} {"a":[{}]}`,
		`{"a":1,"a":2}`:                   `{"a":1,"a":2}`,
		`{"cut":"\ud83d"}`:                `{"cut":"\ud83d"}`,
		"\ufeff{}":                        "{}",
		"[]":                              "",
		"[" + nested(maxDepth) + "]":      nested(maxDepth),
	} {
		simulate(t, "", func(_ *testing.T, r *rig) {
			r.post(body, "Content-Type", "text/plain;charset=UTF-8").want(200, "")
			r.wantValues(want)
		})
	}
}

func TestABadRequestStoresNothing(t *testing.T) {
	simulate(t, "time.field=at", func(t *testing.T, r *rig) {
		for _, c := range []struct {
			body   string
			status int
			cause  string
		}{
			{" \n", 400, "empty"},
			{`{} {"a":}`, 400, "not valid JSON at byte 8"},
			{`[{},{}`, 400, "not valid JSON"},
			{`{"a":1`, 400, "not valid JSON"},
			{`{}]`, 400, "not valid JSON"},
			{`a=1`, 400, "not valid JSON"},
			{"{\"a\":\"\xff\"}", 400, "UTF-8"},
			{`[{},1]`, 400, "event 2 is not a JSON object"},
			{`[[{}]]`, 400, "event 1 is not a JSON object"},
			{`{}` + nested(maxDepth+1), 400, "event 2 is nested more than 64"},
			{strings.Repeat(`{}`, maxEvents+1), 413, "more than 10000 events"},
			{`{} {"at":"noon"}`, 422, "event 2: the field at"},
			{`{"at":0}`, 422, "after 1973"},
			{`{"at":20270110015416}`, 422, "the field at must be a time after 1973 and before 2262"},
			{`{"at":"9999-01-01T00:00:00Z"}`, 422, "before 2262"},
			{`{"at":"NaN"}`, 422, "after 1973"},
			{`{"at":"170000000e0_1"}`, 422, "after 1973"},
			{`{"at":-1}`, 422, "after 1973"},
			{`{"at":1e300}`, 422, "after 1973"},
			{`{"at":"0001-01-01T00:00:00Z"}`, 422, "after 1973"},
		} {
			r.post(c.body).want(c.status, c.cause)
		}
		r.post(`{}`, "Content-Encoding", "br").want(415, "br")
		r.post(`{}`, "Content-Encoding", "br").want(415, "uncompressed")
		r.send(http.MethodPost, "/other", nil).want(404, "/other")
		r.send(http.MethodPost, "/other", nil).want(404, "http.path")
		r.send(http.MethodGet, "/", nil).want(405, "POST")
		if r.post(`{"ok":1}`); strings.Count(r.log.String(), "a request has failed") != 1 {
			t.Errorf("want one line about failures in:\n%s", &r.log)
		}
		r.wantValues(`{"ok":1}`)
	})
}

func TestTheSizeOfABodyIsLimited(t *testing.T) {
	simulate(t, "http.max.body.bytes=8192", func(_ *testing.T, r *rig) {
		for _, chunked := range []bool{false, true} {
			send := func(size int) *call {
				var body io.Reader = strings.NewReader(strings.Repeat(" ", size-2) + "[]")
				if chunked {
					body = io.MultiReader(body)
				}
				return r.send(http.MethodPost, "/", body)
			}
			send(firstBodyBytes).want(200, "")
			send(8192).want(200, "")
			send(8193).want(413, "larger than 8192 bytes")
		}
	})
}

func TestACompressedBodyIsLimitedOnceInflated(t *testing.T) {
	compress := func(text string) string {
		var b strings.Builder
		w := gzip.NewWriter(&b)
		must(io.WriteString(w, text))
		w.Close()
		return b.String()
	}
	simulate(t, "http.max.body.bytes=8192", func(_ *testing.T, r *rig) {
		post := func(body string) *call { return r.post(body, "Content-Encoding", "GZIP", keyHeader, "k") }
		body := strings.Repeat(" ", 8190) + "{}"
		whole := compress(body)
		post(compress(body+" ")).want(413, "larger than 8192 bytes")
		for _, damaged := range []string{"", body, whole[:len(whole)-1], whole[:len(whole)-8] + "12345678", strings.Repeat(compress(""), 2000) + whole} {
			post(damaged).want(400, "")
		}
		for padding := range len(compress("")) { // with one of them, the limit of the compressed bytes falls between two members
			var first strings.Builder
			w := gzip.NewWriter(&first)
			w.Name = strings.Repeat("x", padding+1)
			must(io.WriteString(w, "{}"))
			w.Close()
			r.post(first.String()+strings.Repeat(compress(""), 2000)+compress("{}"), "Content-Encoding", "gzip").want(400, "")
		}
		post(whole).want(200, once)
		post(compress(body[:9])+compress(body[9:])).want(200, again)
		r.post(body, keyHeader, "k").want(200, again)
		r.wantValues(`{}`)
	})
}

func TestTheRecord(t *testing.T) {
	simulate(t, "key.field=user.id time.field=at http.headers=User-Agent,X-Absent,host", func(t *testing.T, r *rig) {
		now := time.Now().UnixMilli()
		r.post(`{"id":0,"user":{"x":{"id":1},"id":"\u00e9"},"at":1700000000.123}
			{"user":{"id":12345678901234567890.0},"at":"2026-01-31T10:00:00.5+01:00"}
			{"user":{"id":null},"at":null}  {"user":"id","topic":"other"}  {"user":{}}`, "User-Agent", "test").want(200, `{"events":5}`)
		for i, want := range []string{"é 1700000000123", "12345678901234567890.0 1769850000500", fmt.Sprint("<nil> ", now), fmt.Sprint("<nil> ", now), fmt.Sprint("<nil> ", now)} {
			record := r.stored[i]
			got := fmt.Sprintf("%s %v %d", record.Topic, record.Key.Data, record.Time.UnixMilli())
			for _, h := range record.Headers {
				got += fmt.Sprintf(" %s=%v", h.Name, h.Value.Data)
			}
			if want = fmt.Sprintf("events %s http.received=%d http.client=127.0.0.1 http.header.user-agent=test http.header.host=%s", want, now, address); got != want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
	})
}

func TestTheFormsOfATime(t *testing.T) {
	for _, text := range []string{
		"1483228799.123", "1483228799123", "1483228799123456", "1483228799123456789", "1.483228799123e9",
		"2016-12-31t23:59:59.123z", "2016-12-31 23:59:60.123Z", "2017-01-01T00:59:59.123+0100",
		"1483228799123999999", "1483228799.1239999999", "1483228799123.9999", "2016-12-31 23:59:59.123+00", "2016-12-31 18:59:59.1239-05",
	} {
		if got := parseTime(text).UnixMilli(); got != 1483228799123 {
			t.Errorf("%s gives %d", text, got)
		}
	}
}

func TestANameMayHaveDotsOrBeRepeated(t *testing.T) {
	for object, want := range map[string]string{
		`{"user.id":"flat"}`: "flat", `{"user.id":"flat","user":{"id":"nested"}}`: "nested", `{"user":{"id":1},"user": {"id":2, "id": 3 } }`: "3",
	} {
		if got, _ := findField([]byte(object), "user.id"); got != want {
			t.Errorf("%s: got %q", object, got)
		}
	}
}

func TestTheValueFollowsTheConverter(t *testing.T) {
	for config, want := range map[string]string{
		"":             "string",
		"transforms=x": "map[string]interface {}",
		"transforms=x value.converter=org.apache.kafka.connect.storage.StringConverter": "string",
		"value.converter=ByteArray":     "[]uint8",
		"value.converter=JsonConverter": "map[string]interface {}",
	} {
		if got := fmt.Sprintf("%T", must(valueFor(parseConfig(config))([]byte(`{}`))).Data); got != want {
			t.Errorf("%s: got %s, want %s", config, got, want)
		}
	}
}

func TestParsedNumbersAreExact(t *testing.T) {
	const event = `{"a":[1.10,-7,0.1000000000000000000001,123456789012345678901234567890,true,null,[]],"b":{"c":"é"},"e":%s}`
	v := must(parseValue(fmt.Appendf(nil, event, "1.5e-3")))
	if got, want := string(must(connectjson.Codec{}.Append(nil, nil, v.Data))), fmt.Sprintf(event, "0.0015"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	for _, number := range []string{"1e9999", "1e99999", "1e-9999", strings.Repeat("9", maxNumberBytes+1), "[" + strings.Repeat("1e300,", 100) + "1]"} {
		if _, err := parseValue(fmt.Appendf(nil, event, number)); err == nil || !strings.Contains(err.Error(), "send it as a string") {
			t.Errorf("%.20s gives %v", number, err)
		}
	}
}

func TestParsingLosesNoRepeatedName(t *testing.T) {
	if _, err := parseValue([]byte(`{"a":{"b":1,"b":2}}`)); err == nil || !strings.Contains(err.Error(), `repeats the name "b"`) {
		t.Errorf("got %v", err)
	}
}

func TestHalfASurrogatePairIsNotReplaced(t *testing.T) {
	for _, event := range []string{`{"s":"\ud83d"}`, `{"\ud83d":1}`, `{"s":["\udd4a"]}`} {
		if _, err := parseValue([]byte(event)); err == nil || !strings.Contains(err.Error(), "surrogate") {
			t.Errorf("%s gives %v", event, err)
		}
	}
	for text, want := range map[string]string{`a\ud83d`: `a\ud83d`, `a\ud83e`: `a\ud83e`, `\ud83e\udd4a\ufffd`: "🥊\ufffd"} {
		if got, _ := findField([]byte(`{"k":"`+text+`"}`), "k"); got != want {
			t.Errorf("%s gives the key %q", text, got)
		}
	}
}

func TestACloudEventKeepsItsAttributes(t *testing.T) {
	simulate(t, "http.headers=ce-id", func(t *testing.T, r *rig) {
		post := func(source, data string) *call {
			return r.post(data, "ce-specversion", "1.0", "ce-source", source, "ce-id", "1", "ce-type", "paid")
		}
		post("/a", `{"a":1}`).want(200, once)
		post("/a", `{"a":1}`).want(200, again)
		post("/b", `{"b":1}`).want(200, once)
		for _, data := range []string{`[]`, `[{}]`, `{} {}`} {
			post("/c", data).want(400, "structured mode")
		}
		r.wantValues(`{"a":1} {"b":1}`)
		got := ""
		for _, h := range r.stored[0].Headers[2:] {
			got += fmt.Sprint(strings.TrimPrefix(h.Name, "http.header."), "=", h.Value.Data, " ")
		}
		if want := "ce-id=1 ce-source=/a ce-specversion=1.0 ce-type=paid "; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func FuzzSplitEvents(f *testing.F) {
	f.Add([]byte(`[{"a":{"b":1e3}},{}] {"a":"\ud83e\udd4a"}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		events, _ := splitEvents(body)
		for _, e := range events {
			if !json.Valid(e.text) || e.text[0] != '{' {
				t.Errorf("%q is not an object", e.text)
			}
			findField(e.text, "a.b")
			parseValue(e.text)
		}
	})
}
