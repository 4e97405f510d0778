//go:build faults

package drill

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/rpc"
	"net/rpc/jsonrpc"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"meridian/store/storetest/must"
)

// sdk makes calls with the official Go SDK, through the program in .ci/sdk/go-v3/relay.
type sdk struct{ relay *rpc.Client }

func startSDK(t *testing.T) sdk {
	binary := filepath.Join(t.TempDir(), "relay")
	build := exec.Command("go", "build", "-C", "../../../../.ci/sdk/go-v3", "-o", binary, "./relay")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the relay: %v\n%s", err, out)
	}
	c := exec.Command(binary)
	c.Stderr = os.Stderr
	in, errIn := c.StdinPipe()
	out, errOut := c.StdoutPipe()
	must.OK(t, errors.Join(errIn, errOut, c.Start()))
	relay := jsonrpc.NewClient(struct {
		io.Reader
		io.WriteCloser
	}{out, in})
	t.Cleanup(func() {
		if err := errors.Join(relay.Close(), c.Wait()); err != nil {
			t.Errorf("stopping the relay: %v", err)
		}
	})
	return sdk{relay}
}

// sdkRequest and sdkResponse mirror the types of the program in .ci/sdk/go-v3/relay, which makes the SDK calls.
type (
	sdkRequest struct {
		Region, Address, CA string
		AccessKeyID, Secret string
		Key, Data           string
	}
	sdkResponse struct {
		Data, Version string
		Status        int
		Code          string
	}
)

// errOutage means that a node is down or cannot serve for now.
var errOutage = errors.New("the node is unavailable")

// deniedError is an error response of the API that does not mean an outage.
type deniedError struct{ code string }

func (e deniedError) Error() string { return e.code }

func (s sdk) call(action string, request sdkRequest) (response sdkResponse, _ error) {
	err := s.relay.Call("SDK."+action, request, &response)
	switch {
	case errors.As(err, new(rpc.ServerError)):
		return response, fmt.Errorf("%w: %w", errOutage, err)
	case response.Status == http.StatusServiceUnavailable:
		return response, fmt.Errorf("%w: %s", errOutage, response.Code)
	case response.Status != 0:
		return response, deniedError{response.Code}
	}
	return response, err
}
