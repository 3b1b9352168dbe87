package dlq

import (
	"context"
	"net/http"
	"net/url"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/deadletter"
	"github.com/weirstream/weir/internal/rest"
)

// letters asks the API of the dead letters: that of a server, or one in this process.
type letters struct {
	cli *cli.CLI
	url string

	local http.Handler // nil with a url
	stop  func()
}

// open begins to read letters, of topics if they are named. Close has to follow.
func (d *letters) open(ctx context.Context, topics []string) error {
	d.stop = func() {}
	if d.url != "" {
		return nil
	}
	if err := d.cli.Reach(ctx); err != nil {
		return err
	}
	properties, err := d.cli.Properties()
	if err != nil {
		return err
	}
	log, err := d.cli.Logger("error")
	if err != nil {
		return err
	}
	s, err := deadletter.New(ctx, deadletter.Config{Properties: properties, Topics: topics, Log: log})
	if err != nil {
		return err
	}
	life, stop := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = s.Run(life) // without a listener it cannot fail
	}()
	d.local = s.Handler()
	d.stop = func() {
		stop()
		<-done
	}
	return nil
}

func (d *letters) close() { d.stop() }

func (d *letters) client() rest.Client {
	return rest.Client{
		URL: d.url, Handler: d.local, Name: "server of dead letters", Advice: "start one with: weir dlq serve, or leave --url out",
	}
}

// ask sends a request and reads its answer into to.
func (d *letters) ask(ctx context.Context, method, path string, query url.Values, body, to any) error {
	if len(query) > 0 {
		path += "?" + query.Encode()
	}
	_, err := d.client().Call(ctx, method, path, body, to)
	return err
}
