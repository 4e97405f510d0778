package pairs_test

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"meridian/cluster/api"
	"meridian/cluster/api/tests/apitest"
)

// xmlLeaves returns PATH=TEXT for each element without children. PATH omits the root element.
func xmlLeaves(t *testing.T, document string) (leaves []string) {
	t.Helper()
	decoder := xml.NewDecoder(strings.NewReader(document))
	var path []string
	var text string
	var isLeaf bool
	for {
		token, err := decoder.Token()
		if errors.Is(err, io.EOF) {
			return leaves
		}
		if err != nil {
			t.Fatalf("%v in %s", err, document)
		}
		switch token := token.(type) {
		case xml.StartElement:
			path = append(path, token.Name.Local)
			text = ""
			isLeaf = true
		case xml.CharData:
			text += string(token)
		case xml.EndElement:
			if isLeaf {
				leaves = append(leaves, strings.Join(path[1:], ".")+"="+text)
			}
			path = path[:len(path)-1]
			isLeaf = false
		}
	}
}

// jsonLeaves is like xmlLeaves for a decoded JSON value.
func jsonLeaves(path string, value any) (leaves []string) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			leaves = append(leaves, jsonLeaves(path, item)...)
		}
	case map[string]any:
		for name, field := range value {
			leaves = append(leaves, jsonLeaves(strings.TrimPrefix(path+"."+name, "."), field)...)
		}
		if len(leaves) == 0 {
			return []string{path + "="}
		}
	default:
		return []string{fmt.Sprint(path, "=", value)}
	}
	return leaves
}

// wantXML calls an idempotent action twice, once for XML and once for JSON. Both responses must have the same fields
// and values. The last arguments name fields that must be present, each written as PATH=TEXT.
func wantXML(t *testing.T, p *apitest.Peer, action string, request params, want ...string) {
	t.Helper()
	normalize := func(leaves []string) []string {
		slices.Sort(leaves)
		return slices.DeleteFunc(leaves, func(leaf string) bool { return strings.HasPrefix(leaf, "RequestId=") })
	}
	inXML := p.CallWithStyle(t, apitest.RequestStyle{Method: http.MethodPost, XML: true}, action, request)
	got := normalize(xmlLeaves(t, inXML.Raw))
	if inJSON := normalize(jsonLeaves("", p.OK(t, action, request).Body)); !slices.Equal(got, inJSON) {
		t.Errorf("%s has in XML\n%q\nbut in JSON\n%q", action, got, inJSON)
	}
	for _, leaf := range want {
		if !slices.Contains(got, leaf) {
			t.Errorf("%s lacks %s: %s", action, leaf, inXML.Raw)
		}
	}
}

// The responses about multi-region keys must have the same content in XML as in JSON. The set-up adds an alias
// conflict, a rejected deletion and a pending rotation, so that the optional fields appear.
func TestMultiRegionFieldsInXML(t *testing.T) {
	a, b := apitest.LinkedPair(t, api.Limits{})
	c := apitest.NewPeer(t, apitest.RegionC, api.Limits{})
	apitest.Link(t, a, c)
	key := a.NewKey(t)
	p := params{"KeyId": key}
	a.OK(t, "CreateAlias", apitest.With(p, "AliasName", "alias/pay"))
	b.OK(t, "CreateAlias", params{"KeyId": b.NewKey(t), "AliasName": "alias/pay"})
	wantXML(t, a, "ListTrustedRegions", nil, "Regions.Region.Linked=true", "ExportKeys=true")
	wantXML(t, a, "ReplicateKey", apitest.With(p, "Region", apitest.RegionB, "KeepAliasConflicts", "true"),
		"KeyState=Enabled", "Versions=1", "AliasConflicts.AliasName=alias/pay")
	wantXML(t, a, "ReplicateKey", apitest.With(p, "Region", apitest.RegionC), "AliasConflicts=")
	wantXML(t, a, "DescribeKeyReplicas", p,
		"Replicas.Replica.RegionId="+apitest.RegionC, "Replicas.Replica.Problem=alias_conflict")
	wantXML(t, a, "ListReplicatedKeys", params{"Live": "true"},
		"Keys.Key.MultiRegion.PrimaryRegion="+apitest.RegionA, "Keys.Key.Replicas.Replica.Versions=1")

	c.OK(t, "SetDeletionProtection", apitest.With(p, "EnableDeletionProtection", "true"))
	wantXML(t, a, "ScheduleKeyDeletion", apitest.Everywhere(key), "Regions.Region.Result=done",
		"Regions.Region.Result=refused")
	a.OK(t, "CancelKeyDeletion", apitest.Everywhere(key))
	wantXML(t, a, "DisableKey", apitest.Everywhere(key), "Regions.Region.KeyState=Disabled")
	wantXML(t, a, "EnableKey", apitest.Everywhere(key), "Regions.Region.KeyState=Enabled")

	c.Down.Store(true)
	a.Fails(t, apitest.ReplicationPending, "CreateKeyVersion", p)
	c.Down.Store(false)
	const prefix = "KeyMetadata.MultiRegion."
	wantXML(t, a, "DescribeKey", p,
		prefix+"Regions.RegionId="+apitest.RegionA, prefix+"Regions.RegionId="+apitest.RegionC, prefix+"Order=enable")
	wantXML(t, a, "RemoveKeyReplica", apitest.With(p, "Region", apitest.RegionC), "Told=true")
	wantXML(t, a, "UpdatePrimaryRegion", apitest.With(p, "Region", apitest.RegionB))
}
