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

// DemoAlias names the key that every development region has once it serves.
const DemoAlias = "alias/demo"

// Client calls nodes of the region, in the order given.
func (r *Region) Client(nodes ...*Node) (*client.Client, error) {
	ca, err := bounded.ReadFile(r.CAFile, bounded.Settings)
	if err != nil {
		return nil, err
	}
	cfg := client.Config{AccessKeyID: AccessKeyID, Secret: crypto.Secret(AccessKeySecret), CA: ca}
	for _, n := range nodes {
		cfg.Endpoints = append(cfg.Endpoints, n.Endpoint())
	}
	return client.New(cfg)
}

// Leader asks the nodes of the region who leads it. Those that do not answer are
// passed over.
func (r *Region) Leader(ctx context.Context) (*Node, error) {
	c := &http.Client{Timeout: 5 * time.Second}
	defer c.CloseIdleConnections()
	var failures []error
	for _, n := range r.Nodes {
		role, err := n.role(ctx, c)
		if err != nil {
			failures = append(failures, fmt.Errorf("status of %s: %w", n.ID, err))
			continue
		}
		if role == "leader" {
			return n, nil
		}
	}
	return nil, errors.Join(append(failures, fmt.Errorf("no node of %s leads it", r.ID))...)
}

// role is what the node's /status says that it is; "" until it is open.
func (n *Node) role(ctx context.Context, c *http.Client) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.OpsURL()+"/status", nil)
	if err != nil {
		return "", err
	}
	resp, err := c.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	var answer struct {
		Status struct {
			Role string `json:"role"`
		} `json:"status"`
	}
	err = json.NewDecoder(resp.Body).Decode(&answer)
	return answer.Status.Role, err
}
