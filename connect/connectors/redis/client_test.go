package redis

import (
	"errors"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

func TestFailedDialIsOnlyReturned(t *testing.T) {
	addr, err := env.FreeAddr()
	if err != nil {
		t.Fatal(err)
	}
	_, err = connect(t.Context(), plugin.NewConfig(keys(), map[string]string{"redis.uri": "redis://" + addr}))
	if !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("got %v", err)
	}
}

func TestUnknownCertificateAuthority(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	_, err := connect(t.Context(), plugin.NewConfig(keys(), map[string]string{"redis.uri": "rediss://" + server.Listener.Addr().String()}))
	if err == nil || !strings.Contains(err.Error(), "redis.cacert") {
		t.Errorf("got %v", err)
	}
}
