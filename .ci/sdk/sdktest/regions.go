// Package sdktest holds the code that the tests with official SDKs share: the description of the running regions, a
// recorder that checks that every node served every action, and a workload.
//
// To run an SDK's tests by hand, start "meridian dev --regions 2 --nodes 3 --ready-file FILE", and run "go test ./..."
// in their directory with KMS_READY_FILE set to that file. Tests of workloads also need KMS_WORKLOAD, a directory that
// .ci/sdk/workload writes, and .ci/sdk/aws needs meridian in PATH.
package sdktest

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"testing"
)

// readyFileVariable names the environment variable with the path of the ready file of two running regions.
const readyFileVariable = "KMS_READY_FILE"

// Region is one region of the ready file.
type Region struct {
	ID              string   `json:"id"`
	Account         string   `json:"account"`
	Endpoints       []string `json:"endpoints"`
	HTTPEndpoints   []string `json:"http_endpoints"`
	CAFile          string   `json:"ca_file"`
	AccessKeyID     string   `json:"access_key_id"`
	AccessKeySecret string   `json:"access_key_secret"`
}

// ReadRegions reads the ready file, which must describe two regions of three nodes.
func ReadRegions() (west, east Region, err error) {
	path := os.Getenv(readyFileVariable)
	if path == "" {
		const command = "meridian dev --regions 2 --nodes 3 --ready-file FILE"
		return west, east, fmt.Errorf("set %s to the file that %s writes", readyFileVariable, command)
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return west, east, err
	}
	var ready struct {
		Regions []Region `json:"regions"`
	}
	if err := json.Unmarshal(text, &ready); err != nil {
		return west, east, fmt.Errorf("%s: %w", path, err)
	}
	if len(ready.Regions) != 2 || len(ready.Regions[0].Endpoints) != 3 || len(ready.Regions[1].Endpoints) != 3 {
		return west, east, fmt.Errorf("%s: want two regions of three nodes", path)
	}
	return ready.Regions[0], ready.Regions[1], nil
}

// TwoRegions is ReadRegions for a test.
func TwoRegions(t *testing.T) (west, east Region) {
	t.Helper()
	west, east, err := ReadRegions()
	if err != nil {
		t.Fatal(err)
	}
	return west, east
}

// Transport returns an HTTP transport that trusts only the region's CA.
func (r Region) Transport(t *testing.T) *http.Transport {
	t.Helper()
	pem, err := os.ReadFile(r.CAFile)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		t.Fatalf("%s holds no certificate", r.CAFile)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 4}
	t.Cleanup(transport.CloseIdleConnections)
	return transport
}
