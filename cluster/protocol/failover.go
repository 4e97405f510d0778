package protocol

// The parameters with which a request says that it is meant for another region. Every action takes them. In a paired
// region, a request for the partner reaches only the keys that the two regions share.
const (
	// ParamRegionID is sent by some Alibaba Cloud SDKs. It is ignored unless it names the region's partner.
	ParamRegionID = "RegionId"
	// ParamFailoverFrom names the region that the caller could not reach. A region rejects the request unless that is
	// its partner, so a client whose pair has ended never gets another key under the same alias.
	ParamFailoverFrom = "FailoverFrom"
)
