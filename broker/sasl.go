package broker

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstream/weir/broker/internal/auth/jwks"
	"github.com/weirstream/weir/broker/internal/auth/sasl"
	"github.com/weirstream/weir/broker/internal/config/saslconfig"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/server"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/env"
)

const initialUsersKey = saslconfig.InitialUsersKey

// logins holds what the SASL listeners of a running node share.
type logins struct {
	keySets []*jwks.Set
	// scramOnly names the listeners on which nobody but a SCRAM user of the metadata can log in.
	scramOnly []string
	local     []localClient
}

func (s *settings) sasl(l *listener) *saslconfig.Listener {
	value := func(mechanism, key string) string { return s.listenerValue(l, mechanism, key) }
	return &saslconfig.Listener{Name: l.name, Peers: s.acceptsBrokers(l), Value: value, Static: s.static}
}

// checkSASL rejects the settings that a SASL listener would use and Weir cannot obey.
func (s *settings) checkSASL() error {
	var errs []error
	if _, err := sasl.ParseInitialUsers(s.static[initialUsersKey]); err != nil {
		errs = append(errs, &config.ValueError{Key: initialUsersKey, Reason: err.Error()})
	}
	for i := range s.listeners {
		if l := &s.listeners[i]; l.usesSASL() {
			errs = append(errs, s.sasl(l).Check())
		}
	}
	return errors.Join(errs...)
}

// requireLogin adds the SASL settings of l to out. They can be used before the controller exists.
func (cs *components) requireLogin(ctx context.Context, l *listener, out *server.Listener) error {
	c := cs.node.settings.sasl(l)
	out.FailedLoginDelay = millis(c.Int("", "connection.failed.authentication.delay.ms"))
	if !l.usesSASL() {
		return nil
	}
	out.MaxLoginBytes = int(c.Int("", "sasl.server.max.receive.size"))
	out.MaxSessionByMechanism = map[string]time.Duration{}
	for _, mechanism := range c.Mechanisms() {
		out.MaxSessionByMechanism[mechanism] = millis(c.Int(mechanism, "connections.max.reauth.ms"))
	}
	o, err := c.Load(ctx, cs.node.env, cs.node.logger)
	if err != nil {
		return err
	}
	if o.Image = cs.loginImage; !l.controller {
		o.Current = cs.serving
	}
	if o.Tokens != nil {
		cs.logins.keySets = append(cs.logins.keySets, o.Tokens.Keys)
	} else if len(o.Brokers)+len(o.Passwords) == 0 {
		cs.logins.scramOnly = append(cs.logins.scramOnly, l.name)
	}
	for _, local := range cs.logins.local {
		if local.listener == l && local.generated {
			users := map[string]string{local.login.User: local.login.Password}
			maps.Copy(users, o.Brokers[local.login.Mechanism])
			o.Brokers[local.login.Mechanism] = users
		}
	}
	out.SASL, err = sasl.New(o)
	return err
}

func (cs *components) loginImage() *metadata.Image {
	if cs.controller == nil {
		return metadata.Empty()
	}
	return cs.controller.Image()
}

// maintainLogins refreshes the key sets, and creates the initial users that had to wait for the cluster's level.
func (cs *components) maintainLogins(ctx context.Context) error {
	all, ctx := errgroup.WithContext(ctx)
	for _, keys := range cs.logins.keySets {
		all.Go(func() error { return keys.Run(ctx) })
	}
	all.Go(func() error {
		select {
		case <-cs.serving:
		case <-ctx.Done():
		}
		for ctx.Err() == nil && cs.needsInitialUsers() {
			img := cs.controller.Image()
			if img.Level() >= metadata.LevelSecurity {
				cs.createInitialUsers(ctx)
				return nil
			}
			if cs.controller.Await(ctx, img.Version()+1) != nil {
				break // the controller has stopped, and reports why
			}
		}
		return nil //nolint:nilerr // the controller reports its own error
	})
	return all.Wait()
}

func (cs *components) needsInitialUsers() bool {
	return cs.node.settings.static[initialUsersKey] != "" && !cs.controller.Image().EverHadCredentials()
}

// prepareUsers creates the initial users before clients are served, and reports listeners on which nobody can log in.
func (cs *components) prepareUsers(ctx context.Context) {
	logger, img := cs.node.logger, cs.controller.Image()
	switch err := img.CheckLevel(metadata.AlterCredentials{}); {
	case cs.needsInitialUsers() && err != nil:
		logger.Warn("the users of "+initialUsersKey+" cannot log in yet; they are created once the cluster is upgraded", slog.Any("cause", err))
	case cs.needsInitialUsers():
		cs.createInitialUsers(ctx)
	case !img.HasCredentials():
		fix := "set " + initialUsersKey + "=SCRAM-SHA-512=[name=admin,password=...], or run weir user create on another listener"
		if img.EverHadCredentials() {
			fix = "all were deleted, so run weir user create with a broker's login or on another listener"
		}
		for _, name := range cs.logins.scramOnly {
			logger.Warn("nobody can log in on this listener, because there are no users", slog.String("listener", name), slog.String("fix", fix))
		}
	}
}

// createInitialUsers retries until the cluster has a SCRAM user or ctx is done.
func (cs *components) createInitialUsers(ctx context.Context) {
	for {
		err := cs.proposeInitialUsers(ctx)
		if err == nil || ctx.Err() != nil {
			return
		}
		cs.node.logger.Warn("cannot create the users of "+initialUsersKey+"; retrying", slog.Any("error", err))
		env.Sleep(ctx, cs.node.env.Clock, time.Second)
	}
}

func (cs *components) proposeInitialUsers(ctx context.Context) error {
	users, err := sasl.ParseInitialUsers(cs.node.settings.static[initialUsersKey])
	if err != nil {
		return err
	}
	c, err := sasl.CreateInitialUsers(users, cs.node.env.Rand)
	if err != nil {
		return err
	}
	r, err := cs.controller.Propose(ctx, c)
	if err = cmp.Or(err, r.Err); err != nil {
		return err
	}
	if len(r.Items) > 0 { // otherwise another broker was first
		cs.node.logger.Info("created the users of "+initialUsersKey, slog.Int("credentials", len(r.Items)))
	}
	return cs.controller.Await(ctx, r.Index)
}
