// The program that writes images. Its library's version is the one that it was last tried with.
module quorate/images

go 1.27

require github.com/google/go-containerregistry v0.22.1

require (
	github.com/klauspost/compress v1.21.1 // indirect
	github.com/opencontainers/go-digest v1.0.0 // indirect
	github.com/opencontainers/image-spec v1.1.1 // indirect
	github.com/sirupsen/logrus v1.10.2 // indirect
	golang.org/x/sync v0.25.0 // indirect
)
