package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/weirstream/weir/broker/internal/wire"
)

// ErrSessionExpired means that a request was not sent because the connection's login is about to expire. The caller dials
// again. That is simpler than re-authentication, which would have to wait for the requests in flight.
var ErrSessionExpired = errors.New("the session is about to expire")

// maxIterations is Kafka's limit for SCRAM. Without it, the other side could keep this broker hashing.
const maxIterations = 16384

// Login is the SASL login with which a broker connects to the others.
type Login struct {
	Mechanism      string // PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512
	User, Password string
	// Missing, if set, says why there is no login. A single node needs none, so it is an error only when dialing.
	Missing error
}

func (l *Login) mechanism() (sasl.Mechanism, error) {
	switch {
	case l.Missing != nil:
		return nil, l.Missing
	case l.Mechanism == "PLAIN":
		return plain.Auth{User: l.User, Pass: l.Password}.AsMechanism(), nil
	case l.Mechanism == "SCRAM-SHA-256":
		return scram.Auth{User: l.User, Pass: l.Password}.AsSha256Mechanism(), nil
	case l.Mechanism == "SCRAM-SHA-512":
		return scram.Auth{User: l.User, Pass: l.Password}.AsSha512Mechanism(), nil
	}
	return nil, fmt.Errorf("brokers cannot log in with %s; use PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512", l.Mechanism)
}

// login authenticates the connection. With SCRAM, the other broker must prove that it knows the password too.
func (c *Conn) login(ctx context.Context, l *Login) error {
	mechanism, err := l.mechanism()
	if err != nil {
		return refusedf("%v", err)
	}
	if err := c.chooseMechanism(l.Mechanism); err != nil {
		return err
	}
	session, message, err := mechanism.Authenticate(ctx, "")
	for done := false; err == nil && !done; {
		sentAt := c.clock.Now()
		resp := &kmsg.SASLAuthenticateResponse{Version: 1}
		if err := c.exchange(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: message}, resp); err != nil {
			return err
		}
		if resp.ErrorCode != 0 {
			return refusedf("the login of user %q with %s failed; give all brokers the same username and password in the "+
				"listener's sasl.jaas.config", l.User, l.Mechanism)
		}
		if ms := resp.SessionLifetimeMillis; ms > 0 {
			lifetime := time.Duration(min(ms, 1<<40)) * time.Millisecond
			c.replaceAt, c.renewAt = sentAt.Add(lifetime/2), sentAt.Add(lifetime/4*3)
		}
		if err = checkIterations(resp.SASLAuthBytes); err == nil {
			done, message, err = session.Challenge(resp.SASLAuthBytes)
		}
	}
	if err != nil {
		return refusedf("the other side failed the %s exchange: %v; check that the address belongs to a broker of this cluster", l.Mechanism, err)
	}
	return nil
}

func (c *Conn) chooseMechanism(name string) error {
	resp := &kmsg.SASLHandshakeResponse{Version: 1}
	if err := c.exchange(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: name}, resp); err != nil {
		return err
	}
	switch resp.ErrorCode {
	case 0:
		return nil
	case kerr.UnsupportedSaslMechanism.Code:
		return refusedf("that broker offers the SASL mechanisms %q; add %s to its sasl.enabled.mechanisms", resp.SupportedMechanisms, name)
	}
	return refusedf("that broker's listener does not use SASL; %s", sameProtocol)
}

// checkIterations rejects a SCRAM challenge with too many iterations.
func checkIterations(challenge []byte) error {
	for field := range bytes.SplitSeq(challenge, []byte(",")) {
		if count, ok := bytes.CutPrefix(field, []byte("i=")); ok {
			if n, err := strconv.Atoi(string(count)); err != nil || n > maxIterations {
				return fmt.Errorf("it asks for %.20q iterations, and at most %d are allowed", count, maxIterations)
			}
		}
	}
	return nil
}

// exchange sends a request of the login and reads its response.
func (c *Conn) exchange(req kmsg.Request, resp kmsg.Response) error {
	if err := c.write(newFormatter().AppendRequest(nil, req, 0)); err != nil {
		return err
	}
	response, err := c.receive(maxLoginResponseBytes)
	if err != nil {
		return err
	}
	return wire.ReadResponse(resp, response)
}

// maxLoginResponseBytes limits what a side that is not yet authenticated can make this broker allocate.
const maxLoginResponseBytes = 64 << 10

func newFormatter() *kmsg.RequestFormatter {
	return kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID))
}
