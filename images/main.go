// Writes an image of one program, as an archive that containerd and Docker import. The program needs no base image,
// because the image contains the shared libraries that it is linked with. Needs neither a daemon nor root.
//
//	image -name quorate/ratelimiter:0.6.0 -output limiter.tar [-user 65532] [-label name=value]… [-sbom file]
//	      [-roots file] [-path /bin/name] program [argument…]
package main

import (
	"archive/tar"
	"bytes"
	"debug/elf"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// Where TLS libraries search for the CAs of the system.
const rootsPath = "/etc/ssl/certs/ca-certificates.crt"

func main() {
	tag := flag.String("name", "", "the image's name and tag")
	output := flag.String("output", "", "the archive to write")
	user := flag.String("user", "65532:65532", "the ids of user and group that the program runs as")
	sbom := flag.String("sbom", "", "a CycloneDX bill of materials, which becomes /sbom.cdx.json")
	roots := flag.String("roots", "", "CA certificates in PEM, which become "+rootsPath)
	entry := flag.String("path", "", "the program's path in the image; by default its name, in /")
	labels := map[string]string{}
	flag.Func("label", "a label, as `name=value`; may be given several times", func(label string) error {
		key, value, found := strings.Cut(label, "=")
		if !found || key == "" {
			return errors.New("write name=value")
		}
		labels[key] = value
		return nil
	})
	flag.Parse()
	if *tag == "" || *output == "" || flag.NArg() == 0 {
		flag.Usage()
		os.Exit(2)
	}
	if err := write(*tag, *output, *user, *sbom, *roots, *entry, labels, flag.Arg(0), flag.Args()[1:]); err != nil {
		fmt.Fprintf(os.Stderr, "image %s was not written: %v\n", *tag, err)
		os.Exit(1)
	}
}

func write(tag, output, user, sbom, roots, entry string, labels map[string]string, program string, arguments []string) error {
	reference, err := name.NewTag(tag)
	if err != nil {
		return err
	}
	if entry == "" {
		entry = "/" + filepath.Base(program)
	}
	files := map[string]string{entry: program}
	order := []string{entry}
	libraries, err := sharedLibraries(program)
	if err != nil {
		return err
	}
	maps.Copy(files, libraries)
	order = append(order, slices.Sorted(maps.Keys(libraries))...)
	if sbom != "" {
		files["/sbom.cdx.json"] = sbom
		order = append(order, "/sbom.cdx.json")
	}
	if roots != "" {
		files[rootsPath] = roots
		order = append(order, rootsPath)
	}
	content, err := archive(order, files)
	if err != nil {
		return err
	}
	layer, err := tarball.LayerFromOpener(func() (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(content)), nil
	}, tarball.WithCompressedCaching)
	if err != nil {
		return err
	}
	image, err := mutate.AppendLayers(empty.Image, layer)
	if err != nil {
		return err
	}
	config, err := image.ConfigFile()
	if err != nil {
		return err
	}
	config = config.DeepCopy()
	config.OS = "linux"
	config.Architecture = runtime.GOARCH
	config.Config = v1.Config{
		Entrypoint: append([]string{entry}, arguments...),
		User:       user,
		Labels:     labels,
		WorkingDir: "/",
	}
	image, err = mutate.ConfigFile(image, config)
	if err != nil {
		return err
	}
	return tarball.WriteToFile(output, reference, image)
}

// The files that the dynamic linker would load for the program, including the linker itself, by their paths in the image.
// A static program has none.
func sharedLibraries(program string) (map[string]string, error) {
	file, err := elf.Open(program)
	if err != nil {
		return nil, fmt.Errorf("%s is not a Linux program: %w", program, err)
	}
	defer file.Close()
	if file.Section(".interp") == nil {
		return nil, nil
	}
	listed, err := exec.Command("ldd", program).Output()
	if err != nil {
		return nil, fmt.Errorf("ldd %s: %w", program, err)
	}
	libraries := map[string]string{}
	byName := map[string]string{}
	for line := range strings.SplitSeq(string(listed), "\n") {
		// "libc.so.6 => /lib/…/libc.so.6 (0x…)", or the linker: "/lib64/ld-linux-x86-64.so.2 (0x…)".
		switch fields := strings.Fields(line); {
		case strings.Contains(line, "not found"):
			return nil, fmt.Errorf("%s needs a library that is not installed: %s", program, strings.TrimSpace(line))
		case len(fields) > 0 && filepath.IsAbs(fields[0]):
			libraries[fields[0]] = fields[0]
		case len(fields) > 2 && fields[1] == "=>":
			byName[fields[0]] = fields[2]
		}
	}
	// The image has no ld.so.cache, so its linker searches only the system's folders. That of the C library is one of them.
	system := "/lib"
	if libc, found := byName["libc.so.6"]; found {
		system = filepath.Dir(libc)
	}
	for library, source := range byName {
		libraries[filepath.Join(system, library)] = source
	}
	return libraries, nil
}

// Returns a layer with the files, owned by root. It contains no timestamps, so the same files result in the same image.
func archive(order []string, files map[string]string) ([]byte, error) {
	var content bytes.Buffer
	writer := tar.NewWriter(&content)
	for _, target := range order {
		data, err := os.ReadFile(files[target])
		if err != nil {
			return nil, err
		}
		header := &tar.Header{Name: strings.TrimPrefix(target, "/"), Mode: 0o755, Size: int64(len(data))}
		if err := writer.WriteHeader(header); err != nil {
			return nil, err
		}
		if _, err := writer.Write(data); err != nil {
			return nil, err
		}
	}
	// The program may run as any user, so these are writable for all. A volume that is mounted at /data takes over the
	// mode.
	for _, name := range []string{"tmp/", "data/"} {
		directory := &tar.Header{Name: name, Typeflag: tar.TypeDir, Mode: 0o1777}
		if err := writer.WriteHeader(directory); err != nil {
			return nil, err
		}
	}
	if err := writer.Close(); err != nil {
		return nil, err
	}
	return content.Bytes(), nil
}
