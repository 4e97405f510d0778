package protocol

// ErrorDetails holds the facts of an error response that a program may need besides its code, so that no program has
// to parse the message. It is the response's optional object Details. Every field is optional.
type ErrorDetails struct {
	Reason      Reason `json:",omitempty"`
	Parameter   string `json:",omitempty"`      // the parameter that is missing, invalid or from another region
	KeyID       string `json:"KeyId,omitempty"` // the key whose state, protection or versions caused the error
	KeyOrigin   string `json:",omitempty"`      // with CodeUnsupportedOrigin
	Region      string `json:",omitempty"`      // with CodeInvalidParameterWrongRegion: the region that responds
	OwnerRegion string `json:",omitempty"`      // with the same code: the region that owns the key or ciphertext
	HomeRegion  string `json:",omitempty"`      // the region of the pair that accepts the rejected change
	ServerTime  string `json:",omitempty"`      // with CodeInvalidTimeStampExpired: the node's clock, in RFC 3339
}

// Reason distinguishes causes that share an error code.
type Reason string

const (
	// ReasonInvalidCiphertext means that a symmetric key could not decrypt CiphertextBlob. It deliberately does not
	// distinguish a corrupt ciphertext from a wrong encryption context.
	ReasonInvalidCiphertext Reason = "InvalidCiphertext"
	// ReasonInvalidAsymmetricCiphertext means that an asymmetric key could not decrypt CiphertextBlob.
	ReasonInvalidAsymmetricCiphertext Reason = "InvalidAsymmetricCiphertext"
	// ReasonInvalidSignature and ReasonInvalidMAC mean that a dry run of the AWS API has found its input invalid.
	ReasonInvalidSignature Reason = "InvalidSignature"
	ReasonInvalidMAC       Reason = "InvalidMac"
	// ReasonIncorrectKey means that the request names another key than the one that encrypted CiphertextBlob.
	ReasonIncorrectKey Reason = "IncorrectKey"
	// ReasonWrongKeyType means that the key's spec or usage does not fit the action or its algorithm.
	ReasonWrongKeyType Reason = "WrongKeyType"
	// ReasonFeatureLevelTooLow means that the request needs a higher feature level than the region has.
	ReasonFeatureLevelTooLow Reason = "FeatureLevelTooLow"
	// ReasonVersionTooRecent means that a key cannot be rotated yet, because its newest version is too recent.
	ReasonVersionTooRecent Reason = "VersionTooRecent"
	// ReasonSealed means that the node has not opened the region's keyring with the root key.
	ReasonSealed Reason = "Sealed"
	// ReasonCorrupt means that the call needs a corrupt record, and that no node of the region serves an intact state.
	// In a batch, it fails only the items that need the record.
	ReasonCorrupt Reason = "Corrupt"
	// ReasonNoTransportKey means that the leader has not created the region's first transport key yet. The leader
	// postpones that while its disk is nearly full, and the node serves other cryptographic calls meanwhile.
	ReasonNoTransportKey Reason = "NoTransportKey"
	// ReasonWriteForPartner means that a write is meant for the region's partner, and this region must not apply it.
	ReasonWriteForPartner Reason = "WriteForPartner"
	// ReasonDatedBeforeTakeover means that a paired user's write may be a replay of one that the partner has applied.
	ReasonDatedBeforeTakeover Reason = "DatedBeforeTakeover"
	// ReasonHandover means that a handover between the regions of a pair has paused the change, which can be retried.
	ReasonHandover Reason = "Handover"
	// ReasonUnknownIssuerKey means that a token names a key which the region has yet to fetch from the issuer.
	ReasonUnknownIssuerKey Reason = "UnknownIssuerKey"
	// ReasonNonceLimit means that this node can remember no more of the caller's nonces. Other nodes count separately.
	ReasonNonceLimit Reason = "NonceLimit"
	// ReasonHasReplicas means that a key has replicas, so it can be deleted only in all of its regions at once.
	ReasonHasReplicas Reason = "HasReplicas"
	// ReasonDisabledEverywhere means that a key was disabled or deleted in all of its regions, which a change in one
	// region cannot undo.
	ReasonDisabledEverywhere Reason = "DisabledEverywhere"
)

// The client sets these reasons itself, when the endpoint turns out not to be the API.
const (
	// ReasonOpsListener means that the endpoint is a node's listener for health checks and metrics.
	ReasonOpsListener Reason = "OpsListener"
	// ReasonTLSRequired means that the request used plain HTTP on a port that expects TLS.
	ReasonTLSRequired Reason = "TLSRequired"
)

// HeaderListener is set to ListenerOps when a node's ops listener responds to a path that it does not serve.
const (
	HeaderListener = "X-Meridian-Listener"
	ListenerOps    = "ops"
)
