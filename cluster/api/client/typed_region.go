package client

import (
	"context"
	"encoding/json"

	"meridian/cluster/protocol"
)

// ClusterNode describes one member of a region. Times are strings in RFC 3339, and are empty if they are not known.
type ClusterNode struct {
	ID       string `json:"NodeId"`
	Role     string // leader, voter or non-voter
	Address  string // the address at which the other nodes reach it
	Endpoint string // the URL of its API
	// Reachable is true if the member responded to the node that served the request.
	Reachable bool `json:"Answers"`
	// Problem says why the region cannot rely on the member. It is empty if the member is healthy and up to date.
	Problem string `json:"Trouble"`
	// PendingChange is the membership change that the member is waiting for, if any.
	PendingChange string `json:"Pending"`

	CertificateExpiry    string `json:"CertificateEnd"` // of the certificate for traffic between nodes
	APICertificateExpiry string `json:"ApiCertificateEnd"`
	CertificateError     string // why a certificate may not have been renewed
	RenewsCertificates   bool   // false if the operator must renew at least one of the certificates
}

// DescribeClusterResponse is the result of [Client.DescribeCluster].
type DescribeClusterResponse struct {
	ResponseMetadata
	Nodes []ClusterNode
	// RemovedNodes lists the ids of former members, which can never be used again.
	RemovedNodes []string
	// JoinSecretID identifies the join secret that the region accepts. It is empty if the region accepts none.
	JoinSecretID string
}

// UnmarshalJSON decodes the body of a DescribeCluster response, in which each list is wrapped in an object.
func (r *DescribeClusterResponse) UnmarshalJSON(data []byte) error {
	var body struct {
		Nodes        struct{ Node []ClusterNode }
		RemovedNodes nodeIDList
		JoinSecretID string `json:"JoinSecretId"`
	}
	err := json.Unmarshal(data, &body)
	r.Nodes = body.Nodes.Node
	r.RemovedNodes = body.RemovedNodes.IDs
	r.JoinSecretID = body.JoinSecretID
	return err
}

// nodeIDList is the API's encoding of a list of node ids.
type nodeIDList struct {
	IDs []string `json:"NodeId"`
}

// DescribeCluster returns the region's members and their health, as seen by the node that serves the request. It works
// even while the region has no leader.
func (c *Client) DescribeCluster(ctx context.Context) (*DescribeClusterResponse, error) {
	var resp DescribeClusterResponse
	metadata, err := c.callTyped(ctx, protocol.MeridianVersion, protocol.ActionDescribeCluster, nil, &resp)
	if err != nil {
		return nil, err
	}
	resp.ResponseMetadata = metadata
	return &resp, nil
}

// DescribeFeatureLevelResponse is the result of [Client.DescribeFeatureLevel].
type DescribeFeatureLevelResponse struct {
	ResponseMetadata
	// FeatureLevel is the region's current level.
	FeatureLevel uint32
	// KnownLevel is the highest level that all reachable nodes support.
	KnownLevel uint32
	// OlderNodes lists the nodes that must be upgraded before the region can be raised to the newest level.
	OlderNodes []string
	// UnreachableNodes lists the nodes that did not respond.
	UnreachableNodes []string
}

// UnmarshalJSON decodes the body of a DescribeFeatureLevel response, in which each list is wrapped in an object.
func (r *DescribeFeatureLevelResponse) UnmarshalJSON(data []byte) error {
	var body struct {
		FeatureLevel, KnownLevel uint32
		OlderNodes               nodeIDList
		UnreachableNodes         nodeIDList `json:"SilentNodes"`
	}
	err := json.Unmarshal(data, &body)
	r.FeatureLevel = body.FeatureLevel
	r.KnownLevel = body.KnownLevel
	r.OlderNodes = body.OlderNodes.IDs
	r.UnreachableNodes = body.UnreachableNodes.IDs
	return err
}

// DescribeFeatureLevel returns the region's feature level and the level that its nodes support. The feature level
// gates new features until every node has been upgraded.
func (c *Client) DescribeFeatureLevel(ctx context.Context) (*DescribeFeatureLevelResponse, error) {
	var resp DescribeFeatureLevelResponse
	metadata, err := c.callTyped(ctx, protocol.MeridianVersion, protocol.ActionDescribeFeatureLevel, nil, &resp)
	if err != nil {
		return nil, err
	}
	resp.ResponseMetadata = metadata
	return &resp, nil
}

// GetTransportKeyResponse is the result of [Client.GetTransportKey].
type GetTransportKeyResponse struct {
	ResponseMetadata
	RegionID            string `json:"RegionId"`
	TransportKeyVersion uint32 // the newest version
	PublicKey           []byte // an HPKE (RFC 9180) public key for MLKEM768-P256
	Fingerprint         string // "sha256:" and 64 hex digits; other regions pin this value
	CreationDate        string // in RFC 3339
}

// GetTransportKey returns the public key under which other regions encrypt the data keys that they send to this one.
func (c *Client) GetTransportKey(ctx context.Context) (*GetTransportKeyResponse, error) {
	var resp GetTransportKeyResponse
	metadata, err := c.callTyped(ctx, protocol.MeridianVersion, protocol.ActionGetTransportKey, nil, &resp)
	if err != nil {
		return nil, err
	}
	resp.ResponseMetadata = metadata
	return &resp, nil
}
