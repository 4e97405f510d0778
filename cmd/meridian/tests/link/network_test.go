package link

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestCutOffSeparatesHostsFromTheOthersUntilHeal(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	network := NewNetwork(t, Apart(0))
	var addresses []string // of the server on host 0, for each host
	for from := range 3 {
		addresses = append(addresses, network.Proxy(from, 0, server.Listener.Addr().String()))
	}
	call := func(from int, timeout time.Duration) error {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		request, err := http.NewRequestWithContext(ctx, http.MethodHead, "http://"+addresses[from], nil)
		if err != nil {
			return err
		}
		response, err := server.Client().Do(request)
		if err != nil {
			return err
		}
		return response.Body.Close()
	}
	if err := call(2, time.Minute); err != nil {
		t.Fatalf("before the cut: %v", err)
	}

	network.CutOff(0, 1)
	if err := call(1, time.Minute); err != nil {
		t.Errorf("between two hosts that are cut off together: %v", err)
	}
	for _, connection := range []string{"an open", "a new"} {
		if err := call(2, 20*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("across the cut on %s connection: got %v, want a timeout", connection, err)
		}
	}

	network.Heal()
	if err := call(2, time.Minute); err != nil {
		t.Errorf("after Heal: %v", err)
	}
}
