package httpsource

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestOverloadIsRefusedUntilACommitFreesMemory(t *testing.T) {
	simulate(t, "http.max.pending.bytes=1048576 http.max.body.bytes=500000", func(t *testing.T, r *rig) {
		for range 3 {
			var calls []*call
			for range 1<<20/requestOverhead - 1 {
				calls = append(calls, r.start(`{}`))
			}
			if c := r.start(`{}`).want(429, "retry later"); c.header.Get("Retry-After") != "1" {
				t.Errorf("got the headers %v", c.header)
			}
			r.commit(r.read())
			for _, c := range calls {
				c.want(200, once)
			}
		}
		r.post(strings.Repeat(`{}`, maxEvents)).want(413, "http.max.pending.bytes")
	})
}

// dial sends the beginning of a request, and collects the response.
func (r *rig) dial(text string) (net.Conn, *call) {
	conn, c := must(r.env.Net.Dial(r.t.Context(), address)), &call{t: r.t}
	go func() {
		defer conn.Close()
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			c.text = err.Error()
			return
		}
		defer resp.Body.Close()
		c.text = fmt.Sprint(resp.StatusCode, " ", string(must(io.ReadAll(resp.Body))))
	}()
	go io.WriteString(conn, text)
	synctest.Wait()
	return conn, c
}

func TestSlowClientsHoldOnlyWhatTheyHaveSent(t *testing.T) {
	simulate(t, "http.max.pending.bytes=1048576 http.max.body.bytes=500000", func(t *testing.T, r *rig) {
		begin := func(length, sent int) *call {
			_, c := r.dial(fmt.Sprintf("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: %d\r\n\r\n%s", length, strings.Repeat(" ", sent)))
			return c
		}
		begin(500001, 0).want(413, "larger than")
		var slow []*call
		for range 10 {
			slow = append(slow, begin(500000, 1))
		}
		_, silent := r.dial("POST / HT")
		r.post(`{}`).want(200, once)
		slow = append(slow, begin(500000, 400000))
		begin(500000, 400000).want(429, "retry later")
		time.Sleep(readTimeout)
		for _, c := range slow {
			c.want(408, "did not arrive")
		}
		if silent.text == "" {
			t.Error("a client without headers is still connected")
		}
		_, broken := r.dial("POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\nx\r\n")
		broken.want(400, "incomplete")
		r.wantValues(`{}`)
	})
}

func TestAnEventIsStoredAlthoughItsSenderHangsUp(t *testing.T) {
	simulate(t, "", func(_ *testing.T, r *rig) {
		conn, _ := r.dial("POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 2\r\n\r\n{}")
		conn.Close()
		synctest.Wait()
		r.commit(r.read())
		r.wantValues(`{}`)
	})
}

type fakeConn struct {
	net.Conn

	isClosed bool
}

func (c *fakeConn) Close() error { c.isClosed = true; return nil }

func TestANewConnectionDisplacesAnIdleOne(t *testing.T) {
	all, conns := &connections{limit: 2, idle: map[net.Conn]bool{}}, []*fakeConn{{}, {}, {}, {}, {}}
	open := func(i int, states ...http.ConnState) {
		for _, state := range append([]http.ConnState{http.StateNew}, states...) {
			all.track(conns[i], state)
		}
	}
	open(0, http.StateActive)
	open(1, http.StateActive, http.StateIdle)
	open(2, http.StateActive)
	open(3)
	for _, i := range []int{1, 3, 0} {
		all.track(conns[i], http.StateClosed)
	}
	open(4)
	for i, want := range []bool{false, true, false, true, false} {
		if conns[i].isClosed != want {
			t.Errorf("connection %d is closed: %t", i, !want)
		}
	}
}
