package rest

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/security/secure"
)

// Exchange sends a request. If the server asks for a login, it sends the request again with the credential, so that a
// server without a login never sees it.
func (c Client) Exchange(req *http.Request) (*http.Response, error) {
	client, resp, err := c.first(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusUnauthorized || c.Login == nil || req.URL.User != nil {
		return resp, nil
	}
	header, err := c.Login(req.Context())
	if err == nil && header == "" {
		return resp, nil
	}
	_, _ = io.CopyN(io.Discard, resp.Body, maxErrorBody) // so that the connection can be used again
	_ = resp.Body.Close()
	switch {
	case err != nil:
		return nil, err
	case resp.Request.URL.String() != req.URL.String():
		return nil, c.errRedirect(resp.Request.URL.Redacted())
	case req.URL.Scheme != "https" && !isLoopback(req.URL):
		return nil, fmt.Errorf("the %s at %s needs a login, but credentials are not sent over plain HTTP to another machine; "+
			"use an https:// address", c.Name, c.redacted())
	}
	req = rewind(req)
	req.Header.Set("Authorization", header)
	client.CheckRedirect = keepRedirect
	if resp, err = client.Do(req); err != nil { //nolint:gosec // the user names the URL
		return nil, c.errUnreachable(err)
	}
	if resp.StatusCode/100 == 3 {
		_ = resp.Body.Close()
		return nil, c.errRedirect(resp.Header.Get("Location"))
	}
	return resp, nil
}

// first sends a request without a credential, and returns the client that reached the server.
func (c Client) first(req *http.Request) (*http.Client, *http.Response, error) {
	client, own := &http.Client{Transport: c.Transport}, (*tls.Config)(nil)
	if c.NoRedirects {
		client.CheckRedirect = keepRedirect
	}
	if c.Handler != nil {
		client.Transport = inProcess{c.Handler}
	} else if c.Transport == nil && c.TLS != nil && req.URL.Scheme == "https" {
		var err error
		if own, err = c.TLS(); err != nil {
			return nil, nil, err
		}
		client.Transport = transport(own)
	}
	resp, err := client.Do(req) //nolint:gosec // the user names the URL
	if own != nil && own.RootCAs != nil && isUnknownCA(err) {
		// The trust store was made for the brokers. A proxy in front of the API may have a public certificate.
		client.Transport = transport(&tls.Config{MinVersion: tls.VersionTLS12, Certificates: own.Certificates})
		resp, err = client.Do(rewind(req)) //nolint:gosec // the user names the URL
	}
	if err != nil {
		return nil, nil, c.errUnreachable(err)
	}
	if c.NoRedirects && resp.StatusCode/100 == 3 {
		_ = resp.Body.Close()
		return nil, nil, fmt.Errorf("the %s redirects to %q, and redirects are not followed; configure its final address",
			c.Name, resp.Header.Get("Location"))
	}
	return client, resp, nil
}

func keepRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

func transport(config *tls.Config) *http.Transport {
	return secure.Transport(env.RealNetwork(), config)
}

// rewind returns a copy of a request that has been sent, to send it again.
func rewind(req *http.Request) *http.Request {
	req = req.Clone(req.Context())
	req.Body, _ = req.GetBody() // the body is in memory
	return req
}

func isLoopback(u *url.URL) bool {
	ip, err := netip.ParseAddr(u.Hostname())
	return err == nil && ip.IsLoopback() || strings.EqualFold(u.Hostname(), "localhost")
}

func isUnknownCA(err error) bool {
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	return unknown
}

func (c Client) errRedirect(to string) error {
	return fmt.Errorf("%s redirects to %s, and credentials do not follow redirects; specify the final address with --url", c.redacted(), to)
}

func (c Client) errUnreachable(err error) error {
	advice := c.Advice
	_, invalid := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case isUnknownCA(err):
		advice = "set ssl.truststore.location to the certificate of its CA, in the file of --command-config"
	case invalid:
		advice = "use a host name that its certificate lists, or renew the certificate"
	case errors.Is(err, http.ErrSchemeMismatch):
		advice = "it does not use TLS, so its address starts with http://"
	case strings.Contains(err.Error(), "tls: certificate required"): // package tls does not export its alerts
		advice = "set ssl.keystore.location to a client certificate, in the file of --command-config"
	}
	return fmt.Errorf("cannot reach the %s at %s: %w; %s", c.Name, c.redacted(), errors.Unwrap(err), advice)
}
