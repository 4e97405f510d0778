package main

import (
	"bytes"
	"io"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// imageConfig holds the settings of the image. The Dockerfile repeats them and imageFiles, and CI compares the two.
var imageConfig = v1.Config{
	Entrypoint:   []string{"/usr/bin/meridian"},
	User:         "65532:65532",
	Env:          []string{"PATH=/usr/bin", "HOME=/data", "MERIDIAN_DIR=/data"},
	WorkingDir:   "/data",
	ExposedPorts: map[string]struct{}{"9410/tcp": {}, "9411/tcp": {}, "9412/tcp": {}},
	Labels: map[string]string{
		"org.opencontainers.image.title":    "meridian",
		"org.opencontainers.image.licenses": "Apache-2.0",
	},
	Healthcheck: &v1.HealthConfig{
		Test:        []string{"CMD", "/usr/bin/meridian", "health", "--ready"},
		Interval:    10 * time.Second,
		Timeout:     5 * time.Second,
		StartPeriod: time.Minute,
		Retries:     3,
	},
}

// imageFiles returns the files and directories of the container image.
func imageFiles(b *build) []file {
	return []file{
		{path: "data/", mode: 0o700, owner: 65532},
		{path: "data/backups/", mode: 0o700, owner: 65532}, // a volume that is mounted there takes this owner
		{path: "etc/", mode: 0o755},
		{path: "etc/group", mode: 0o644, content: []byte("meridian:x:65532:\n")},
		{path: "etc/passwd", mode: 0o644, content: []byte("meridian:x:65532:65532::/data:/sbin/nologin\n")},
		{path: "tmp/", mode: 0o1777},
		{path: "usr/", mode: 0o755},
		{path: "usr/bin/", mode: 0o755},
		{path: "usr/bin/meridian", mode: 0o755, content: b.binary},
		{path: "usr/share/", mode: 0o755},
		{path: "usr/share/doc/", mode: 0o755},
		{path: "usr/share/doc/meridian/", mode: 0o755},
		{path: "usr/share/doc/meridian/LICENSE", mode: 0o644, content: b.license},
		{path: "usr/share/doc/meridian/THIRD_PARTY_LICENSES", mode: 0o644, content: b.thirdParty},
	}
}

// writeImage writes the image in the format of "docker save", which Docker, Podman and containerd load. An OCI layout
// would lose the health check, which the OCI specification does not define.
func writeImage(w io.Writer, b *build) error {
	var files bytes.Buffer
	if err := writeTar(&files, imageFiles(b), b.date); err != nil {
		return err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files.Bytes())), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithCompressedCaching)
	if err != nil {
		return err
	}
	created := v1.Time{Time: b.date}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: b.arch, Created: created, Config: imageConfig, RootFS: v1.RootFS{Type: "layers"},
	})
	if err != nil {
		return err
	}
	history := v1.History{Created: created, CreatedBy: "deploy/package", Comment: "meridian " + b.version}
	image, err = mutate.Append(image, mutate.Addendum{Layer: layer, History: history})
	if err != nil {
		return err
	}
	tag, err := name.NewTag("meridian:" + b.release)
	if err != nil {
		return err
	}
	return tarball.Write(tag, image, w)
}
