package devregion

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"meridian/cluster/api/client"
	"meridian/crypto"
	"meridian/store/bounded"
)

// DemoAlias is the alias of the key that `meridian dev` creates in every region.
const DemoAlias = "alias/demo"

// Client returns an API client that tries the given nodes in order.
func (r *Region) Client(nodes ...*Node) (*client.Client, error) {
	ca, err := bounded.ReadFile(r.CAFile, bounded.MaxConfigBytes)
	if err != nil {
		return nil, err
	}
	cfg := client.Config{AccessKeyID: AccessKeyID, Secret: crypto.Secret(AccessKeySecret), CA: ca}
	for _, n := range nodes {
		cfg.Endpoints = append(cfg.Endpoints, n.Endpoint())
	}
	return client.New(cfg)
}

// Leader returns the first node that reports itself as the region's leader. Unreachable nodes are skipped. It asks each
// node once, and fails instead of waiting for an election.
func (r *Region) Leader(ctx context.Context) (*Node, error) {
	httpClient := &http.Client{Timeout: 5 * time.Second}
	defer httpClient.CloseIdleConnections()
	var failures []error
	for _, n := range r.Nodes {
		role, err := n.fetchRole(ctx, httpClient)
		if err != nil {
			failures = append(failures, fmt.Errorf("status of %s: %w", n.ID, err))
			continue
		}
		if role == "leader" {
			return n, nil
		}
	}
	return nil, errors.Join(append(failures, fmt.Errorf("region %s has no leader", r.ID))...)
}

// fetchRole returns the role in the node's /status.
func (n *Node) fetchRole(ctx context.Context, c *http.Client) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.OpsURL()+"/status", nil)
	if err != nil {
		return "", err
	}
	resp, err := c.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var response struct {
		Status struct {
			Role string `json:"role"`
		} `json:"status"`
	}
	err = json.NewDecoder(resp.Body).Decode(&response)
	return response.Status.Role, err
}
