module meridian/ci/sdktest

go 1.27.5
