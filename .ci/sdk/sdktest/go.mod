module meridian/ci/sdktest

go 1.26.0
