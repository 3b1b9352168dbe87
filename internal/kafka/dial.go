package kafka

import (
	"context"
	"crypto/tls"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/secure"
)

// defaultDialTimeout is franz-go's.
const defaultDialTimeout = 10 * time.Second

// tlsOption is the kgo.DialTLSConfig of Kafka's ssl.* properties.
type tlsOption struct {
	kgo.Opt
	config *tls.Config
}

// newClient replaces a tlsOption with a dialer that checks host names as Java does, which a tls.Config cannot do for all
// hosts. It leaves the options alone if they have their own dialer or TLS configuration: another dialer would otherwise
// replace this one, and turn TLS off without an error.
func newClient(opts []kgo.Opt) (*kgo.Client, error) {
	var created atomic.Pointer[kgo.Client]
	replaced, usesTLS := slices.Clone(opts), false
	for i, opt := range opts {
		if o, ok := opt.(tlsOption); ok {
			replaced[i], usesTLS = o.dialer(&created), true
		}
	}
	if usesTLS && kgo.ValidateOpts(opts...) == nil && kgo.ValidateOpts(replaced...) == nil {
		opts = replaced
	}
	cl, err := kgo.NewClient(opts...)
	created.Store(cl)
	return cl, err
}

func (o tlsOption) dialer(client *atomic.Pointer[kgo.Client]) kgo.Opt {
	return kgo.Dialer(func(ctx context.Context, _, addr string) (net.Conn, error) {
		timeout := defaultDialTimeout
		if cl := client.Load(); cl != nil {
			timeout, _ = cl.OptValue(kgo.DialTimeout).(time.Duration)
		}
		if timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		return secure.Dial(ctx, env.RealNetwork(), o.config, addr)
	})
}
