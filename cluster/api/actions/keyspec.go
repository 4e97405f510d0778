package actions

// Origins and protection levels of keys in the API.
const (
	OriginKMS          = "Aliyun_KMS"
	OriginExternal     = "EXTERNAL"
	ProtectionSoftware = "SOFTWARE"
	ProtectionHSM      = "HSM"
)
