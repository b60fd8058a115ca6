// The program of pause containers.
module quorate/tests/kubernetes

go 1.26.0
