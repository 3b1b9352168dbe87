package dlq

import (
	"context"
	"net/http"
	"net/url"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/deadletter"
	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// apiClient calls the dead-letter API, either on a server or in this process.
type apiClient struct {
	cli *cli.CLI
	url string
	api rest.Client

	readable bool // tables show records in their readable form

	local http.Handler // nil if url is set
	stop  func()
}

// open starts an in-process service for topics, or for all if there are none, unless --url is set. The caller must call close.
func (c *apiClient) open(ctx context.Context, topics []string) error {
	c.stop = func() {}
	if c.url != "" {
		return nil
	}
	if err := c.cli.Ping(ctx); err != nil {
		return err
	}
	properties, err := c.cli.Properties()
	if err != nil {
		return err
	}
	delete(properties, login.Key) // the service connects as the user, so the brokers check the ACLs themselves
	log, err := c.cli.Logger("error")
	if err != nil {
		return err
	}
	s, err := deadletter.New(ctx, deadletter.Config{Properties: properties, Topics: topics, Logger: log})
	if err != nil {
		return err
	}
	serviceCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Run(serviceCtx) // without a listener it cannot fail
	}()
	c.local = s.Handler()
	c.stop = func() {
		stop()
		<-done
	}
	return nil
}

func (c *apiClient) close() { c.stop() }

func (c *apiClient) client() rest.Client {
	client := c.api
	client.URL, client.Handler, client.Advice = c.url, c.local, "start one with: weir dlq serve, or omit --url"
	return client
}

// call sends a request and decodes the response into to.
func (c *apiClient) call(ctx context.Context, method, path string, query url.Values, body, to any) error {
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	_, err := c.client().Call(ctx, method, path, body, to)
	return err
}
