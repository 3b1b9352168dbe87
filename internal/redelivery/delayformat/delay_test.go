package delayformat

import (
	"strings"
	"testing"
	"time"
)

func TestTiers(t *testing.T) {
	for d, want := range map[time.Duration]string{
		-time.Hour: "delay-1min", 0: "delay-1min", 59 * time.Second: "delay-1min", 5 * time.Minute: "delay-5min",
		5*time.Minute - 1: "delay-1min", time.Hour: "delay-1h", 25 * time.Hour: "delay-1d", 400 * day: "delay-7d",
	} {
		if got := TierFor(d); got != want {
			t.Errorf("%s waits in %s, want %s", d, got, want)
		}
	}
	for _, tier := range Tiers() {
		if d, err := ParseTier(tier.Topic); d != tier.Delay || err != nil {
			t.Errorf("%s: %s, %v", tier.Topic, d, err)
		}
	}
	for name, want := range map[string]time.Duration{"delay-90s": 90 * time.Second, "delay-1500ms": 1500 * time.Millisecond, "delay-2d": 2 * day} {
		d, err := ParseTier(name)
		if d != want || err != nil || TierName(d) != name {
			t.Errorf("%s: %s, %v, back %s", name, d, err, TierName(d))
		}
	}
	for _, name := range []string{"delay-", "delay-5", "delay-min", "delay-5m", "delay--5s", "delay-0s", "delay-1.5s", "orders", "delay-999999999999999d", "delay-5min5"} {
		if d, err := ParseTier(name); err == nil {
			t.Errorf("%s is a tier of %s", name, d)
		}
	}
}

// headers builds Headers from pairs of names and values.
func headers(pairs ...string) *Headers {
	h := &Headers{}
	for i := 0; i < len(pairs); i += 2 {
		h.Add(pairs[i], []byte(pairs[i+1]))
	}
	return h
}

func TestRequests(t *testing.T) {
	tier := Tier{Topic: "delay-5min", Delay: 5 * time.Minute, Target: "late"}
	const written = 1_700_000_000_000
	for name, c := range map[string]struct {
		h    *Headers
		want Request
	}{
		"nothing":           {headers(), Request{Schedule, "", written + 300_000, "late", -1}},
		"a delay":           {headers(HeaderMS, "1500", HeaderTopic, "orders", HeaderPartition, "3"), Request{Schedule, "", written + 1500, "orders", 3}},
		"a time wins":       {headers(HeaderUntil, "1700000000001", HeaderMS, "x"), Request{Schedule, "", 1_700_000_000_001, "late", -1}},
		"the last one wins": {headers(HeaderMS, "1", HeaderMS, "2"), Request{Schedule, "", written + 2, "late", -1}},
		"a negative delay":  {headers(HeaderMS, "-5"), Request{Schedule, "", written, "late", -1}},
		"the minimum delay": {headers(HeaderMS, "-9223372036854775808"), Request{Schedule, "", written, "late", -1}},
		"a past time":       {headers(HeaderUntil, "5"), Request{Schedule, "", 5, "late", -1}},
		"a negative time":   {headers(HeaderUntil, "-9223372036854775808"), Request{Schedule, "", 0, "late", -1}},
		"the year 2100":     {headers(HeaderUntil, "4102444800000"), Request{Schedule, "", 4102444800000, "late", -1}},
		"a cancel":          {headers(HeaderOp, "cancel", HeaderID, "a"), Request{Cancel, "a", written, "", -1}},
		"a move":            {headers(HeaderOp, "move", HeaderID, "a", HeaderMS, "7"), Request{Move, "a", written + 7, "", -1}},
		"a fire":            {headers(HeaderOp, "fire", HeaderID, "a"), Request{Fire, "a", written, "", -1}},
		"delivery headers":  {headers(HeaderDue, "1", HeaderLate, "2", HeaderOrigin, "x"), Request{Schedule, "", written + 300_000, "late", -1}},
	} {
		if got, err := c.h.Read(tier, written); got != c.want || err != nil {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
	if (&Headers{}).Add("other", nil) {
		t.Error("an unrelated header was accepted")
	}
}

func TestInvalidHeaders(t *testing.T) {
	tier := Tier{Topic: "delay-5min", Delay: 5 * time.Minute, Target: "late"}
	for want, h := range map[string]*Headers{
		`delay.ms="soon"`:            headers(HeaderMS, "soon"),
		`delay.ms=""`:                headers(HeaderMS, ""),
		"more than a hundred years":  headers(HeaderMS, "9223372036854775807"),
		"a hundred years away":       headers(HeaderUntil, "1700000000000000"),
		`delay.until="tomorrow"`:     headers(HeaderUntil, "tomorrow"),
		"the number of a partition":  headers(HeaderPartition, "-1"),
		"internal topic":             headers(HeaderTopic, "__consumer_offsets"),
		"names no topic":             headers(HeaderTopic, ""),
		"schedule, cancel":           headers(HeaderOp, "explode"),
		"needs a delay.id":           headers(HeaderOp, "cancel"),
		"needs delay.until or delay": headers(HeaderOp, "move", HeaderID, "a"),
	} {
		if r, err := h.Read(tier, 1_700_000_000_000); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("want an error with %s, got %+v, %v", want, r, err)
		}
	}
	if _, err := headers().Read(tier, -1); err == nil {
		t.Error("a record without a timestamp was accepted")
	}
	if CheckTarget("") == nil {
		t.Error("an empty topic name was accepted")
	}
}
