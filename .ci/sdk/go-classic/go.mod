module meridian/ci/sdk-go-classic

go 1.27.5

require (
	github.com/jmespath/go-jmespath v0.4.0 // indirect
	github.com/json-iterator/go v1.1.12 // indirect
	github.com/modern-go/concurrent v0.0.0-20180306012644-bacd9c7ef1dd // indirect
	github.com/modern-go/reflect2 v1.0.2 // indirect
	github.com/opentracing/opentracing-go v1.2.1-0.20220228012449-10b1cf09e00b // indirect
	golang.org/x/crypto v0.62.0 // indirect
	gopkg.in/ini.v1 v1.68.0 // indirect
)

require (
	github.com/aliyun/alibaba-cloud-sdk-go v1.63.107
	github.com/decred/dcrd/dcrec/secp256k1/v4 v4.4.1
	github.com/emmansun/gmsm v0.45.7
	meridian/ci/sdktest v0.0.0
)

replace meridian/ci/sdktest => ../sdktest
