package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/weirstream/weir/connect/convert"
	"github.com/weirstream/weir/connect/plugin"
)

// webhook returns a sink connector that posts each record's value to a URL.
func webhook() plugin.Connector {
	return plugin.Connector{
		Class: "com.example.Webhook", Version: "1.0", Doc: "Posts each record to a URL.",
		Keys: []plugin.Key{{Name: "url", Required: true, Doc: "URL that records are posted to."}},
		Check: func(_ context.Context, c plugin.Config) []plugin.Problem {
			if u, err := url.Parse(c.String("url")); err != nil || u.Host == "" {
				return []plugin.Problem{{Key: "url", Text: "want a URL such as http://127.0.0.1:8080/orders"}}
			}
			return nil
		},
		Sink: func(_ context.Context, t plugin.Task) (plugin.Sink, error) {
			return &webhookSink{url: t.Config.String("url")}, nil
		},
	}
}

type webhookSink struct {
	url    string
	client http.Client
}

// Write posts the records one by one. After an error the whole batch is redelivered, so the endpoint must
// tolerate duplicates.
func (p *webhookSink) Write(ctx context.Context, records []*plugin.Record) error {
	for i, r := range records {
		status, err := p.post(ctx, convert.Text(r.Value))
		if err != nil {
			return err
		}
		switch statusErr := errors.New(http.StatusText(status)); {
		case status == http.StatusTooManyRequests || status >= 500:
			return statusErr // the endpoint is at fault: the worker retries with backoff
		case status >= 300:
			return plugin.BadRecord(i, statusErr) // the record is at fault: it becomes a dead letter
		}
	}
	return nil
}

func (p *webhookSink) post(ctx context.Context, body string) (status int, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url, strings.NewReader(body))
	if err != nil {
		return 0, err
	}
	resp, err := p.client.Do(request)
	if err != nil {
		return 0, fmt.Errorf("post: %w", err)
	}
	_, err = io.Copy(io.Discard, resp.Body) // drain the body so that the connection is reused
	return resp.StatusCode, errors.Join(err, resp.Body.Close())
}

// Close closes the idle connections.
func (p *webhookSink) Close() error {
	p.client.CloseIdleConnections()
	return nil
}
