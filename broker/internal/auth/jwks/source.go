package jwks

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/secure"
)

const (
	maxBytes     = 1 << 20
	maxRedirects = 5
	fetchTimeout = 5 * time.Second
)

var errTooLarge = errors.New("the key set is larger than 1 MiB")

// A Source returns the text of a key set.
type Source func(ctx context.Context) ([]byte, error)

// File returns the source that reads a file.
func File(fsys env.FS, path string) Source {
	return func(context.Context) ([]byte, error) {
		if info, err := fsys.Stat(path); err == nil && info.Size() > maxBytes {
			return nil, errTooLarge
		}
		return env.ReadFile(fsys, path)
	}
}

// HTTP returns the source that gets an http or https URL.
func HTTP(network env.Network, address string, config *tls.Config) Source {
	client := &http.Client{
		Timeout:   fetchTimeout,
		Transport: secure.Transport(network, config),
		CheckRedirect: func(next *http.Request, via []*http.Request) error {
			if len(via) > maxRedirects || via[len(via)-1].URL.Scheme == "https" && next.URL.Scheme != "https" {
				return errors.New("too many redirects, or one from https to http")
			}
			return nil
		},
	}
	return func(ctx context.Context) ([]byte, error) {
		data, err := get(ctx, client, address)
		if failed, ok := errors.AsType[*url.Error](err); ok {
			err = failed.Err // without the URL, whose query may hold a secret
		}
		return data, err
	}
}

func get(ctx context.Context, client *http.Client, address string) (data []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, resp.Body.Close()) }()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the provider responded with status %d", resp.StatusCode)
	}
	data, err = io.ReadAll(io.LimitReader(resp.Body, maxBytes+1))
	if len(data) > maxBytes {
		return nil, errTooLarge
	}
	return data, err
}
